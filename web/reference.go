package web

import (
	"bytes"
	"compress/gzip"
	"embed"
	"fmt"
	"io"
	"path"
	"sync"

	swaggerui "github.com/swaggest/swgui/v5/static"
)

//go:embed reference
var reference embed.FS

// referencePolicy differs from the console's policy in what Swagger UI needs: its icons are
// data URLs, and it shows an image in a response as a blob.
const referencePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data: blob:; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// referenceFiles returns the files of the API reference by URL path. Each is loaded on its
// first request, so a node whose reference nobody opens does not decompress Swagger UI.
func referenceFiles() map[string]func() *file {
	page := ownFile("index.html")
	return map[string]func() *file{
		"/docs":                      page,
		"/docs/":                     page,
		"/docs/start.js":             ownFile("start.js"),
		"/docs/swagger-ui.css":       swaggerFile("swagger-ui.css"),
		"/docs/swagger-ui-bundle.js": swaggerFile("swagger-ui-bundle.js"),
	}
}

func ownFile(name string) func() *file {
	return sync.OnceValue(func() *file {
		return newFile(mediaTypes[path.Ext(name)], embedded(reference.ReadFile("reference/"+name)))
	})
}

// swaggerFile is a file of Swagger UI, which is embedded in compressed form.
func swaggerFile(name string) func() *file {
	return sync.OnceValue(func() *file {
		gzipped := embedded(swaggerui.FS.ReadFile(name + ".gz"))
		f := newFile(mediaTypes[path.Ext(name)], embedded(io.ReadAll(embedded(gzip.NewReader(bytes.NewReader(gzipped))))))
		f.gzipped = func() []byte { return gzipped }
		return f
	})
}

// embedded panics if reading an embedded file failed, which only a broken build can cause.
func embedded[T any](result T, err error) T {
	if err != nil {
		panic(fmt.Errorf("%w: %w", errFiles, err))
	}
	return result
}
