package meta

import "math"

// RestoreTopic re-creates a topic of another cluster, with the same id. Its partitions have no leader, and
// their ISR is only the first live replica, into which the caller restores the records. They stay offline
// until an unclean ElectLeaders. Partition p starts at leader epoch Epochs[p], which must be higher than the
// epoch of every restored batch.
type RestoreTopic struct {
	Topic     CreateTopic
	Epochs    []int32 // one per partition
	CreatedMs int64
	Born      int32
}

func (*RestoreTopic) kind() kind { return kindRestoreTopic }

func (c *RestoreTopic) encode(e *encoder) {
	c.Topic.encode(e)
	e.u64(uint64(len(c.Epochs)))
	for _, v := range c.Epochs {
		e.i32(v)
	}
	e.i64(c.CreatedMs)
	e.i32(c.Born)
}

func (c *RestoreTopic) decode(d *decoder) {
	c.Topic.decode(d)
	for range d.Count(1) {
		c.Epochs = append(c.Epochs, d.i32())
	}
	c.CreatedMs, c.Born = d.Varint(), d.i32()
}

// maxRestoredEpoch limits a restored leader epoch, so that later elections cannot overflow it.
const maxRestoredEpoch = math.MaxInt32 / 2

func (c *RestoreTopic) apply(s *step) Result {
	if len(c.Epochs) != len(c.Topic.Assignments) {
		return reject(ErrInvalidCommand, "%d epochs for %d partitions", len(c.Epochs), len(c.Topic.Assignments))
	}
	for p, v := range c.Epochs {
		if v < 0 || v > maxRestoredEpoch {
			return reject(ErrInvalidCommand, "epoch %d of partition %d", v, p)
		}
	}
	if r := c.Topic.apply(s); r.Code != 0 {
		return r
	}
	t := s.topics[c.Topic.ID]
	t.CreatedMs = c.CreatedMs
	if c.Born > 0 && c.Born <= int32(len(t.Partitions)) {
		t.Born = c.Born
	}
	s.saveTopic(t)
	for i, epoch := range c.Epochs {
		p := &t.Partitions[i]
		s.tally(p, -1)
		p.ISR, p.Eligible, p.Leader, p.LeaderEpoch, p.Lost = p.ISR[:1:1], nil, 0, epoch, true
		s.tally(p, 1)
		s.savePartition(t, int32(i))
	}
	return Result{}
}

// RestoreProducers imports the producers of another cluster. Producer ids below Next are never issued
// afterward. Names keep their ids and expiry times, but a name that already exists here is not changed.
type RestoreProducers struct {
	Next  int64
	Names []Producer
}

func (*RestoreProducers) kind() kind { return kindRestoreProducers }

func (c *RestoreProducers) encode(e *encoder) {
	e.i64(c.Next)
	e.u64(uint64(len(c.Names)))
	for _, p := range c.Names {
		e.str(p.Name)
		e.i64(p.ID)
		e.i64(p.ExpiresMs)
	}
}

func (c *RestoreProducers) decode(d *decoder) {
	c.Next = d.Varint()
	for range d.Count(1) {
		c.Names = append(c.Names, Producer{Name: d.str(), ID: d.Varint(), ExpiresMs: d.Varint()})
	}
}

// maxProducerID limits a restored producer id. It is far above the ids that any cluster issues.
const maxProducerID = math.MaxInt64 / 2

func (c *RestoreProducers) apply(s *step) Result {
	if c.Next < 0 || c.Next > maxProducerID {
		return reject(ErrInvalidCommand, "next producer id %d", c.Next)
	}
	for _, p := range c.Names {
		if p.Name == "" || len(p.Name) > MaxProducerName || p.ID < 0 || p.ID >= c.Next {
			return reject(ErrInvalidCommand, "producer %q with id %d, below %d", p.Name, p.ID, c.Next)
		}
	}
	s.nextProducer = max(s.nextProducer, c.Next)
	s.put([]byte{keyCounter}, encodeCounter(s.nextProducer))
	for _, p := range c.Names {
		if _, ok := s.producers[p.Name]; ok || p.ExpiresMs <= s.now {
			continue
		}
		s.producers[p.Name] = p
		s.expiry.push(p)
		s.put(producerKey(p.Name), encodeProducer(p))
	}
	s.emit(ProducersRestored{Next: c.Next})
	return Result{}
}
