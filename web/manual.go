package web

import (
	"io/fs"
	"path"
	"strings"

	"github.com/chroniklog/chronik"
	"github.com/chroniklog/chronik/web/internal/manual"
)

const (
	manualPrefix = "/manual/"
	manualPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)

// mayBeManual reports whether a URL path can belong to the manual. Other paths never cause it to be rendered.
func mayBeManual(urlPath string) bool {
	return strings.HasPrefix(urlPath, "/manual") || urlPath == "/llms.txt" ||
		strings.HasPrefix(urlPath, "/docs/") && path.Ext(urlPath) == ".md"
}

// manualFiles renders the manual, and returns its files by URL path.
func manualFiles() map[string]*file {
	m := embedded(manual.Parse(chronik.Manual))
	site := embedded(m.Site(manual.Options{Console: embedded(fs.Sub(static, "static")), OnNode: true}))
	files := map[string]*file{
		"/manual":   {redirect: manualPrefix},
		"/llms.txt": newFile(mediaTypes[".txt"], m.LLMs(manualPrefix)),
	}
	for name, content := range site {
		files[manualPrefix+name] = newFile(mediaTypes[path.Ext(name)], content)
	}
	files[manualPrefix] = files[manualPrefix+"index.html"]
	for _, name := range m.Pages() {
		page := &file{redirect: manualPrefix + manual.PagePath(name)}
		files[strings.TrimSuffix(page.redirect, ".html")] = page
		// Help, log messages and alerts name a page by its path in the repository.
		if strings.HasPrefix(name, "docs/") {
			files["/"+name], files[manualPrefix+name] = page, page
		}
	}
	return files
}
