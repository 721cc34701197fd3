package signedurl

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// statusParam is a fixed parameter and not a claim, because an older node would ignore a claim, and store every retry.
const statusParam = "success_status"

// SetSuccessStatus makes every successful write respond with a status, unless that is nil.
func (s *Scope) SetSuccessStatus(status *int) error {
	switch {
	case status == nil:
	case !s.Write:
		return problem.InvalidField(statusParam, "applies only to write")
	case *status != http.StatusOK && *status != http.StatusCreated && *status != http.StatusAccepted && *status != http.StatusNoContent:
		return problem.InvalidField(statusParam, "expected 200, 201, 202 or 204, got %d", *status)
	default:
		s.Fixed.Set(statusParam, strconv.Itoa(*status))
	}
	return nil
}

type statusKey struct{}

// takeStatus moves the status from a verified query to the request's context.
func takeStatus(r *http.Request, query url.Values) {
	if status, err := strconv.Atoi(query.Get(statusParam)); err == nil {
		*r = *r.WithContext(context.WithValue(r.Context(), statusKey{}, status))
		query.Del(statusParam)
	}
}

// WithSuccessStatus applies the status of a URL to the responses of h. Restrict must have seen the request.
func WithSuccessStatus(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, ok := r.Context().Value(statusKey{}).(int); ok {
			w = &statusWriter{w, status}
		}
		h.ServeHTTP(w, r)
	})
}

type statusWriter struct {
	http.ResponseWriter
	success int
}

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *statusWriter) WriteHeader(status int) {
	if status/100 == 2 {
		status = w.success
	}
	if status == http.StatusNoContent {
		w.Header().Del("Content-Type")
		w.Header().Del("Content-Length")
	}
	w.ResponseWriter.WriteHeader(status) // with 204, the server discards the body
}
