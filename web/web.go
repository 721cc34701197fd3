// Package web is the console, which a node serves at "/".
//
// # Layout
//
// static/ holds plain ES modules, so there is no build step. The libraries (preact,
// htm, uPlot) are unmodified files in static/lib, each with its license. index.html
// is served at "/" and every other file at "/assets/…". The API reference at "/docs"
// is Swagger UI, started by the files in reference/. The manual at "/manual/" is rendered
// by internal/manual when it is first requested. Has reports which paths exist,
// so that the API's router still responds to unknown paths with a problem document.
//
// app.js is the entry point and selects the screen. The other scripts are in these
// folders, each of which imports only from those above it:
//
//	api/           the HTTP client, the session and streaming responses
//	ui/            shared components, forms, formatting, routing and permission checks
//	groups/        consumer groups, their lag, and offset resets
//	transactions/  transactional IDs, and the partitions that they block
//	cluster/       the overview with its plots, and the nodes
//	access/        login, the account, users, API tokens, ACLs and quotas
//	records/       a topic's records: pages, live tail, writing, and search/
//	queues/        work queues, their jobs, workers and webhook attempts
//	schedules/     schedules and their runs
//	mirrors/       mirrors, their topics and partitions, and promotion reports
//	schemas/       subjects, their versions and differences, and registration
//	topics/        the topic list, and a topic's other tabs
//
// A folder's list.js is the screen for all items, and its detail.js the one for one item.
//
// # Rules for pages
//
// Pages use only the public HTTP API. They spell each path as openapi.yaml does
// ("/v1/topics/{topic}"), and a test compares the two. The state of a view is in the
// URL fragment. Styles and scripts are files: the Content Security Policy (see
// policy) allows nothing inline except the import map, by its hash. Record contents
// are never inserted as markup. The schema registry has Confluent's routes, which pages
// call through api/registry.js.
//
// # Caching
//
// Every file has an ETag and is revalidated on each load, at the cost of one 304
// response. After an upgrade, a browser therefore never uses stale modules.
// All modules are loaded at startup, so an open tab needs none from an upgraded node.
// One page load must get all of its files from nodes of the same release.
package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"
)

//go:embed static
var static embed.FS

// assets is where the files other than the page itself are served.
const assets = "/assets/"

// Console serves the embedded files. It is safe for concurrent use.
type Console struct {
	files     map[string]*file // by URL path
	policy    string
	reference map[string]func() *file // by URL path
	manual    func() map[string]*file // by URL path
}

// file is one embedded file. gzipped is made on first demand.
type file struct {
	mediaType, tag string
	plain          []byte
	gzipped        func() []byte // nil where compression does not help
	redirect       string        // the URL path that is served instead, if it is not empty
}

// errFiles means that the binary was built from a tree that is not whole.
var errFiles = errors.New("web: embedded files")

// New makes the console of the embedded files. They are part of the program, so
// what is wrong with them panics.
func New() *Console {
	c := &Console{files: make(map[string]*file), reference: referenceFiles(), manual: sync.OnceValue(manualFiles)}
	err := fs.WalkDir(static, "static", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		return c.add(name)
	})
	if err != nil {
		panic(fmt.Errorf("%w: %w", errFiles, err))
	}
	return c
}

// add reads one embedded file.
func (c *Console) add(name string) error {
	content, err := static.ReadFile(name)
	if err != nil {
		return err
	}
	kind, ok := mediaTypes[path.Ext(name)]
	if !ok {
		return fmt.Errorf("%s: no media type for its name", name)
	}
	f := newFile(kind, content)
	if name != "static/index.html" {
		c.files[assets+strings.TrimPrefix(name, "static/")] = f
		return nil
	}
	c.files["/"] = f
	c.policy, err = policy(content)
	return err
}

func newFile(mediaType string, content []byte) *file {
	sum := sha256.Sum256(content)
	f := &file{mediaType: mediaType, tag: hex.EncodeToString(sum[:8]), plain: content}
	if len(content) >= leastGzipped && mediaType != mediaTypes[".png"] {
		f.gzipped = sync.OnceValue(func() []byte { return compressed(content) })
	}
	return f
}

// leastGzipped is the size in bytes below which a file is sent as it is.
const leastGzipped = 1024

// mediaTypes are those of the files in static, by the end of the name. The
// machine's own table is not asked: it differs from one machine to the next.
var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".mjs":  "text/javascript; charset=utf-8",
	".png":  "image/png",
	".svg":  "image/svg+xml",
	".md":   "text/plain; charset=utf-8",
	".txt":  "text/plain; charset=utf-8",
}

// policy is the Content-Security-Policy: files of this origin, requests to this
// origin, and nothing else. Browsers take an import map only from within the
// page, so it is allowed by its hash.
func policy(page []byte) (string, error) {
	const begin, end = `<script type="importmap">`, `</script>`
	_, rest, found := bytes.Cut(page, []byte(begin))
	importMap, _, closed := bytes.Cut(rest, []byte(end))
	if !found || !closed {
		return "", errors.New("index.html has no import map")
	}
	sum := sha256.Sum256(importMap)
	return "default-src 'none'; script-src 'self' 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'; " +
		"style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'self'; frame-ancestors 'none'", nil
}

func compressed(content []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(content)
	if err := errors.Join(err, w.Close()); err != nil {
		panic(fmt.Errorf("%w: %w", errFiles, err)) // memory takes every write
	}
	return b.Bytes()
}

// Has tells whether the console serves the URL path.
func (c *Console) Has(path string) bool {
	f, _ := c.lookup(path)
	return f != nil
}

// lookup returns the file at a URL path, or nil, and its Content-Security-Policy.
func (c *Console) lookup(path string) (f *file, csp string) {
	if load := c.reference[path]; load != nil {
		return load(), referencePolicy
	}
	if mayBeManual(path) {
		return c.manual()[path], manualPolicy
	}
	return c.files[path], c.policy
}

// ServeHTTP answers GET and HEAD of a path for which Has is true; anything else
// is 404, without a body.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f, csp := c.lookup(r.URL.Path)
	if f == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	if f.redirect != "" {
		http.Redirect(w, r, f.redirect, http.StatusFound)
		return
	}
	h := w.Header()
	h.Set("Content-Type", f.mediaType)
	h.Set("Content-Security-Policy", csp)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin") // with none, a form's Origin would be null
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	content, tag := f.plain, f.tag
	if f.gzipped != nil {
		h.Set("Vary", "Accept-Encoding")
		if acceptsGzip(r.Header.Get("Accept-Encoding")) {
			// Another representation, so another validator.
			content, tag = f.gzipped(), f.tag+"-gzip"
			h.Set("Content-Encoding", "gzip")
		}
	}
	h.Set("ETag", `"`+tag+`"`)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
}

// acceptsGzip reads an Accept-Encoding: gzip is named, and not with weight 0.
func acceptsGzip(accept string) bool {
	for item := range strings.SplitSeq(accept, ",") {
		name, weight, _ := strings.Cut(strings.ReplaceAll(item, " ", ""), ";")
		if strings.EqualFold(name, "gzip") {
			return strings.Trim(strings.TrimPrefix(weight, "q="), "0.") != "" || weight == ""
		}
	}
	return false
}
