package server

import "github.com/chroniklog/chronik/server/replica"

// StalledWrites ends the writes that wait for other replicas while the node shuts down. It is not
// safe for concurrent use.
type StalledWrites struct {
	b    *Broker
	ends map[*replica.Replica]int64 // at the previous call of End
}

// StalledWrites returns one that has seen no write yet.
func (b *Broker) StalledWrites() *StalledWrites { return &StalledWrites{b: b} }

// End fails, with ErrOutcomeUnknown, the writes that had begun at the previous call and are
// still not committed. Writes that wait for this node's own disk continue.
func (s *StalledWrites) End() {
	ends := map[*replica.Replica]int64{}
	for _, e := range s.b.cache.all() {
		for _, p := range e.partitions {
			if rep := p.replica.Load(); rep != nil {
				ends[rep] = rep.FailUncommitted(s.ends[rep])
			}
		}
	}
	s.ends = ends
}
