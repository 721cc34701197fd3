// Package manual turns the repository's Markdown files into a site with navigation and search. It is pure.
//
// docs/guides/KEYS.md becomes guides/KEYS.html and guides/KEYS.md, and the files outside docs/ are under
// project/. All links are relative and all scripts are classic scripts, so the site works under any path prefix and
// from a directory. A link to a file that is not in the manual leads to the repository at the release's tag.
// docs/README.md is the home page, and its tables are the navigation.
package manual

import (
	"cmp"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

//go:embed assets
var assets embed.FS

const (
	repository = "https://github.com/chroniklog/chronik"
	homePage   = "docs/README.md"
)

// Manual is a parsed manual.
type Manual struct {
	// Version is the release that the manual describes, which is the newest section of the changelog.
	Version string

	files    map[string][]byte // by path in the repository
	pages    map[string]*page  // the Markdown files, by path in the repository
	sections []section
}

var newestRelease = regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)`)

// Parse reads the files of source, which has the layout of the repository.
func Parse(source fs.FS) (*Manual, error) {
	m := &Manual{files: map[string][]byte{}, pages: map[string]*page{}}
	err := fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		m.files[name], err = fs.ReadFile(source, name)
		if path.Ext(name) == ".md" {
			m.pages[name] = parsePage(name, m.files[name])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	release := newestRelease.FindSubmatch(m.files["CHANGELOG.md"])
	if release == nil || m.pages[homePage] == nil || m.pages[homePage].title() == "" {
		return nil, fmt.Errorf("the manual needs %s, and a section for a release in CHANGELOG.md", homePage)
	}
	m.Version = string(release[1])
	m.sections = navigation(m.pages[homePage])
	return m, nil
}

// Options say where a site is published.
type Options struct {
	// Console holds the console's app.css and icon.svg, which the site shares.
	Console fs.FS
	// OnNode adds links to the console and the API reference of the node that serves the site.
	OnNode bool
}

// Site returns the content of the site's files by path. It must not be called concurrently.
func (m *Manual) Site(o Options) (map[string][]byte, error) {
	site := map[string][]byte{"llms.txt": m.LLMs(""), "assets/search-index.js": m.searchIndex()}
	for name, from := range map[string]fs.FS{
		"app.css": o.Console, "icon.svg": o.Console, "assets/manual.css": assets, "assets/manual.js": assets,
	} {
		content, err := fs.ReadFile(from, name)
		if err != nil {
			return nil, err
		}
		site["assets/"+path.Base(name)] = content
	}
	for name, content := range m.files {
		site[filePath(name)] = content
	}
	for name, p := range m.pages {
		html, err := m.render(p, o.OnNode)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		site[PagePath(name)] = html
		site[filePath(name)] = p.markdown(func(l link) string {
			if o.OnNode && l.file == "openapi.yaml" {
				return "/openapi.json"
			}
			return m.href(filePath(name), l, filePath)
		})
	}
	return site, nil
}

// Archive returns the Markdown files that a release archive has at their paths in the repository. A link to a file
// that the archive lacks leads to the site in manual/, or else to the repository.
func (m *Manual) Archive() map[string][]byte {
	inArchive := func(name string) bool {
		return strings.HasPrefix(name, "docs/") || name == "openapi.yaml" || name == "LICENSE" ||
			m.files[name] != nil && path.Dir(name) == "."
	}
	files := map[string][]byte{}
	for name, p := range m.pages {
		if !inArchive(name) {
			continue
		}
		files[name] = p.markdown(func(l link) string {
			if inArchive(l.file) {
				return l.destination
			}
			return m.href(name, l, func(file string) string { return "manual/" + filePath(file) })
		})
	}
	return files
}

// Pages returns the paths in the repository of all pages, sorted.
func (m *Manual) Pages() []string { return slices.Sorted(maps.Keys(m.pages)) }

// filePath returns the path in the site of a file of the repository.
func filePath(name string) string {
	if rest, ok := strings.CutPrefix(name, "docs/"); ok {
		return rest
	}
	return "project/" + name
}

// PagePath returns the path in the site that a browser opens for a file of the repository.
func PagePath(name string) string {
	if name == homePage {
		return "index.html"
	}
	if stem, ok := strings.CutSuffix(filePath(name), ".md"); ok {
		return stem + ".html"
	}
	return filePath(name)
}

// href returns the destination of l in the file at the path from. locate returns the path of a file of the manual.
func (m *Manual) href(from string, l link, locate func(string) string) string {
	switch {
	case l.file == "":
		return l.destination
	case m.files[l.file] == nil:
		return repository + "/blob/v" + m.Version + "/" + l.file + l.fragment
	case locate(l.file) == from:
		return cmp.Or(l.fragment, path.Base(from))
	}
	return relative(from, locate(l.file)) + l.fragment
}

// relative returns the shortest relative URL of the file to in the file from.
func relative(from, to string) string {
	up := ""
	for dir := path.Dir(from); dir != "."; dir = path.Dir(dir) {
		if rest, ok := strings.CutPrefix(to, dir+"/"); ok {
			return up + rest
		}
		up += "../"
	}
	return up + to
}
