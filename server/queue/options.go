package queue

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/route"
)

// Options configure a Service.
type Options struct {
	Broker *server.Broker
	Node   server.NodeID
	Now    func() time.Time
	Logger *slog.Logger
	Tracer trace.Tracer // nil: tracing is off
	// Peers delivers a request to Service.Serve on another node, and StatePeers to Service.ServeState.
	Peers, StatePeers route.Peers
	// GroupExists reports whether a consumer group has this name.
	GroupExists func(ctx context.Context, name string) (bool, error)
	// PushStatus returns the state of this node's push delivery for a queue. Optional.
	PushStatus func(queue string) PushStatus
	// Mutation is for tests that check that other tests detect a bug.
	Mutation Mutation
}
