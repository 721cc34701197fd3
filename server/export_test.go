package server

import (
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
)

type statusCounter struct {
	*soleMeta
	calls *atomic.Int64
}

func (m statusCounter) Status() raft.Status {
	m.calls.Add(1)
	return m.soleMeta.Status()
}

// NewCountingBroker returns a broker that counts its checks of the controller, for the tests of packages that import this one.
func NewCountingBroker(t testing.TB, checks *atomic.Int64) *Broker {
	b := startBroker(t, nil, nil, func(m *soleMeta) Metadata { return statusCounter{m, checks} })
	if err := b.meta.ProposeAndAwait(t.Context(), "set up", meta.AgreeOn(meta.CommandVersion())); err != nil {
		t.Fatal(err)
	}
	return b
}
