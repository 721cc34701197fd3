package api

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// control is what the generated server does not check: unknown query
// parameters, the Content-Type, and members of the body that nobody reads. It
// stands between the middleware and the generated handler.
type control struct {
	next      http.Handler
	query     []string      // the parameters that the operation knows
	body      func() any    // what the JSON body is; nil: the operation takes none
	empty     bool          // an absent body is fine
	mediaType string        // of the body
	timeout   time.Duration // for the broker's answer
}

const typeMergePatch = "application/merge-patch+json"

// control wraps the control plane's handlers, and has writes tracked.
func (s *Server) control(method, pattern string, h http.Handler) http.Handler {
	h = trackWrites(method, pattern, h)
	c := &control{next: h, mediaType: response.TypeJSON, timeout: s.limits.AppendTimeout}
	switch method + " " + pattern {
	case "GET /v1/topics":
		c.query = []string{"prefix", "limit", "page_token", "stats"}
	case "GET /v1/groups":
		c.query = []string{"prefix", "limit", "page_token", "lag"}
	case "GET /v1/acls", "DELETE /v1/acls":
		c.query = []string{"principal", "operation", "type", "name", "pattern", "host", "deny"}
	case "POST /v1/acls":
		c.body = func() any { return new(gen.ACL) }
	case "POST /v1/acls/check":
		c.body = func() any { return new(gen.ACLQuestion) }
	case "PUT /v1/users/{user}":
		c.body, c.empty = func() any { return new(gen.UserSpec) }, true
	case "PATCH /v1/users/{user}":
		c.body = func() any { return new(gen.UserPatch) }
	case "PUT /v1/users/{user}/password":
		c.body, c.empty = func() any { return new(gen.PasswordChange) }, true
	case "POST /v1/tokens":
		c.body, c.empty = func() any { return new(gen.TokenSpec) }, true
	case "PATCH /v1/quotas":
		c.body = func() any { return new(gen.QuotaChange) }
	case "PUT /v1/security":
		c.body = func() any { return new(gen.SecurityChange) }
	case "PUT /v1/groups/{group}/offsets":
		c.body = func() any { return new(gen.OffsetReset) }
	case "POST /v1/topics":
		c.body = func() any { return new(gen.TopicSpec) }
	case "PUT /v1/topics/{topic}":
		c.body, c.empty = func() any { return new(gen.TopicSettings) }, true
	case "PATCH /v1/topics/{topic}":
		c.body, c.mediaType = func() any { return new(gen.TopicPatch) }, typeMergePatch
	case "POST /v1/topics/{topic}/partitions":
		c.body = func() any { return new(gen.AddPartitions) }
	case "POST /v1/cluster/nodes/{node}/drain":
		c.body, c.empty = func() any { return new(gen.Drain) }, true
	case "POST /v1/cluster/restore":
		c.body = func() any { return new(gen.ClusterRestore) }
	case "POST /v1/cluster/restore/topics":
		c.body = func() any { return new(gen.TopicBackup) }
	case "POST /v1/cluster/controller":
		c.body = func() any { return new(gen.ControllerMove) }
	case "POST /v1/cluster/elections":
		c.body, c.empty = func() any { return new(gen.Election) }, true
	case "PUT /v1/topics/{topic}/partitions/{partition}/replicas":
		c.body = func() any { return new(gen.Reassignment) }
	case "GET /v1/topics/{topic}", "DELETE /v1/topics/{topic}", "GET /v1/topics/{topic}/partitions",
		"GET /v1/topics/{topic}/partitions/{partition}", "HEAD /v1/topics/{topic}/partitions/{partition}",
		"DELETE /v1/topics/{topic}/partitions/{partition}/replicas", "GET /v1/cluster", "GET /v1/cluster/backup",
		"GET /v1/cluster/backup/known", "GET /v1/cluster/load/history",
		"DELETE /v1/cluster/restore",
		"GET /v1/cluster/nodes/{node}", "DELETE /v1/cluster/nodes/{node}", "DELETE /v1/cluster/nodes/{node}/drain",
		"GET /v1/groups/{group}", "DELETE /v1/groups/{group}", "GET /v1/groups/{group}/lag",
		"GET /v1/groups/{group}/offsets", "DELETE /v1/groups/{group}/members/{member}",
		"GET /v1/login", "POST /v1/login", "DELETE /v1/login", "GET /v1/users", "GET /v1/users/{user}", "DELETE /v1/users/{user}",
		"GET /v1/tokens", "DELETE /v1/tokens/{token}", "GET /v1/security", "GET /v1/quotas", "DELETE /v1/logins/{user}":
	default:
		return h
	}
	return c
}

// ServeHTTP implements http.Handler.
func (c *control) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := request.ParseQuery(r.URL.RawQuery, request.KnownParams(c.query))
	if err == nil && c.body != nil {
		err = c.checkBody(w, r)
	}
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	ctx, cancel := context.WithTimeout(withIdentity(r.Context(), middleware.Identity(w), r.Header.Get(logClientID)), c.timeout)
	defer cancel()
	c.next.ServeHTTP(w, r.WithContext(reportUnconfirmed(ctx, w)))
}

// checkBody reads the whole body, which the middleware has bounded, judges it
// strictly, and puts it back for the generated code.
func (c *control) checkBody(w http.ResponseWriter, r *http.Request) error {
	data, err := request.ReadBody(w, r, nil, math.MaxInt64)
	if err != nil {
		return err
	}
	if len(data) == 0 && c.empty {
		r.Body = http.NoBody
		return nil
	}
	if err := c.checkType(r.Header.Get("Content-Type")); err != nil {
		return err
	}
	if data, err = recordjson.Decode(data, c.body()); err != nil {
		return err
	}
	r.Body = io.NopCloser(strings.NewReader(string(data)))
	return nil
}

func (c *control) checkType(contentType string) error {
	mediaType, _, _ := strings.Cut(contentType, ";")
	mediaType = strings.TrimSpace(mediaType)
	if strings.EqualFold(mediaType, c.mediaType) || strings.EqualFold(mediaType, response.TypeJSON) { // a patch is JSON, too
		return nil
	}
	have := "no Content-Type"
	if contentType != "" {
		have = "Content-Type " + problem.Clip(contentType)
	}
	return problem.New(problem.CodeUnsupportedMediaType, "this operation requires %s, but the request has %s (with curl, use --json)",
		c.mediaType, have)
}

// bindingProblem answers for parameters that the generated code can't bind.
func bindingProblem(w http.ResponseWriter, r *http.Request, err error) {
	var format *gen.InvalidParamFormatError
	if errors.As(err, &format) {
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

// trackWrites lets problem.ForRequest see whether a request has started a write. Every
// route that may write is tracked, except those that append records: there each append
// has an outcome of its own, which is unknown once it is staged or forwarded.
func trackWrites(method, pattern string, h http.Handler) http.Handler {
	appends := method == http.MethodPost && (strings.HasSuffix(pattern, "/records") || strings.HasSuffix(pattern, "/batches")) ||
		strings.HasSuffix(pattern, "/keys/{key}")
	if method == http.MethodGet || method == http.MethodHead || appends {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(server.TrackWrites(r.Context())))
	})
}
