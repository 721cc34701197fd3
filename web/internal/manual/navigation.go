package manual

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/yuin/goldmark/ast"
	east "github.com/yuin/goldmark/extension/ast"
)

// section is a second-level heading of the home page, with the rows of the table below it.
type section struct {
	Title    string
	Subjects []subject
}

// subject is a table row of the home page: the text of its first cell, and its links.
type subject struct {
	Title string
	Items []item
}

type item struct {
	Title string
	Link  link
}

func navigation(home *page) (sections []section) {
	for node := range descendants(home.root) {
		if heading, ok := node.(*ast.Heading); ok && heading.Level == 2 {
			sections = append(sections, section{Title: home.text(node)})
		}
		if node.Kind() != east.KindTableRow || len(sections) == 0 {
			continue
		}
		row := subject{Title: home.text(node.FirstChild())}
		for child := range descendants(node) {
			if l, ok := home.links[child]; ok {
				row.Items = append(row.Items, item{home.text(child), l})
			}
		}
		if last := &sections[len(sections)-1]; len(row.Items) > 0 {
			last.Subjects = append(last.Subjects, row)
		}
	}
	return slices.DeleteFunc(sections, func(s section) bool { return len(s.Subjects) == 0 })
}

// pagesOf yields the pages of a section with their items. A page that is in no section, such as the pointer at the old path of
// a page, is published but cannot be found by navigation or search.
func (m *Manual) pagesOf(s section) iter.Seq2[item, *page] {
	return func(yield func(item, *page) bool) {
		for _, row := range s.Subjects {
			for _, i := range row.Items {
				if p := m.pages[i.Link.file]; p != nil && !yield(i, p) {
					return
				}
			}
		}
	}
}

// LLMs returns the index of the Markdown pages in the format of llms.txt. Each link starts with prefix.
func (m *Manual) LLMs(prefix string) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "# Chronik %s\n\n> %s\n", m.Version, m.pages[homePage].summary())
	for _, s := range m.sections {
		fmt.Fprintf(&b, "\n## %s\n\n", s.Title)
		for _, p := range m.pagesOf(s) {
			fmt.Fprintf(&b, "- [%s](%s%s): %s\n", p.title(), prefix, filePath(p.name), p.summary())
		}
	}
	return b.Bytes()
}
