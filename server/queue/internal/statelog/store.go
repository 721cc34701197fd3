// Package statelog stores the delivery state of queues in a compacted internal topic.
//
// The state of one queue and partition is a set of numbered pages, whose contents are opaque
// here. A write replaces some pages atomically, so it costs the same however large the state is.
package statelog

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/route"
)

// Topic is the name of the internal topic. Its records do not have Kafka's format.
const Topic = "__share_group_state"

// MaxWriteBytes limits the pages of one write.
const MaxWriteBytes = 512 << 10

// ErrFenced means that the state has been opened in a later session, or by a later leader.
var ErrFenced = errors.New("the queue's state has a newer owner")

// Key names the state of one queue and partition.
type Key struct {
	Queue      [16]byte
	Topic      server.TopicID
	Partition  int32
	Generation uint32
}

// Page is a part of a state. In a write, nil Data deletes the page.
type Page struct {
	Number int64
	Data   []byte
}

// Options configure a Store.
type Options struct {
	Broker *server.Broker
	Node   server.NodeID
	Now    func() time.Time
	Logger *slog.Logger
	Peers  route.Peers
	// Obsolete returns those of the keys that no queue will use again. Their state is deleted.
	Obsolete func(ctx context.Context, keys []Key) ([]Key, error)
}

// Store reaches the state of any key, and keeps the states whose log this node leads.
type Store struct{}

// New returns a Store that has loaded nothing.
func New(o Options) *Store { return &Store{} }

// Close waits for the Store's goroutines.
func (s *Store) Close() {}

// Serve executes an encoded request from another node.
func (s *Store) Serve(ctx context.Context, request []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// Open durably fences all earlier sessions of a key, and returns its pages in order. It fails with
// ErrFenced if the key has been opened in a later leader epoch.
func (s *Store) Open(ctx context.Context, key Key, leaderEpoch int32) (*Session, []Page, error) {
	return nil, nil, errors.ErrUnsupported
}

// Session is the right to write one state.
type Session struct {
	// Number is higher than that of all earlier sessions of the key.
	Number uint32
}

// Write replaces pages atomically and returns when that is durable. Calls must not overlap. It
// retries during a failover. After an error the write may still be applied, but never after a
// later write.
func (s *Session) Write(ctx context.Context, pages []Page) error { return errors.ErrUnsupported }
