package manual

import (
	"bytes"
	"fmt"
	"iter"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	east "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// page is a parsed Markdown file.
type page struct {
	name   string // its path in the repository
	source []byte
	root   ast.Node
	links  map[ast.Node]link // its links and pictures
}

// link is the destination of a link or a picture.
type link struct {
	destination string // as the page spells it
	file        string // the path in the repository; empty for another site
	fragment    string // with its "#", or empty
}

// newMarkdown allows raw HTML, because the pages are part of the program and use it for anchors. Cells are aligned
// with an attribute, because the Content Security Policy forbids inline styles.
func newMarkdown() goldmark.Markdown {
	table := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	return goldmark.New(goldmark.WithExtensions(table), goldmark.WithRendererOptions(html.WithUnsafe()))
}

func parsePage(name string, source []byte) *page {
	p := &page{name: name, source: source, links: map[ast.Node]link{}}
	p.root = newMarkdown().Parser().Parse(text.NewReader(source))
	for node := range descendants(p.root) {
		if destination := destinationOf(node); destination != nil {
			p.links[node] = resolve(name, string(*destination))
		}
	}
	p.assignIDs()
	p.labelCells()
	return p
}

func destinationOf(node ast.Node) *[]byte {
	switch node := node.(type) {
	case *ast.Link:
		return &node.Destination
	case *ast.Image:
		return &node.Destination
	}
	return nil
}

func resolve(from, destination string) link {
	target, _, _ := strings.Cut(destination, "#")
	l := link{destination: destination, fragment: destination[len(target):]}
	switch {
	case target == "":
		l.file = from
	case !strings.Contains(target, ":"):
		l.file = path.Join(path.Dir(from), target)
	}
	return l
}

// markdown returns the page's source with the destinations that href returns.
func (p *page) markdown(href func(link) string) []byte {
	var pairs []string
	for _, l := range p.links {
		pairs = append(pairs, "]("+l.destination+")", "]("+href(l)+")")
	}
	return []byte(strings.NewReplacer(pairs...).Replace(string(p.source)))
}

var (
	// GitHub creates a heading's anchor by removing these characters and replacing spaces with hyphens.
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	rawAnchor   = regexp.MustCompile(`<a id="([^"]+)"`)
)

// assignIDs gives headings the anchors that they have on GitHub, so that the same links work in both places. Then it
// gives each table row that defines a name, such as a flag or an error code, that name as its anchor.
func (p *page) assignIDs() {
	taken := map[string]bool{}
	for _, match := range rawAnchor.FindAllSubmatch(p.source, -1) {
		taken[string(match[1])] = true
	}
	assign := func(node ast.Node, name string) {
		id := name
		for n := 1; taken[id]; n++ {
			id = fmt.Sprintf("%s-%d", name, n)
		}
		taken[id] = true
		node.SetAttributeString("id", []byte(id))
	}
	for node := range descendants(p.root) {
		if node.Kind() == ast.KindHeading {
			assign(node, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(p.text(node)), ""), " ", "-"))
		}
	}
	for node := range descendants(p.root) {
		if names := p.definedNames(node); len(names) > 0 {
			assign(node, strings.ReplaceAll(names[0], " ", "-"))
		}
	}
}

// labelCells gives each cell of a wide table its column's header, because a narrow screen shows such cells below each other.
func (p *page) labelCells() {
	for row := range descendants(p.root) {
		if row.Kind() != east.KindTableRow || row.ChildCount() < wideTableColumns {
			continue
		}
		header := row.Parent().FirstChild().FirstChild()
		for cell := row.FirstChild(); cell != nil; cell, header = cell.NextSibling(), header.NextSibling() {
			cell.SetAttributeString("data-label", []byte(p.text(header)))
		}
	}
}

const wideTableColumns = 3

// identifier matches the name at the start of a code span, without the value in `--flag=VALUE`.
var identifier = regexp.MustCompile(`^-*[A-Za-z_][\w. -]*`)

// definedNames returns the names in the first cell of a table row, if that cell starts with code.
func (p *page) definedNames(node ast.Node) (names []string) {
	if node.Kind() != east.KindTableRow {
		return nil
	}
	cell := node.FirstChild()
	if !cell.HasChildren() || cell.FirstChild().Kind() != ast.KindCodeSpan {
		return nil
	}
	for code := range descendants(cell) {
		if code.Kind() != ast.KindCodeSpan {
			continue
		}
		// `--[no-]flag` defines two flags.
		text := p.text(code)
		for _, prefix := range []string{"", "no-"} {
			name := strings.TrimSpace(identifier.FindString(strings.Replace(text, "[no-]", prefix, 1)))
			if name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// id returns the anchor of a node, or "".
func id(node ast.Node) string {
	value, _ := node.AttributeString("id")
	anchor, _ := value.([]byte)
	return string(anchor)
}

// title returns the text of the page's first heading.
func (p *page) title() string { return p.text(p.first(ast.KindHeading)) }

var sentenceEnd = regexp.MustCompile(`\. [A-Z]`)

// summary returns the first sentence of the page.
func (p *page) summary() string {
	paragraph := p.text(p.first(ast.KindParagraph))
	if end := sentenceEnd.FindStringIndex(paragraph); end != nil {
		return paragraph[:end[0]+1]
	}
	return paragraph
}

// first returns the page's first block of a kind, or an empty block.
func (p *page) first(kind ast.NodeKind) ast.Node {
	for node := p.root.FirstChild(); node != nil; node = node.NextSibling() {
		if node.Kind() == kind {
			return node
		}
	}
	return ast.NewParagraph()
}

// text returns what a reader sees of a node, in one line.
func (p *page) text(root ast.Node) string {
	var b bytes.Buffer
	for node := range descendants(root) {
		if node.Type() == ast.TypeBlock {
			b.WriteByte(' ')
		}
		switch node := node.(type) {
		case *ast.Text:
			if node.IsRaw() {
				b.Write(node.Value(p.source))
			} else {
				b.Write(util.UnescapePunctuations(node.Value(p.source)))
			}
			if node.SoftLineBreak() {
				b.WriteByte(' ')
			}
		case *ast.AutoLink:
			b.Write(node.Label(p.source))
		case *ast.FencedCodeBlock, *ast.CodeBlock:
			b.Write(node.Lines().Value(p.source))
		}
	}
	return strings.Join(strings.Fields(b.String()), " ")
}

// descendants yields root and all nodes below it, in the order of the document.
func descendants(root ast.Node) iter.Seq[ast.Node] {
	return func(yield func(ast.Node) bool) {
		_ = ast.Walk(root, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
			if entering && !yield(node) {
				return ast.WalkStop, nil
			}
			return ast.WalkContinue, nil
		})
	}
}
