// Package durablestreams serves the Durable Streams protocol (draft 1.0) over the streams by key. A stream is a key,
// and its messages are that key's records. Only package api imports this package, to register its routes.
//
// The last record of each append has the stream's whole state in a header (state.go), so a stream needs no metadata,
// and backups and mirrors copy the state with the log. A write looks that state up (load.go), applies the protocol's
// rules (rules.go), and appends on the condition that the key has no newer record (execute.go). That condition alone
// keeps the state correct. So that writers do not collide, all nodes pass a stream's writes to one node (forward.go).
//
// write.go and read.go are the HTTP handlers. input.go parses requests, follow.go reads messages, and sse.go sends events.
package durablestreams

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/partition"
)

// Broker is the part of *server.Broker that the adapter calls directly.
type Broker interface {
	Topic(name string) (server.Topic, error)
	TopicLimits(server.Topic) server.TopicLimits
	AllowStreams(context.Context, server.TopicID) error
	PlaceKey(topic string, key []byte) (server.KeyPlacement, error)
	Leader(topic string, p int32) (server.Leader, error)
	Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	KeyStream(ctx context.Context, topic string, p int32, key []byte, from int64) (partition.KeyStream, error)
	Read(context.Context, server.ReadRequest) (server.ReadResult, error)
	KeyOwner(user string) partition.Owner
	CutOff() bool
}

var _ Broker = (*server.Broker)(nil)

// Host has the steps that the protocol shares with the other routes of the API.
type Host interface {
	// Caller returns the user of a request, which is empty if it is anonymous, and its quotas.
	Caller(w http.ResponseWriter, r *http.Request) (user string, account quota.Account)
	// CreateTopic creates a missing topic, if the node and the caller's permissions allow that. With
	// spec.ValidateOnly, it only describes that topic.
	CreateTopic(w http.ResponseWriter, r *http.Request, spec server.TopicSpec) (server.Topic, error)
	// AuthorizeExpiry checks that the caller may let a key's history expire.
	AuthorizeExpiry(w http.ResponseWriter, t server.Topic) error
	// Validate checks values against the schemas that the topic requires.
	Validate(w http.ResponseWriter, r *http.Request, t server.Topic, key []byte, values iter.Seq[[]byte]) error
	// Erase erases a key, and audits that.
	Erase(w http.ResponseWriter, r *http.Request, t server.Topic, key []byte) error
	// NewReadClient makes a read with these options check the caller's permissions and charge its quota.
	NewReadClient(w http.ResponseWriter, r *http.Request, opts *read.Options) ReadClient
}

// ReadClient is the client of one read.
type ReadClient interface {
	// Throttle sends what is buffered, and pauses a response that has exceeded its quota. heartbeat may be nil.
	Throttle(ctx context.Context, out *response.Writer, delay time.Duration, heartbeat func()) error
	// Explain turns an error of the read engine into a problem.
	Explain(error) error
}

// Adapter serves the protocol on one node.
type Adapter struct {
	Broker Broker
	Host   Host
	Peers  Peers // nil: this node executes every write that it receives
	Writer *write.Writer
	Reads  *read.Engine
	Tracer trace.Tracer // nil: tracing is off

	ClusterTime  func() time.Time
	Heartbeat    time.Duration // the longest silence of a live read
	MaxBodyBytes int64

	// Batches limits the bytes of the large batches that this node builds at once. Many small messages take far more
	// memory as records than as a body. Its size is BatchBytes.
	Batches *semaphore.Weighted

	cache cache
	turns turns
}

// BatchBytes is the size of Adapter.Batches.
const BatchBytes = 2 * partition.MaxDecidedBytes

// maxNameBytes limits the name of a stream, which each of its records repeats.
const maxNameBytes = 1024

// target is the topic and the key of a stream.
type target struct {
	topic server.Topic
	name  string
}

func (t *target) unknown() error {
	return problem.Errorf(problem.CodeUnknownStream, "topic %s has no stream %s; create it with PUT", t.topic.Name, problem.Quote(t.name))
}

// begin sets the headers of every response, and checks the path.
func begin(w http.ResponseWriter, r *http.Request) (topic, name string, err error) {
	w.Header()["Cross-Origin-Resource-Policy"] = []string{"same-origin"} // it does not restrict CORS requests
	topic, name, _ = request.StreamPath(r.URL.Path)
	return topic, name, CheckName(name)
}

// CheckName validates the name of a stream.
func CheckName(name string) error {
	switch first, _, _ := strings.Cut(name, "/"); {
	case first == "__ds":
		return problem.Errorf(problem.CodeNotImplemented, "subscriptions are not supported; use a queue or a webhook on the topic")
	case !request.IsPlainText(name, maxNameBytes):
		return problem.InvalidParameter("name", "expected 1 to %d bytes of UTF-8 without control characters", maxNameBytes)
	}
	return nil
}

// withStream serves a request for a stream that must exist. A node that has missed a change of the metadata would not
// find a new stream, and no client retries a 404. So after that error, it catches up and calls serve again.
func (a *Adapter) withStream(w http.ResponseWriter, r *http.Request, serve func(*target) error) error {
	topic, name, err := begin(w, r)
	if err != nil {
		return err
	}
	for caughtUp := a.Reads.AwaitMetadata == nil; ; caughtUp = true {
		t, err := a.find(topic, name)
		if err == nil {
			err = serve(t)
		}
		if err == nil || caughtUp {
			return err
		}
		if p, _ := problem.From(err); p.Status != http.StatusNotFound {
			return err
		}
		http1.Leave(r.Context())
		if err := a.retry(w, r, r.Header[headerProducerID] != nil, func() error { return a.Reads.AwaitMetadata(r.Context()) }); err != nil {
			return err
		}
	}
}

func (a *Adapter) find(topic, name string) (t *target, err error) {
	t = &target{name: name}
	t.topic, err = a.Broker.Topic(topic)
	if err != nil {
		return nil, err
	}
	switch limits := a.Broker.TopicLimits(t.topic); {
	case limits.Compacted:
		return nil, compacted(topic)
	case !limits.Ends: // the topic has never had a stream, so a lookup would only start to build its key index
		return nil, t.unknown()
	}
	return t, nil
}

func compacted(topic string) error {
	return problem.InvalidParameter("topic", "%s is compacted, so it keeps only the last record of a key; use a topic with cleanup.policy=delete", topic)
}

// The pause between two attempts doubles within these limits.
const minPause, maxPause = 10 * time.Millisecond, 200 * time.Millisecond

// retry repeats attempt while it fails with a temporary error, because the protocol's clients lose or repeat messages
// after such an error. A node that is cut off or shuts down gives up early, so that the client moves to another node.
// It does not if the request is patient, which means that its client would not retry, or if a retry could store it twice.
func (a *Adapter) retry(w http.ResponseWriter, r *http.Request, patient bool, attempt func() error) error {
	ctx, err := r.Context(), attempt()
	if err == nil {
		return nil
	}
	for began, pause := time.Now(), minPause; err != nil; pause = min(2*pause, maxPause) {
		p, retryAfter := problem.From(err)
		if !p.Retryable || p.Code == problem.CodeReadOnly {
			break
		}
		wait, limit := pause, a.Writer.Timeout
		if p.Status == http.StatusTooManyRequests {
			wait = max(wait, retryAfter)
		}
		patient = patient || p.Outcome == problem.Unknown
		if !patient && (a.Broker.CutOff() || a.Reads.Draining()) {
			limit = min(limit, server.FailoverTime)
		}
		if time.Since(began)+wait > limit {
			break
		}
		http1.Leave(ctx)
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return errors.Join(err, context.Cause(ctx))
		}
		if denied := middleware.Reauthorize(w, r); denied != nil {
			return denied
		}
		err = attempt()
	}
	return err
}
