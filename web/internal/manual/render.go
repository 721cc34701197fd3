package manual

import (
	"bytes"
	"html/template"
	"path"
	"strings"
	"sync"

	"github.com/yuin/goldmark/ast"
)

var layout = sync.OnceValue(func() *template.Template {
	return template.Must(template.ParseFS(assets, "assets/page.html"))
})

// view is the data of assets/page.html.
type view struct {
	Title, Summary, Version string
	Root                    string // the relative URL of the site's root
	Markdown                string // the relative URL of the page's Markdown
	OnNode                  bool
	Sections                []section
	Headings                []item
	Content                 template.HTML

	manual *Manual
	page   *page
}

// Href returns the URL of a link in this page.
func (v view) Href(l link) string {
	if v.OnNode && l.file == "openapi.yaml" {
		return "/docs"
	}
	return v.manual.href(PagePath(v.page.name), l, PagePath)
}

// Current reports whether an item of the navigation is this page.
func (v view) Current(i item) bool { return i.Link.file == v.page.name }

// Open reports whether a section of the navigation is expanded.
func (v view) Open(s section) bool {
	for _, p := range v.manual.pagesOf(s) {
		if p == v.page {
			return true
		}
	}
	return v.page.name == homePage && s.Title == v.Sections[0].Title
}

func (m *Manual) render(p *page, onNode bool) ([]byte, error) {
	v := view{
		Title: p.title(), Summary: p.summary(), Version: m.Version, OnNode: onNode, Sections: m.sections,
		Root: relative(PagePath(p.name), "./"), Markdown: path.Base(p.name), manual: m, page: p,
	}
	for node, l := range p.links {
		*destinationOf(node) = []byte(v.Href(l))
	}
	for node := range descendants(p.root) {
		if heading, ok := node.(*ast.Heading); ok && heading.Level == 2 {
			v.Headings = append(v.Headings, item{p.text(node), resolve(p.name, "#"+id(node))})
		}
	}
	var content, html bytes.Buffer
	if err := newMarkdown().Renderer().Render(&content, p.source, p.root); err != nil {
		return nil, err
	}
	// Code and tables can scroll sideways, so the keyboard must reach them. Text cannot contain these tags unescaped.
	scrolling := strings.NewReplacer(
		"<pre>", `<pre tabindex="0">`, "<table>", `<div class="scroll" tabindex="0"><table>`, "</table>", "</table></div>")
	v.Content = template.HTML(scrolling.Replace(content.String())) //nolint:gosec // The pages are part of the program.
	err := layout().Execute(&html, v)
	return html.Bytes(), err
}
