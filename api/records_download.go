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

// A browser saves a file of any size only where it navigates to it, and sends no login
// with that. So the console sends a form, which has the login in its body: no address
// and no history knows it.
const (
	downloadPath = "/download"
	maxForm      = 16 << 10 // bytes
)

// download answers the console's form: what GET of its "path" has for whoever its
// "login" is, as a file of the given "name". It is no way around anything: the request
// passes the route's own checks.
func download(routes http.Handler, w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	// An error is no page, either: the one that asked stays.
	h.Set("Content-Disposition", "attachment")
	if r.Method != http.MethodPost {
		e := problem.New(problem.CodeMethodNotAllowed, "this path supports POST, not %s", problem.Clip(r.Method))
		e.Allow = http.MethodPost
		problem.Write(w, r, e)
		return
	}
	asked, name, err := downloaded(w, r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	if header := mime.FormatMediaType("attachment", map[string]string{"filename": name}); header != "" {
		h.Set("Content-Disposition", header)
	}
	routes.ServeHTTP(w, asked)
}

// downloaded reads the form into the request that it stands for.
func downloaded(w http.ResponseWriter, r *http.Request) (asked *http.Request, name string, err error) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if err := r.ParseForm(); err != nil {
		return nil, "", problem.New(problem.CodeBadRequest, "expected a form of at most %d bytes", maxForm)
	}
	login := r.PostForm.Get("login")
	to, err := url.ParseRequestURI(r.PostForm.Get("path"))
	if err != nil || to.Host != "" || !strings.HasPrefix(to.Path, "/v1/topics/") || login == "" {
		return nil, "", problem.New(problem.CodeBadRequest, "expected a form with a records path and a session token")
	}
	// The router would take its own context for that of a router around it.
	asked = r.Clone(context.WithValue(r.Context(), chi.RouteCtxKey, nil))
	asked.Method, asked.URL, asked.RequestURI = http.MethodGet, to, to.RequestURI()
	asked.Body, asked.ContentLength, asked.TransferEncoding = http.NoBody, 0, nil
	asked.Form, asked.PostForm = nil, nil
	for _, of := range []string{"Content-Type", "Content-Length", "Range", "If-None-Match"} {
		asked.Header.Del(of)
	}
	asked.Header.Set("Authorization", "Bearer "+login)
	return asked, r.PostForm.Get("name"), nil
}
