// Package replay runs an administrative request with an Idempotency-Key at most once, and
// repeats its response to a retry.
package replay

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
)

// Log is api.RequestLog.
type Log interface {
	Once(ctx context.Context, id string, again func(time.Time, []byte) bool, run func() []byte) (began time.Time, result []byte, err error)
	Has(id string) bool
}

// Replayer wraps handlers.
type Replayer struct {
	Log     Log           // nil: every request runs
	Timeout time.Duration // of a request
	Now     func() time.Time
	Fail    func(http.ResponseWriter, *http.Request, error)
}

// Key combines a request's Idempotency-Key with what it applies to, so that a client can use one
// key for several different requests. It is empty without the header. Its results are stored, so
// it must not change.
func Key(r *http.Request, parts ...string) string {
	key := r.Header.Get("Idempotency-Key")
	if key == "" {
		return ""
	}
	h := sha256.New()
	for _, part := range append([]string{key}, parts...) {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// Wrap returns a handler that calls next for all requests but retries. If describe is not nil, the
// response may hold a secret. Then only its Warnings are stored, and describe responds to a retry.
func (p *Replayer) Wrap(next, describe http.Handler) http.Handler {
	return p.wrap(route{next: next, describe: describe, byBody: true})
}

// WrapCreate is Wrap for a request that only creates. It cannot overwrite newer state, so it runs
// again if the outcome of its earlier attempt is lost.
func (p *Replayer) WrapCreate(next http.Handler) http.Handler {
	return p.wrap(route{next: next, byBody: true, creates: true})
}

// Knows reports whether a wrapped handler has seen this DELETE request. It does not need the controller.
func (p *Replayer) Knows(w http.ResponseWriter, r *http.Request) bool {
	id := identify(w, r, nil)
	return p.Log != nil && id != "" && p.Log.Has(id)
}

// WrapPassword is Wrap for a request that sets a password. Nothing is stored that derives from its body or
// response, so a retry cannot be told from a request with another password, and both get an error.
func (p *Replayer) WrapPassword(next http.Handler) http.Handler {
	return p.wrap(route{next: next, describe: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.Fail(w, r, problem.Errorf(problem.CodeAlreadyApplied, "an earlier request with this Idempotency-Key has set the password, "+
			"which is not kept for a retry; to set it again, use a new key"))
	})})
}

type route struct {
	next, describe http.Handler
	byBody         bool // requests with different bodies are different requests
	creates        bool
}

func (p *Replayer) wrap(rt route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.Log == nil || Key(r) == "" {
			rt.next.ServeHTTP(w, r)
		} else if err := p.serve(w, r, rt); err != nil {
			p.Fail(w, r, err)
		}
	})
}

func (p *Replayer) serve(w http.ResponseWriter, r *http.Request, rt route) error {
	body, err := peekBody(w, r)
	if err != nil {
		return err
	}
	if validatesOnly(body) { // it changes nothing, so it must neither use up the key nor get a stored result
		rt.next.ServeHTTP(w, r)
		return nil
	}
	if !rt.byBody {
		body = nil
	}
	id := identify(w, r, body)
	// The request outlives its connection, so that the retry finds a result.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), p.Timeout)
	defer cancel()
	first := &recorder{ResponseWriter: w, status: http.StatusOK}
	now := p.Now()
	running := func(began time.Time, stored []byte) bool { return len(stored) == 0 && now.Sub(began) < 2*p.Timeout }
	again := func(began time.Time, stored []byte) bool {
		return rt.creates && !running(began, stored) && !parseResult(stored).known()
	}
	began, stored, err := p.Log.Once(ctx, id, again, func() []byte {
		rt.next.ServeHTTP(first, r.WithContext(ctx))
		return first.result(r.Method, rt.describe == nil)
	})
	switch res := parseResult(stored); {
	case err != nil:
		return err
	case began.IsZero():
		send(w, first.status, first.body)
	case running(began, stored):
		return problem.Errorf(problem.CodeOutcomeUnknown, "an earlier attempt with this Idempotency-Key has not finished; retry to get its result")
	case !res.known():
		return problem.Errorf(problem.CodeOutcomeLost, "an earlier attempt with this Idempotency-Key may have been applied, so the request "+
			"was not repeated; check the current state, and use a new key to send it again")
	case rt.describe != nil:
		rt.describe.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), warningsKey{}, parseWarnings(res.Body))))
	case res.Omitted:
		return problem.Errorf(problem.CodeAlreadyApplied, "an earlier attempt with this Idempotency-Key got status %d, but its response "+
			"was too large to keep; read the current state instead of retrying", res.Status)
	default:
		for name, value := range res.Header {
			w.Header().Set(name, value)
		}
		send(w, res.Status, res.Body)
	}
	return nil
}

type warningsKey struct{}

// Warnings returns the field "warnings" of the first response to the describe handler of Wrap.
func Warnings(ctx context.Context) []string {
	warnings, _ := ctx.Value(warningsKey{}).([]string)
	return warnings
}

const byteOrderMark = "\ufeff"

// peekBody reads the body and puts it back.
func peekBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if r.Method == http.MethodDelete || r.Body == http.NoBody {
		return nil, nil
	}
	body, err := request.ReadBody(w, r, nil, math.MaxInt64) // the middleware limits it
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body, nil
}

func validatesOnly(body []byte) bool {
	var fields struct {
		ValidateOnly bool `json:"validate_only"`
	}
	return json.Unmarshal(bytes.TrimPrefix(body, []byte(byteOrderMark)), &fields) == nil && fields.ValidateOnly
}

// identify returns the id that a request shares only with its retries.
func identify(w http.ResponseWriter, r *http.Request, body []byte) string {
	if canonical, err := recordjson.Canonical(bytes.TrimPrefix(body, []byte(byteOrderMark))); err == nil {
		body = canonical
	}
	var user, token string
	if who := middleware.Identity(w); who != nil && who.Known() {
		user = who.Principal
		if len(who.Scope) > 0 { // it may not be allowed to see what its user was told
			token = who.Token
		}
	}
	return Key(r, user, token, r.Method, r.URL.EscapedPath(), r.URL.Query().Encode(), string(body))
}

func send(w http.ResponseWriter, status int, body []byte) {
	w.WriteHeader(status)
	if len(body) > 0 {
		_, _ = w.Write(body) // fails only if the client has disconnected
	}
}
