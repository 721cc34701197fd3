package api

import (
	"context"
	"iter"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/api/internal/durablestreams"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// StreamPeers carries the writes of the Durable Streams protocol between nodes.
type StreamPeers interface {
	// Send calls the function that another node has passed to Handle.
	Send(ctx context.Context, node server.NodeID, request []byte) (response []byte, err error)
	Handle(serve func(ctx context.Context, request []byte) (response []byte, err error))
}

// AppendsToStream reports whether r is an append of the Durable Streams protocol. Its response is small and not streamed.
func AppendsToStream(r *http.Request) bool {
	_, _, ok := request.StreamPath(r.URL.Path)
	return ok && r.Method == http.MethodPost
}

// isStreamProducer reports whether r is from a producer of the Durable Streams protocol, which drops a request that gets 429.
func isStreamProducer(r *http.Request) bool { return r.Header["Producer-Id"] != nil }

// newStreams returns nil if the broker lacks a method that the adapter needs.
func (s *Server) newStreams(peers StreamPeers) *durablestreams.Adapter {
	b, ok := s.broker.(durablestreams.Broker)
	if !ok || s.ext.eraser == nil {
		return nil
	}
	a := &durablestreams.Adapter{
		Broker: b, Host: streamHost{s}, Writer: &s.writer, Reads: s.reads, Tracer: s.tracer,
		ClusterTime: s.clusterTime, Heartbeat: s.limits.Heartbeat, MaxBodyBytes: s.limits.MaxBatchBytes,
		Batches: semaphore.NewWeighted(durablestreams.BatchBytes),
	}
	if peers != nil {
		a.Peers = peers
		peers.Handle(a.Serve)
	}
	return a
}

func (s *Server) withStreams(h func(*durablestreams.Adapter, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		if s.streams == nil {
			return problem.Errorf(problem.CodeNotFound, "this node does not serve streams")
		}
		return h(s.streams, w, r)
	})
}

// streamHost implements durablestreams.Host.
type streamHost struct{ s *Server }

func (h streamHost) Caller(w http.ResponseWriter, r *http.Request) (string, quota.Account) {
	who := middleware.Identity(w)
	return userOf(who), h.s.accountOf(r, who)
}

func (h streamHost) CreateTopic(w http.ResponseWriter, r *http.Request, spec server.TopicSpec) (server.Topic, error) {
	who, dryRun := middleware.Identity(w), spec
	dryRun.ValidateOnly = true
	t, err := h.s.broker.ResolveSpec(r.Context(), dryRun, true)
	if err != nil || t.ID != (server.TopicID{}) {
		return t, err
	}
	if err := h.s.authz.RequireCreate(who, t.Name); err != nil || spec.ValidateOnly {
		return t, err
	}
	t, _, err = h.s.ensureTopic(r.Context(), &quota.Mutations{Account: h.s.accountOf(r, who)}, spec, t.Partitions)
	return t, err
}

func (h streamHost) AuthorizeExpiry(w http.ResponseWriter, t server.Topic) error {
	return h.s.authorizeExpiry(middleware.Identity(w), t.Name, h.s.broker.TopicLimits(t))
}

func (h streamHost) Validate(w http.ResponseWriter, r *http.Request, t server.Topic, key []byte, values iter.Seq[[]byte]) error {
	limits := h.s.broker.TopicLimits(t)
	if !limits.Validation.Enabled() {
		return nil
	}
	to := write.Request{Topic: t, Limits: limits, Schemas: h.s.newSchemas(r.Context(), w)}
	for value := range values {
		if err := to.ApplySchemas(&recordjson.Record{Key: key, Value: value}); err != nil {
			p, _ := problem.From(err)
			return &problem.Error{Code: p.Code, Cause: err, Detail: "the topic validates its records, and a stream cannot encode messages " +
				"with the parameter schema; use another topic, or append encoded bytes. The validation has failed with: " + p.Detail}
		}
	}
	return nil
}

func (h streamHost) Erase(w http.ResponseWriter, r *http.Request, t server.Topic, key []byte) error {
	_, _, err := h.s.erase(w, r, t, key, false)
	return err
}

func (h streamHost) NewReadClient(w http.ResponseWriter, r *http.Request, opts *read.Options) durablestreams.ReadClient {
	who := middleware.Identity(w)
	c := &streamClient{readClient{s: h.s, who: who, account: h.s.accountOf(r, who)}}
	c.attach(opts)
	opts.PauseBytes = c.account.ChunkSize(auth.ConsumerByteRate)
	return c
}

// streamClient implements durablestreams.ReadClient.
type streamClient struct{ readClient }

func (c *streamClient) Throttle(ctx context.Context, out *response.Writer, delay time.Duration, heartbeat func()) error {
	return c.throttle(ctx, out, delay, heartbeat)
}

func (c *streamClient) Explain(err error) error { return c.s.readProblem(err) }
