package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/durablestreams"
	"github.com/chroniklog/chronik/api/internal/nodeurl"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/signedurl"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/search"
)

// The operations of a signed URL.
const (
	signRead   = "read"
	signFollow = "follow" // read, with the format that EventSource expects
	signGetKey = "get_key"
	signWrite  = "write"
	signGetJob = "get_job"
	// These two use the Durable Streams protocol.
	signReadStream  = "read_stream"
	signWriteStream = "write_stream"
)

const (
	defaultSignedSeconds = 3600
	maxSignedSeconds     = 3660 * 24 * 3600
)

type signedURLSpecJSON struct {
	Topic             string   `json:"topic"`
	Operation         string   `json:"operation"`
	Partition         *int32   `json:"partition"`
	Key               *string  `json:"key"`
	Where             *string  `json:"where"`
	Schema            *string  `json:"schema"`
	KeepHeaders       []string `json:"keep_headers"`
	IdempotencyHeader *string  `json:"idempotency_header"`
	SuccessStatus     *int     `json:"success_status"`
	ExpiresInSeconds  *int64   `json:"expires_in_seconds"`
	Queue             *string  `json:"queue"`
	Offset            *int64   `json:"offset"`
}

type signedURLJSON struct {
	URL       string    `json:"url"`
	Path      string    `json:"path"`
	ExpiresAt time.Time `json:"expires_at"`
	Warnings  []string  `json:"warnings,omitempty"`
}

// signURL implements POST /v1/signed-urls.
func (s *Server) signURL(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	var spec signedURLSpecJSON
	nulls := map[string]bool{}
	if err := cmp.Or(json.Unmarshal(body, &spec), findNulls(nulls, "", body)); err != nil {
		return err
	}
	spec.Topic = strings.TrimSpace(spec.Topic)
	spec.Operation = cmp.Or(strings.ToLower(strings.TrimSpace(spec.Operation)), signRead)
	if err := spec.check(s.limits.MaxKeyBytes); err != nil {
		return err
	}
	scope := spec.scope(s.now())
	if err := cmp.Or(scope.KeepHeaders(spec.KeepHeaders, spec.IdempotencyHeader), scope.SetSuccessStatus(spec.SuccessStatus)); err != nil {
		return err
	}
	who, op := middleware.Identity(w), auth.Read
	if scope.Write {
		op = auth.Write
	}
	if err := s.authz.Require(who, op, authz.Topic(spec.Topic)); err != nil {
		return err
	}
	if spec.Operation == signGetJob {
		if err := s.scopeToJob(w, r, &spec, &scope); err != nil {
			return err
		}
	}
	if spec.SuccessStatus != nil && s.checkStatus != nil {
		if err := s.checkStatus(r.Context()); err != nil {
			return problem.InvalidField("success_status", "%v", err)
		}
	}
	path, expires, err := s.authz.Sign(r, who, scope)
	if err != nil {
		return err
	}
	if spec.Operation == signFollow {
		path += "&format=" + response.Messages.String()
	}
	scheme := "http://"
	if nodeurl.OverTLS(r) {
		scheme = "https://"
	}
	h := w.Header()
	h.Set("Cache-Control", cacheNever)
	h.Set("Content-Type", response.TypeJSON)
	w.WriteHeader(http.StatusCreated)
	out := json.NewEncoder(w)
	// People copy the URL from the response, so & must stay as it is.
	out.SetEscapeHTML(false)
	signed := signedURLJSON{URL: scheme + r.Host + path, Path: path, ExpiresAt: expires.UTC(), Warnings: spec.warnings(nulls)}
	if spec.ExpiresInSeconds != nil && scope.Expires.Sub(expires) > time.Second { // more than the rounding
		signed.Warnings = append(signed.Warnings, fmt.Sprintf("the URL expires at %s instead of %s, because it cannot outlast the "+
			"credential that signed it; sign with an API token that lasts longer (chronik token create --expires DURATION)",
			expires.UTC().Format(time.RFC3339), scope.Expires.UTC().Format(time.RFC3339)))
	}
	_ = out.Encode(signed) // fails only if the client has disconnected
	return nil
}

// scopeToJob fixes the id of the topic, because a topic that is created again has other jobs at the same offsets.
func (s *Server) scopeToJob(w http.ResponseWriter, r *http.Request, spec *signedURLSpecJSON, scope *signedurl.Scope) error {
	if err := s.authz.Require(middleware.Identity(w), auth.Read, auth.Resource{Type: auth.Group, Name: *spec.Queue}); err != nil {
		return err
	}
	reads := func(q *queue.Queue) bool { return slices.Contains(q.Settings.Topics, spec.Topic) }
	q, err := s.queueForJobs(w, r, *spec.Queue, reads)
	if err != nil {
		return err
	} else if !reads(q) {
		return problem.InvalidField("topic", "is not one of the topics of queue %s", problem.Quote(q.Name))
	}
	t, err := s.broker.Topic(spec.Topic)
	scope.Path = fmt.Sprintf("/v1/queues/%s/jobs/%s/%d/%d", url.PathEscape(q.Name), t.Name, *spec.Partition, *spec.Offset)
	scope.Fixed.Set("topic_id", uuid.UUID(t.ID).String())
	return err
}

// warnings names the restrictions that are null, as after a failed lookup in the caller. They are
// not rejected, because some JSON encoders send null for every field that is not set. Nor is U+FFFD, which a key may really have.
func (b *signedURLSpecJSON) warnings(nulls map[string]bool) (warnings []string) {
	if strings.Contains(deref(b.Key)+deref(b.Where), "\uFFFD") {
		warnings = append(warnings, "key or where has U+FFFD, which replaces bytes that are not UTF-8; a URL cannot be signed for a binary key")
	}
	if b.Operation == signGetKey || b.Operation == signGetJob || b.onStream() { // they require their restrictions, and take no others
		return nil
	}
	warn := func(field, allows string) {
		if nulls[field] {
			warnings = append(warnings, fmt.Sprintf("%s is null, so the URL %s; if that is intended, omit %[1]s", field, allows))
		}
	}
	warn("key", "allows every key")
	if b.Operation != signWrite {
		warn("where", "has no filter expression")
	}
	warn("partition", "allows every partition")
	return warnings
}

func (b *signedURLSpecJSON) check(maxKeyBytes int) error {
	if b.Topic == "" {
		return problem.InvalidField("topic", "is required")
	}
	if err := server.CheckTopicName(b.Topic); err != nil {
		return err
	}
	reads, getsKey, getsJob := b.Operation == signRead || b.Operation == signFollow, b.Operation == signGetKey, b.Operation == signGetJob
	keyInPath := getsKey || b.onStream()
	switch {
	case !reads && !keyInPath && !getsJob && b.Operation != signWrite:
		return problem.InvalidField("operation", "expected read, follow, get_key, get_job, write, read_stream or write_stream, got %s", problem.Quote(b.Operation))
	case !getsJob && (b.Queue != nil || b.Offset != nil):
		return problem.InvalidField("operation", "must be get_job, because only that operation has a queue and an offset")
	case getsJob && deref(b.Queue) == "":
		return problem.InvalidField("queue", "is required for get_job")
	case getsJob && b.Partition == nil:
		return problem.InvalidField("partition", "is required for get_job")
	case getsJob && (b.Offset == nil || *b.Offset < 0 || *b.Offset > server.MaxOffset):
		return problem.InvalidField("offset", "is required for get_job: expected an integer from 0 to %d", server.MaxOffset)
	case getsJob && b.Key != nil:
		return problem.InvalidField("key", "does not apply to get_job, because the offset selects the job")
	case b.ExpiresInSeconds != nil && (*b.ExpiresInSeconds < 1 || *b.ExpiresInSeconds > maxSignedSeconds):
		return problem.InvalidField("expires_in_seconds", "expected 1 to %d (ten years)", maxSignedSeconds)
	case b.Partition != nil && *b.Partition < 0:
		return problem.InvalidField("partition", "must not be negative; omit it to allow all partitions")
	case b.Key != nil && (*b.Key == "" || len(*b.Key) > maxKeyBytes):
		return problem.InvalidField("key", "expected 1 to %d bytes, got %d", maxKeyBytes, len(*b.Key))
	case keyInPath && b.Key == nil:
		return problem.InvalidField("key", "is required for %s", b.Operation)
	case keyInPath && (*b.Key == "." || *b.Key == ".."):
		return problem.InvalidField("key", "clients remove . and .. from a path; use the operation read for this key")
	case keyInPath && b.Partition != nil:
		return problem.InvalidField("partition", "does not apply to %s, because the key selects the partition", b.Operation)
	case b.onStream() && durablestreams.CheckName(*b.Key) != nil:
		return problem.InField(durablestreams.CheckName(*b.Key), "key")
	case b.onStream() && (b.KeepHeaders != nil || b.IdempotencyHeader != nil || b.SuccessStatus != nil):
		return problem.InvalidField("operation", "%s takes no keep_headers, idempotency_header or success_status", b.Operation)
	case b.Where != nil && !reads:
		return problem.InvalidField("where", "applies only to read and follow")
	case b.Schema != nil && b.Operation != signWrite:
		return problem.InvalidField("schema", "applies only to write; to decode records, add value=decoded to the URL")
	case b.Schema != nil && new(write.Encoding).Set(write.SchemaParam, *b.Schema) != nil:
		return problem.InvalidField("schema", "expected latest or a version number, got %s", problem.Quote(*b.Schema))
	case b.Where != nil && strings.TrimSpace(*b.Where) == "":
		return problem.InvalidField("where", "is empty; omit it to allow all records")
	case b.Where != nil:
		_, err := search.Compile(*b.Where)
		if _, ok := errors.AsType[*search.SyntaxError](err); ok {
			return problem.InvalidField("where", "%v", err)
		}
		return err
	}
	return nil
}

func (b *signedURLSpecJSON) onStream() bool {
	return b.Operation == signReadStream || b.Operation == signWriteStream
}

func (b *signedURLSpecJSON) scope(now time.Time) signedurl.Scope {
	// URLs expire at whole seconds. Rounding up gives each at least its lifetime.
	seconds := now.Add(time.Second-1).Unix() + cmp.Or(deref(b.ExpiresInSeconds), defaultSignedSeconds)
	scope := signedurl.Scope{Write: b.Operation == signWrite, Path: "/v1/topics/" + b.Topic, Fixed: url.Values{}, Expires: time.Unix(seconds, 0)}
	if b.Operation == signGetKey {
		scope.Path += "/keys/" + url.PathEscape(*b.Key)
		return scope
	}
	if b.onStream() {
		scope.Write, scope.Path = b.Operation == signWriteStream, scope.Path+"/streams/"+url.PathEscape(*b.Key)
		return scope
	}
	if b.Partition != nil {
		scope.Path += fmt.Sprintf("/partitions/%d", *b.Partition)
	}
	scope.Path += "/records"
	for name, value := range map[string]*string{"key": b.Key, "where": b.Where, write.SchemaParam: b.Schema} {
		if value != nil {
			scope.Fixed.Set(name, *value)
		}
	}
	return scope
}

// signedOr sends the requests of a route that have a signed URL to signed, and all others to plain.
type signedOr struct{ signed, plain http.Handler }

// ServeHTTP implements http.Handler.
func (h *signedOr) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if signedurl.Present(r) {
		h.signed.ServeHTTP(w, r.Clone(r.Context())) // see SignedGuard
		return
	}
	h.plain.ServeHTTP(w, r)
}

// writeSignedStreamError reports an error that precedes a signed event stream as an event, so that EventSource
// tries again; see failRead. A topic or partition may be missing only so far. It returns false for any other request
// or error.
func writeSignedStreamError(w http.ResponseWriter, r *http.Request, err error) bool {
	who := middleware.Identity(w)                   // the guard has removed the signature of a request that it has authenticated
	_, _, durable := request.StreamPath(r.URL.Path) // that protocol has no error event
	if r.Method != http.MethodGet || durable || !signedurl.Present(r) && !who.Signed() {
		return false
	}
	if p, _ := problem.From(err); !p.Retryable && p.Code != problem.CodeUnknownTopic && p.Code != problem.CodeUnknownPartition {
		return false
	}
	format, invalid := response.Negotiate(r.Header["Accept"])
	if name := r.URL.Query().Get(formatParam); name != "" {
		format, invalid = response.ParseFormat(name)
	}
	if invalid != nil || !format.IsEventStream() {
		return false
	}
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*") // a starting node has no middleware
	h.Set("Cache-Control", cacheNever)
	h.Set("Content-Type", "text/event-stream")
	_, _ = w.Write(appendErrorEvent(appendRetry(nil), w, r, err)) // fails only if the client has disconnected
	return true
}
