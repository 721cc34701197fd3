package manual

import (
	"encoding/json"
	"fmt"

	"github.com/yuin/goldmark/ast"
	east "github.com/yuin/goldmark/extension/ast"
)

// entry is a possible result of a search: a heading with its text, or a table row that defines a name.
// assets/manual.js ranks the entries.
type entry struct {
	Title string   `json:"title"`
	Names []string `json:"names,omitempty"`
	Label string   `json:"label,omitempty"` // for the title of a page, its name in the navigation
	Place string   `json:"place"`           // the titles of the section and the page
	URL   string   `json:"url"`             // relative to the site's root
	Text  string   `json:"text"`
}

// searchIndex is a script and not a JSON file, because a page that was opened from a directory cannot fetch files.
func (m *Manual) searchIndex() []byte {
	entries := m.pages[homePage].entries("Home")
	entries[0].Label = "Home"
	for _, s := range m.sections {
		for i, p := range m.pagesOf(s) {
			ofPage := p.entries(s.Title + " › " + p.title())
			if len(ofPage) > 0 {
				ofPage[0].Label = i.Title
			}
			entries = append(entries, ofPage...)
		}
	}
	encoded, err := json.Marshal(entries)
	if err != nil {
		panic(err) // An entry has only strings.
	}
	return fmt.Appendf(nil, "window.searchIndex = %s;\n", encoded)
}

func (p *page) entries(place string) (entries []*entry) {
	heading := &entry{}
	add := func(node ast.Node) {
		e := &entry{Names: p.definedNames(node), Place: place, URL: PagePath(p.name) + "#" + id(node), Text: p.text(node)}
		switch {
		case node.Kind() == ast.KindHeading:
			e.Title, e.Text = e.Text, ""
			heading = e
		case len(e.Names) > 0:
			e.Title = p.text(node.FirstChild())
		default:
			heading.Text += e.Text + " "
			return
		}
		entries = append(entries, e)
	}
	for block := p.root.FirstChild(); block != nil; block = block.NextSibling() {
		if block.Kind() != east.KindTable {
			add(block)
			continue
		}
		for row := block.FirstChild(); row != nil; row = row.NextSibling() {
			add(row)
		}
	}
	return entries
}
