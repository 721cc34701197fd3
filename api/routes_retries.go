package api

import (
	"context"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/http1"
)

// RequestLog remembers the administrative requests that had an Idempotency-Key.
type RequestLog interface {
	// Once calls run and stores its result, unless a request with this id has begun before. Then it
	// returns when that began, and its result if it has one. If run returns nil, the request is forgotten.
	// If again returns true for that time and result, the earlier request is replaced.
	Once(ctx context.Context, id string, again func(time.Time, []byte) bool, run func() []byte) (began time.Time, result []byte, err error)
	// Has reports whether this node knows of a request with this id.
	Has(id string) bool
}

// retry says why it is safe to repeat a request with the same Idempotency-Key. Every route but those
// of GET and HEAD declares one, with input.retried.
type retry int

const (
	// replayed: it runs once, and a retry gets the stored response.
	replayed retry = iota + 1
	// creates is replayed for a request that overwrites nothing. It runs again if its outcome is lost.
	creates
	// replayedAsQueue is replayed for a response that may hold a secret. A retry gets the queue's description and the warnings.
	replayedAsQueue
	// setsPassword: it runs once, and a retry gets an error that says so.
	setsPassword
	// deduplicated: the handler stores the key with the records that it writes.
	deduplicated
	// leased: it takes or ends a lease on records. Those of a lost response are delivered again.
	leased
	// resumable: it is a step of a restore, which skips what it already has.
	resumable
	// reissued: it returns a credential, which must not be stored. A retry issues another, and undoes nothing.
	reissued
	// harmless: it changes no data.
	harmless
)

func (in input) retried(how retry) input {
	in.retry = how
	return in
}

// withRetries adds the handling of retries to a route whose handler has none.
func (s *Server) withRetries(how retry, h http.Handler) http.Handler {
	switch how {
	case replayed:
		h = s.replayer.Wrap(h, nil)
	case creates:
		h = s.replayer.WrapCreate(h)
	case setsPassword:
		h = s.replayer.WrapPassword(h)
	case replayedAsQueue:
		h = s.replayer.Wrap(h, s.withQueues(s.describeChangedQueue))
	default:
		return h
	}
	return unlessAbandoned(h)
}

// unlessAbandoned skips a change whose client has disconnected. A node that resumes after a pause finds such requests in
// its sockets. Their clients have repeated them at another node since, and may have made later changes.
func unlessAbandoned(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if http1.HungUp(r.Context()) {
			writeError(w, r, problem.Errorf(problem.CodeRequestTimeout, "the client closed its connection before the change began"))
			return
		}
		h.ServeHTTP(w, r)
	})
}
