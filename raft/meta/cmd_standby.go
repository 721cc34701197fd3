package meta

import (
	"iter"
	"maps"
)

// RaiseEpochs begins the leader epoch Epoch in a topic's partitions that have a lower one. They keep their leaders.
// Repeat it while Result.More is set.
type RaiseEpochs struct {
	ID    ID
	Epoch int32
	// Emptied are the partitions that lose their remote range with the new epoch, so that no leader can store it again.
	Emptied []int32
}

func (*RaiseEpochs) kind() kind { return kindRaiseEpochs }

func (c *RaiseEpochs) encode(e *encoder) {
	e.id(c.ID)
	e.i32(c.Epoch)
	e.u64(uint64(len(c.Emptied)))
	for _, p := range c.Emptied {
		e.i32(p)
	}
}

func (c *RaiseEpochs) decode(d *decoder) {
	c.ID, c.Epoch = d.id(), d.i32()
	for range d.Count(1) {
		c.Emptied = append(c.Emptied, d.i32())
	}
}

func (c *RaiseEpochs) apply(s *step) (r Result) {
	t := s.topics[c.ID]
	if t == nil {
		return reject(ErrUnknownTopic, "id %x", c.ID)
	} else if c.Epoch > maxRestoredEpoch {
		return reject(ErrInvalidCommand, "epoch %d", c.Epoch)
	}
	ranges := SetEntries{Space: RemoteSpace}
	for _, p := range c.Emptied {
		if key := RemoteKey(c.ID, p); s.entries[RemoteSpace][key].Version != 0 && int(p) < len(t.Partitions) && t.Partitions[p].LeaderEpoch < c.Epoch {
			ranges.Changes = append(ranges.Changes, EntryChange{Key: key})
		}
	}
	if len(ranges.Changes) > 0 {
		ranges.apply(s)
	}
	s.sweepTopic(t, &r, func(_ *Topic, p Partition) (Partition, bool) {
		lower := p.LeaderEpoch < c.Epoch
		p.LeaderEpoch = c.Epoch
		return p, lower
	})
	return r
}

// CopyProducers is RestoreProducers that also replaces the names that exist.
type CopyProducers struct{ RestoreProducers }

func (*CopyProducers) kind() kind { return kindCopyProducers }

func (c *CopyProducers) apply(s *step) Result {
	r := c.RestoreProducers.apply(s)
	if r.Code != 0 {
		return r
	}
	for _, p := range c.Names {
		if old := s.producers[p.Name]; old != p && p.ExpiresMs > s.now {
			s.expiry.count(old, -1)
			s.producers[p.Name] = p
			s.expiry.push(p)
			s.put(producerKey(p.Name), encodeProducer(p))
		}
	}
	for range len(c.Names)/expiredPerCommand + 1 {
		s.expireProducers()
	}
	return r
}

// EachProducer yields the producer names in no order, including expired ones.
func (m *Image) EachProducer() iter.Seq[Producer] { return maps.Values(m.producers) }

// NextProducer returns the lowest producer id that has not been allocated.
func (m *Image) NextProducer() int64 { return m.nextProducer }

// Spaces yields, in no order, the spaces that have or had entries.
func (m *Image) Spaces() iter.Seq[string] { return maps.Keys(m.entries) }

// EachEntry yields the entries of a space in no order.
func (m *Image) EachEntry(space string) iter.Seq[Entry] { return maps.Values(m.entries[space]) }
