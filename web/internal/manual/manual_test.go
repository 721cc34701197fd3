package manual

import (
	"encoding/json"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/yuin/goldmark/ast"
	"golang.org/x/net/html"

	"github.com/chroniklog/chronik"
)

func build(t *testing.T, source fs.FS, onNode bool) (*Manual, map[string][]byte) {
	t.Helper()
	m, err := Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	site, err := m.Site(Options{Console: os.DirFS("../../static"), OnNode: onNode})
	if err != nil {
		t.Fatal(err)
	}
	return m, site
}

func sample() fstest.MapFS {
	return fstest.MapFS{
		"CHANGELOG.md":         {Data: []byte("# Changes\n\n## 1.2.3\n\n[a](docs/guides/A.md) [sdk](api/README.md)\n\n## 1.2.2\n")},
		"api/README.md":        {Data: []byte("# SDK\n")},
		"docs/README.md":       {Data: []byte("# Home\n\nIt is a log. More.\n\n## Guides\n\n| Subject | Pages |\n|-|-|\n| Start | [First](guides/A.md) |\n")},
		"docs/OLD.md":          {Data: []byte("# Old\n\nThis page has moved.\n")},
		"docs/guides/shot.png": {Data: []byte("picture")},
		"docs/guides/A.md": {Data: []byte("# A <b> & `c`\n\nIt uses v1.2 of\n`x`. More.\n\n## Limit\n\n## Limit\n\n" +
			"| Name | Meaning |\n|-|-|\n| `limit` | A row. |\n| `--dir=PATH`, `-d` | A \\| flag. |\n| Plain | Words. |\n\n" +
			"[home](../README.md) [self](#limit) [log](../../CHANGELOG.md#123) [code](../../server/a.go) [api](../../openapi.yaml)\n" +
			"[web](https://example.org/a.md) ![shot](shot.png)\n\n```sh\necho '<pre></script>'\n```\n")},
	}
}

func TestSite(t *testing.T) {
	t.Parallel()
	m, site := build(t, sample(), false)
	_, onNode := build(t, sample(), true)
	const source = repository + "/blob/v1.2.3/"
	for name, tt := range map[string]struct {
		file []byte
		want []string
	}{
		"page": {site["guides/A.html"], []string{
			`<h2 id="limit">`, `<h2 id="limit-1">`, `<tr id="limit-2">`, `<tr id="--dir">`, "Chronik 1.2.3 manual",
			`href="../index.html">home`, `href="#limit">self`, `href="../project/CHANGELOG.html#123"`, `href="` + source + `server/a.go"`,
			`href="` + source + `openapi.yaml"`, `href="https://example.org/a.md"`, `src="shot.png"`, `aria-current="page">First`,
			`&lt;pre&gt;&lt;/script&gt;`,
		}},
		"Markdown":           {site["guides/A.md"], []string{"[home](../README.md)", "(../project/CHANGELOG.md#123)", "(" + source + "server/a.go)"}},
		"page on a node":     {onNode["guides/A.html"], []string{`href="/docs">api`, `href="/">Console`}},
		"Markdown on a node": {onNode["guides/A.md"], []string{"[api](/openapi.json)"}},
		"archive":            {m.Archive()["CHANGELOG.md"], []string{"[a](docs/guides/A.md)", "[sdk](manual/project/api/README.md)"}},
		"llms.txt":           {site["llms.txt"], []string{"# Chronik 1.2.3\n\n> It is a log.\n\n## Guides\n\n- [A & c](guides/A.md): It uses v1.2 of x.\n"}},
		"search index": {site["assets/search-index.js"], []string{
			`"names":["--dir","-d"]`, `"url":"guides/A.html#--dir","text":"--dir=PATH, -d A | flag."`, "Plain Words.", "echo '",
		}},
	} {
		for _, want := range tt.want {
			if !strings.Contains(string(tt.file), want) {
				t.Errorf("%s lacks %s:\n%s", name, want, tt.file)
			}
		}
	}
	if site["OLD.html"] == nil || strings.Contains(string(site["assets/search-index.js"]), "moved") {
		t.Error("a page that is not in the navigation must be published, but not searched")
	}
}

func TestIncompleteSourceIsRejected(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"CHANGELOG.md", homePage} {
		source := sample()
		delete(source, name)
		if _, err := Parse(source); err == nil {
			t.Errorf("a manual without %s was accepted", name)
		}
	}
}

// TestArchiveHasNoBrokenLink follows every relative link of the Markdown files, the site and its search index.
func TestArchiveHasNoBrokenLink(t *testing.T) {
	t.Parallel()
	m, site := build(t, chronik.Manual, false)
	files := m.Archive()
	for name, content := range site {
		files["manual/"+name] = content
	}
	links, anchors := map[string][]string{}, map[string][]string{}
	for name, content := range files {
		switch path.Ext(name) {
		case ".html":
			links[name], anchors[name] = scan(t, name, content)
		case ".md", ".txt":
			for _, l := range parsePage(name, content).links {
				links[name] = append(links[name], l.destination)
			}
		}
	}
	var entries []entry
	index := strings.TrimPrefix(string(site["assets/search-index.js"]), "window.searchIndex = ")
	if err := json.NewDecoder(strings.NewReader(index)).Decode(&entries); err != nil || len(entries) < 1000 {
		t.Fatalf("the search index has %d entries: %v", len(entries), err)
	}
	for _, e := range entries {
		links["manual/index.html"] = append(links["manual/index.html"], e.URL)
	}
	for from, destinations := range links {
		for _, destination := range destinations {
			l := resolve(from, destination)
			anchor, _ := url.PathUnescape(strings.TrimPrefix(l.fragment, "#"))
			switch {
			case l.file == "":
			case strings.HasPrefix(from, "manual/") && !strings.HasPrefix(l.file, "manual/"):
				t.Errorf("%s: %s leaves the site", from, destination)
			case files[l.file] == nil && !copiedFromGit(l.file):
				t.Errorf("%s: %s: no such file", from, destination)
			case anchor != "" && path.Ext(l.file) == ".html" && !slices.Contains(anchors[l.file], anchor):
				t.Errorf("%s: %s: no such anchor", from, destination)
			}
		}
	}
}

// copiedFromGit reports whether deploy/release adds a file of the repository to the archive unchanged.
func copiedFromGit(name string) bool {
	_, err := os.Stat("../../../" + name)
	return err == nil && path.Ext(name) != ".md" && (strings.HasPrefix(name, "docs/") || name == "LICENSE" || name == "openapi.yaml")
}

// scan returns the links and anchors of a page. It also checks the accessibility rules that depend on what an
// author writes, because the browser test checks only some pages.
func scan(t *testing.T, name string, content []byte) (links, anchors []string) {
	t.Helper()
	document, err := html.Parse(strings.NewReader(string(content)))
	if err != nil {
		t.Fatal(err)
	}
	level := byte('0')
	for node := range document.Descendants() {
		attributes := map[string]string{}
		for _, a := range node.Attr {
			attributes[a.Key] = a.Val
			if a.Key == "href" || a.Key == "src" {
				links = append(links, a.Val)
			}
		}
		if id, ok := attributes["id"]; ok {
			if slices.Contains(anchors, id) {
				t.Errorf("%s has the anchor %q twice", name, id)
			}
			anchors = append(anchors, id)
		}
		switch tag := node.Data; {
		case node.Type != html.ElementNode:
		case len(tag) == 2 && tag[0] == 'h' && tag != "hr":
			if tag[1] > level+1 || tag == "h1" && level != '0' {
				t.Errorf("%s: the heading %q has the wrong level", name, attributes["id"])
			}
			level = tag[1]
		case tag == "th" && node.FirstChild == nil:
			t.Errorf("%s: a table has a column without a header", name)
		case tag == "img" && (strings.Contains(attributes["src"], ":") || attributes["alt"] == "" && path.Ext(attributes["src"]) != ".svg"):
			t.Errorf("%s: the picture %s must be in the manual and have an alternative text", name, attributes["src"])
		}
	}
	return links, anchors
}

// A browser hides text such as <name> that is outside of a code span.
func TestPagesHaveNoAccidentalHTML(t *testing.T) {
	t.Parallel()
	m, err := Parse(chronik.Manual)
	if err != nil {
		t.Fatal(err)
	}
	allowed := regexp.MustCompile(`^\s*(<!--|<a id="|</a>)`)
	for _, name := range slices.Sorted(maps.Keys(m.pages)) {
		p := m.pages[name]
		for node := range descendants(p.root) {
			var raw []byte
			switch node := node.(type) {
			case *ast.RawHTML:
				raw = node.Segments.Value(p.source)
			case *ast.HTMLBlock:
				raw = node.Lines().Value(p.source)
			}
			if raw != nil && !allowed.Match(raw) {
				t.Errorf("%s: put %s in a code span", name, raw)
			}
		}
	}
}

// Links to the repository use the tag of the manual's version.
func TestVersionIsThatOfTheProgram(t *testing.T) {
	t.Parallel()
	m, err := Parse(chronik.Manual)
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("../../../server/chronik/version.go")
	if err != nil || !strings.Contains(string(source), `const release = "`+m.Version+`"`) {
		t.Errorf("the newest section of CHANGELOG.md is %s, which is not the program's version: %v", m.Version, err)
	}
}
