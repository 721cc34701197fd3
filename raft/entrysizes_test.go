package raft

import (
	"math"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
)

// A follower that misses the entries catches up from a snapshot.
func TestLogIsCompactedBySize(t *testing.T) {
	const limit, entry = 30_000, 1000
	s := newSimulation(t, 1, 1, 2, 3)
	s.register()
	for _, c := range s.cores {
		c.cfg.CompactEvery, c.cfg.CompactKeep, c.cfg.CompactBytes = 10_000, 5_000, limit
	}
	leader := s.leader()
	s.isolated = leader.cfg.ID%3 + 1
	for i := range 200 {
		req := meta.Request{ID: meta.ID{byte(i), 2}, Seq: leader.Image().Seq()}
		if err := leader.Propose(meta.Encode(req, &meta.SetEntry{Space: "s", Key: "k", Value: make([]byte, entry)})); err != nil {
			t.Fatal(err)
		}
		s.step()
		for id, c := range s.cores {
			entries, _ := c.mem.Entries(c.mem.FirstIndex(), c.mem.LastIndex()+1, math.MaxUint64)
			size, most := 0, limit+2*entry
			for _, e := range entries {
				size += len(e.GetData())
			}
			if c == leader && i < 150 { // it keeps entries for the follower until it notices that it is gone
				most *= 4
			}
			if id != s.isolated && (size > most || i > 20 && size < limit/3-2*entry) {
				t.Fatalf("after %d entries, the log of %d has %d bytes", i+1, id, size)
			}
		}
	}
	s.isolated = 0
	s.settle()
}
