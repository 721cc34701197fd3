package api

import (
	"context"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// A browser saves a file of any size only by navigating to it, and sends no Authorization
// header then. So the console posts a form with the session token in its body, which keeps the
// token out of URLs and the history.
const (
	downloadPath = "/download"
	maxForm      = 16 << 10 // bytes
)

// download serves a GET of the form's "path", authenticated by its "login", as a file with
// its "name". That request passes all checks of its route.
func download(routes http.Handler, w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	// An error must not replace the console's page either.
	h.Set("Content-Disposition", "attachment")
	if r.Method != http.MethodPost {
		e := problem.Errorf(problem.CodeMethodNotAllowed, "this path supports POST, not %s", problem.Clip(r.Method))
		e.Allow = http.MethodPost
		problem.Write(w, r, e)
		return
	}
	inner, name, err := parseDownload(w, r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	if header := mime.FormatMediaType("attachment", map[string]string{"filename": name}); header != "" {
		h.Set("Content-Disposition", header)
	}
	routes.ServeHTTP(w, inner)
}

// parseDownload turns the form into the request that it describes.
func parseDownload(w http.ResponseWriter, r *http.Request) (inner *http.Request, name string, err error) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if err := r.ParseForm(); err != nil {
		return nil, "", problem.Errorf(problem.CodeBadRequest, "expected a form of at most %d bytes", maxForm)
	}
	login := r.PostForm.Get("login")
	to, err := url.ParseRequestURI(r.PostForm.Get("path"))
	if err != nil || to.Host != "" || !strings.HasPrefix(to.Path, "/v1/topics/") || login == "" {
		return nil, "", problem.Errorf(problem.CodeBadRequest, "expected a form with a records path and a session token")
	}
	// Otherwise chi would take the existing route context for that of a parent router.
	inner = r.Clone(context.WithValue(r.Context(), chi.RouteCtxKey, nil))
	inner.Method, inner.URL, inner.RequestURI = http.MethodGet, to, to.RequestURI()
	inner.Body, inner.ContentLength, inner.TransferEncoding = http.NoBody, 0, nil
	inner.Form, inner.PostForm = nil, nil
	for _, of := range []string{"Content-Type", "Content-Length", "Range", "If-None-Match"} {
		inner.Header.Del(of)
	}
	inner.Header.Set("Authorization", "Bearer "+login)
	return inner, r.PostForm.Get("name"), nil
}
