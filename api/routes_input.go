package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"strings"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
)

// input says what a route accepts. The zero value leaves all checks to the handler.
type input struct {
	maxBody      int64                    // of a change; 0: Limits.MaxControlBytes
	isStream     func(*http.Request) bool // reports whether the body has no size limit
	waitsForRoom func(*http.Request) bool // see middleware.Spec
	// appends means that the route appends records. Its writes are not tracked, because each
	// append has an outcome of its own, which is unknown once it is staged or forwarded.
	appends bool
	retry   retry
	// conditions are the conditional headers that the handler of a change honors. Any other is rejected.
	conditions []string
	lenient    bool // the handler ignores unknown fields

	checked   bool       // checkInput runs before the handler, with the fields below
	query     []string   // the query parameters
	body      func() any // returns a value of the JSON body's type; nil: no body
	optional  bool       // the body may be absent
	mediaType string     // of the body
	secrets   bool       // errors must not quote the body
	untimed   bool       // the handler's context has no timeout
}

// params is the input of a route with these query parameters and no body.
func params(names ...string) input { return input{checked: true, query: names} }

// jsonBody is the input of a route that requires a JSON body of type T.
func jsonBody[T any]() input {
	return input{checked: true, body: func() any { return new(T) }, mediaType: response.TypeJSON}
}

// optionalBody is jsonBody for a body that may be absent.
func optionalBody[T any]() input {
	in := jsonBody[T]()
	in.optional = true
	return in
}

// mergePatch is jsonBody for a JSON merge patch (RFC 7386).
func mergePatch[T any]() input {
	in := jsonBody[T]()
	in.mediaType = typeMergePatch
	return in
}

const typeMergePatch = "application/merge-patch+json"

func (in input) upTo(maxBody int64) input {
	in.maxBody = maxBody
	return in
}

func (in input) withSecrets() input {
	in.secrets = true
	return in
}

func (in input) withoutTimeout() input {
	in.untimed = true
	return in
}

func (in input) honoring(conditions ...string) input {
	in.conditions = conditions
	return in
}

// checkSafeguards rejects the conditions and dry runs that the handler of a change would ignore. A query
// or body that is parsed strictly needs no search, because every unknown name in it is rejected.
func checkSafeguards(method string, in input, next http.Handler) http.Handler {
	ignoresInput := in.lenient || method == http.MethodDelete || in.checked && in.body == nil
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		err := request.RejectConditions(r.Header, in.conditions)
		if err == nil && ignoresInput && !in.checked {
			err = request.RejectSafeguardsInQuery(r.URL.RawQuery)
		}
		if err == nil && ignoresInput && in.body == nil {
			err = request.RejectSafeguardsInBody(w, r)
		}
		if err == nil {
			next.ServeHTTP(w, r)
		}
		return err
	})
}

// checkInput rejects what the generated code would accept: unknown query parameters, a wrong
// Content-Type and unknown fields. The handler's context gets a timeout and the caller's identity.
func (s *Server) checkInput(in input, next http.Handler) http.Handler {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		if err := request.ParseQuery(r.URL.RawQuery, request.KnownParams(in.query)); err != nil {
			return err
		}
		if in.body != nil {
			if err := in.checkBody(w, r); err != nil {
				return err
			}
		}
		ctx := withIdentity(r.Context(), middleware.Identity(w), quota.ClientID(r))
		if !in.untimed {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, s.limits.AppendTimeout)
			defer cancel()
		}
		next.ServeHTTP(w, r.WithContext(reportUnconfirmed(ctx, w)))
		return nil
	})
}

// verbatimBody is a body with a record in it. Its handler gets the bytes that were sent, because
// recordjson.Decode would respell the record's value.
type verbatimBody interface{ decode(data []byte) error }

// checkBody reads the whole body, whose size the middleware limits, decodes it strictly and
// puts it back for the handler.
func (in *input) checkBody(w http.ResponseWriter, r *http.Request) error {
	data, err := request.ReadBody(w, r, nil, math.MaxInt64)
	if err != nil {
		return err
	}
	if len(data) == 0 && in.optional {
		r.Body = http.NoBody
		return nil
	}
	if media := request.BodyType(r); media != in.mediaType && media != response.TypeJSON { // a merge patch is JSON, too
		e := request.UnsupportedType(r, in.mediaType)
		e.Detail += " (with curl, use --json)"
		return e
	}
	body := in.body()
	if v, ok := body.(verbatimBody); ok {
		err = v.decode(data)
	} else {
		data, err = recordjson.Decode(data, body)
	}
	if err != nil {
		if p, ok := errors.AsType[*problem.Error](err); ok && in.secrets {
			if position, _, quotes := strings.Cut(p.Detail, ": "); quotes && strings.HasPrefix(position, "at byte ") {
				p.Detail = position + ": invalid JSON; put strings in double quotes, and escape their quotes, backslashes and line breaks"
			}
		}
		return err
	}
	r.Body = io.NopCloser(bytes.NewReader(data))
	return nil
}

// onlyIfAbsent reports whether a PUT may only create its resource.
func onlyIfAbsent(r *http.Request, resource string) (bool, error) {
	lines := r.Header["If-None-Match"]
	if len(lines) > 1 || len(lines) == 1 && strings.TrimSpace(lines[0]) != "*" {
		return false, problem.InvalidParameter("If-None-Match", "supports only *, which requires that the %s does not exist", resource)
	}
	return len(lines) > 0, nil
}

type createOnlyKey struct{}

// passCreateOnly passes the result of onlyIfAbsent to a generated handler, which gets no headers.
func passCreateOnly(resource string, h http.HandlerFunc) http.HandlerFunc {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		only, err := onlyIfAbsent(r, resource)
		if err == nil {
			h(w, r.WithContext(context.WithValue(r.Context(), createOnlyKey{}, only)))
		}
		return err
	})
}

// writeBodyProblem reports a body that the generated code cannot decode, on a route without jsonBody.
func writeBodyProblem(w http.ResponseWriter, r *http.Request, err error) {
	if problem.CodeOf(err) == problem.CodeInternal {
		err = &problem.Error{Code: problem.CodeInvalidJSON, Detail: "the body must be a JSON object with this operation's fields", Cause: err}
	}
	problem.Write(w, r, err)
}

// writeBindingProblem reports a parameter that the generated code cannot parse.
func writeBindingProblem(w http.ResponseWriter, r *http.Request, err error) {
	if format, ok := errors.AsType[*gen.InvalidParamFormatError](err); ok {
		err = problem.InvalidParameter(format.ParamName, "%s", bindingDetail(format.ParamName))
	}
	problem.Write(w, r, err)
}

func bindingDetail(name string) string {
	switch name {
	case "node":
		return "expected a node id, an integer from 1 to 2147483647"
	case "lag":
		return "expected lag=true"
	case "partition", "limit":
		return "expected an integer from 0 to 2147483647"
	}
	return "invalid value"
}

type identityKey struct{}

// withIdentity passes the caller to generated handlers, which get no ResponseWriter.
func withIdentity(ctx context.Context, who *auth.Identity, client string) context.Context {
	if who == nil {
		return ctx
	}
	return context.WithValue(ctx, identityKey{}, &caller{who, client})
}

// caller is the user of a request and its client id for quotas.
type caller struct {
	who    *auth.Identity
	client string
}

func identityOf(ctx context.Context) *auth.Identity {
	if c, ok := ctx.Value(identityKey{}).(*caller); ok {
		return c.who
	}
	return nil
}
