package tidy

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	mdtext "github.com/yuin/goldmark/text"
)

// Links between Markdown files, and pointers to the docs in code, help and alerts, lead to
// a file and a heading that exist. External links are not checked.
func TestLinks(t *testing.T) {
	for _, problem := range brokenLinks(t, os.DirFS(root)) {
		t.Error(problem)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	tree := fstest.MapFS{
		"README.md": {Data: []byte("# Top\n[a](docs/A.md#mutual-tls-mtls) [b](docs/A.md#use-a_b-1) [c](#top) [d](docs/A.md#old)\n" +
			"[e](https://example.com/x) `[f](code.md)`\n\n| t |\n|-|\n| [g](docs/A.md#comment) |\n\n![h](missing.png)\n")},
		"docs/A.md": {Data: []byte("## Mutual TLS (mTLS)\n## Use `a_b`\n## Use `a_b`\n<a id=\"old\"></a>\n\n" +
			"```sh\n# comment\n```\n[up](../README.md)\n")},
		"docs/README.md": {Data: []byte("[a](A.md)\n")},
		"docs/B.md":      {Data: []byte("# Not in the index\n")},
		"docs/C.md":      {Data: []byte("# C\n\nThis page has moved to [A](A.md).\n")},
		"alerts.yml":     {Data: []byte("runbook: docs/A.md#gone\nsee docs/A.md#old.\n")},
	}
	want := []string{
		"README.md: docs/A.md#comment: no such heading",
		"README.md: missing.png: no such file",
		"alerts.yml: docs/A.md#gone: no such heading",
		"docs/B.md: docs/README.md has no link to this page",
	}
	if got := brokenLinks(t, tree); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// movedPage matches a page that only links to its new location, because an earlier release prints its path.
var movedPage = regexp.MustCompile(`^# .*\n\nThis page has moved to `)

// link is a reference to file#anchor; file is relative to the repository's root.
type link struct{ from, file, anchor string }

var docsPointer = regexp.MustCompile(`\b(docs/[\w/-]+\.md)(?:#([\w-]+))?`)

func brokenLinks(t *testing.T, tree fs.FS) []string {
	t.Helper()
	var links []link
	anchors := map[string][]string{} // by Markdown file
	moved := map[string]bool{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "dist" || isSkipped(name) && entry.Name() != "testdata"):
			return fs.SkipDir
		case !entry.Type().IsRegular() || name == "test/tidy/links_test.go" || name == "web/internal/manual/manual_test.go":
			return nil
		case strings.Contains(name, "/testdata/") && path.Ext(name) != ".md": // snapshots of releases
			return nil
		}
		content, err := fs.ReadFile(tree, name)
		if path.Ext(name) == ".md" {
			found, ids := parseMarkdown(name, content)
			links, anchors[name] = append(links, found...), ids
			moved[name] = movedPage.Match(content)
			return err
		}
		for line := range bytes.Lines(content) {
			if !bytes.Contains(line, []byte("docs/")) { // much faster than the regexp
				continue
			}
			for _, m := range docsPointer.FindAllSubmatch(line, -1) {
				links = append(links, link{name, string(m[1]), string(m[2])})
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	var problems []string
	for _, l := range links {
		if _, err := fs.Stat(tree, l.file); err != nil {
			problems = append(problems, fmt.Sprintf("%s: %s: no such file", l.from, l.file))
		} else if l.anchor != "" && !slices.Contains(anchors[l.file], l.anchor) {
			problems = append(problems, fmt.Sprintf("%s: %s#%s: no such heading", l.from, l.file, l.anchor))
		}
	}
	for page := range anchors {
		const index = "docs/README.md"
		indexed := slices.ContainsFunc(links, func(l link) bool { return l.from == index && l.file == page })
		if strings.HasPrefix(page, "docs/") && page != index && !indexed && !moved[page] {
			problems = append(problems, page+": "+index+" has no link to this page")
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

var (
	htmlAnchor = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	// GitHub makes a heading's anchor by removing these characters and replacing spaces with hyphens.
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// parseMarkdown returns the relative links and the anchors of a file.
func parseMarkdown(name string, content []byte) (links []link, anchors []string) {
	add := func(destination []byte) {
		target, err := url.Parse(string(destination))
		switch {
		case err != nil:
			links = append(links, link{from: name, file: string(destination)})
		case target.Scheme != "":
		case target.Path == "":
			links = append(links, link{name, name, target.Fragment})
		default:
			links = append(links, link{name, path.Join(path.Dir(name), target.Path), target.Fragment})
		}
	}
	repeats := map[string]int{}
	document := goldmark.New(goldmark.WithExtensions(extension.Table)).Parser().Parse(mdtext.NewReader(content))
	_ = ast.Walk(document, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch node := node.(type) {
		case *ast.Link:
			add(node.Destination)
		case *ast.Image:
			add(node.Destination)
		case *ast.Heading:
			id := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(plainText(node, content)), ""), " ", "-")
			if repeats[id]++; repeats[id] > 1 {
				id = fmt.Sprintf("%s-%d", id, repeats[id]-1)
			}
			anchors = append(anchors, id)
		}
		return ast.WalkContinue, nil
	})
	for _, m := range htmlAnchor.FindAllSubmatch(content, -1) {
		anchors = append(anchors, string(m[1]))
	}
	return links, anchors
}

func plainText(node ast.Node, content []byte) string {
	if leaf, ok := node.(*ast.Text); ok {
		return string(leaf.Value(content))
	}
	var b strings.Builder
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		b.WriteString(plainText(child, content))
	}
	return b.String()
}
