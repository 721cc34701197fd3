package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/test/wait"
)

// registeredEpoch returns this node's broker epoch in the metadata.
func registeredEpoch(b *Broker) (epoch uint64) {
	b.meta.View(func(img *meta.Image) {
		n, _ := img.Broker(b.o.Node)
		epoch = n.Epoch
	})
	return epoch
}

// The registration of a node's previous process is applied after that of the current one,
// which then registers again.
func TestLateRegistrationOfTheLastProcess(t *testing.T) {
	b := newBroker(t, nil)
	topic := mustCreate(t, b, TopicSpec{Name: "t"})
	was := b.Epoch()
	command(t, b, &meta.RegisterBroker{ID: 1, Incarnation: meta.ID{99}, Directory: b.o.Directory})
	wait.Until(t, "the process registers again", func() bool { return b.Epoch() != was && registeredEpoch(b) == b.Epoch() })
	mustCreate(t, b, TopicSpec{Name: "barrier"}) // returns once the broker has followed all earlier metadata
	if _, err := appendOne(t, b, topic.Name, 0, plain("x")); err != nil {
		t.Fatal(err)
	}
}

// lossyMeta loses the responses to the first registrations, and applies every second one.
type lossyMeta struct {
	*soleMeta
	lost int
}

func (m *lossyMeta) Propose(ctx context.Context, c meta.Command) (meta.Result, error) {
	if _, ok := c.(*meta.RegisterBroker); !ok || m.lost == 0 {
		return m.soleMeta.Propose(ctx, c)
	}
	m.lost--
	if m.lost%2 == 0 {
		if _, err := m.soleMeta.Propose(ctx, c); err != nil {
			return meta.Result{}, err
		}
	}
	return meta.Result{}, fmt.Errorf("propose: %w", raft.ErrOutcomeUnknown)
}

// A starting node retries if the controller dies while its registration is in flight.
func TestStartOutlivesAnUnknownRegistration(t *testing.T) {
	b := startBroker(t, nil, nil, func(sole *soleMeta) Metadata { return &lossyMeta{soleMeta: sole, lost: 2} })
	if registeredEpoch(b) != b.Epoch() {
		t.Errorf("registered at %d, beats with %d", registeredEpoch(b), b.Epoch())
	}
}
