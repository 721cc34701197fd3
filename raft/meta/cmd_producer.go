package meta

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"
)

// MaxProducerBlock limits the number of producer ids in one allocation.
const MaxProducerBlock = 100_000

// MaxProducerName limits a producer name, in bytes.
const MaxProducerName = 256

// expiredPerCommand limits the expired names that one command deletes. A command adds at most one name, so
// expired names cannot accumulate.
const expiredPerCommand = 8

// AllocateProducerIDs reserves Count consecutive, unused producer ids. Result.Value is the first.
type AllocateProducerIDs struct{ Count int32 }

func (*AllocateProducerIDs) kind() kind          { return kindAllocateProducerIDs }
func (c *AllocateProducerIDs) encode(e *encoder) { e.i32(c.Count) }
func (c *AllocateProducerIDs) decode(d *decoder) { c.Count = d.i32() }

func (c *AllocateProducerIDs) apply(s *step) Result {
	if c.Count < 1 || c.Count > MaxProducerBlock {
		return reject(ErrInvalidCommand, "%d producer ids; 1 to %d are possible", c.Count, MaxProducerBlock)
	}
	first := s.nextProducer
	s.nextProducer += int64(c.Count)
	s.put([]byte{keyCounter}, encodeCounter(s.nextProducer))
	return Result{Value: first}
}

// MapProducer looks up or allocates the producer id of a name, and returns it in Result.Value. The mapping is
// kept for at least TTLMs after the request's time.
type MapProducer struct {
	Name  string
	TTLMs int64
}

func (*MapProducer) kind() kind          { return kindMapProducer }
func (c *MapProducer) encode(e *encoder) { e.str(c.Name); e.i64(c.TTLMs) }
func (c *MapProducer) decode(d *decoder) { c.Name, c.TTLMs = d.str(), d.Varint() }

func (c *MapProducer) apply(s *step) Result {
	if c.Name == "" || len(c.Name) > MaxProducerName || c.TTLMs < 1 {
		return reject(ErrInvalidCommand, "a producer needs a name of 1 to %d bytes and a time to live", MaxProducerName)
	}
	s.expireProducers()
	p, ok := s.producers[c.Name]
	if ok {
		s.expiry.count(p, -1)
	}
	if !ok || p.ExpiresMs <= s.now {
		p = Producer{Name: c.Name, ID: s.nextProducer}
		s.nextProducer++
		s.put([]byte{keyCounter}, encodeCounter(s.nextProducer))
	}
	p.ExpiresMs = max(p.ExpiresMs, s.now+c.TTLMs)
	s.producers[c.Name] = p
	s.expiry.push(p)
	s.put(producerKey(p.Name), encodeProducer(p))
	return Result{Value: p.ID}
}

func (s *step) expireProducers() {
	for n := 0; n < expiredPerCommand && s.expiry.Len() > 0 && s.expiry.items[0].ExpiresMs <= s.now; {
		p := heap.Pop(&s.expiry).(Producer)
		if s.producers[p.Name] != p {
			continue // stale heap item: the mapping was renewed and has a later item
		}
		delete(s.producers, p.Name)
		s.expiry.count(p, -1)
		s.del(producerKey(p.Name))
		n++
	}
}

// ProducerBytes estimates the memory of the producer names that have not expired at nowMs.
// A name counts until the end of the hour in which it expires.
func (m *Image) ProducerBytes(nowMs int64) (total int64) {
	for hour, bytes := range m.expiry.bytes {
		if hour >= nowMs/hourMs {
			total += bytes
		}
	}
	return total
}

const (
	hourMs = 3_600_000
	// producerBytes is the memory of one mapping, without its name.
	producerBytes = 160
)

// expiryHeap orders producers by expiry, then name. It may hold outdated
// versions of a producer; those are skipped and don't count, so images with
// different heaps but equal producers behave the same.
type expiryHeap struct {
	items []Producer
	bytes map[int64]int64 // of the current versions, by the hour in which they expire
}

func (h *expiryHeap) push(p Producer) {
	heap.Push(h, p)
	h.count(p, 1)
}

func (h *expiryHeap) count(p Producer, sign int64) {
	if h.bytes == nil {
		h.bytes = map[int64]int64{}
	}
	hour := p.ExpiresMs / hourMs
	h.bytes[hour] += sign * int64(producerBytes+len(p.Name))
	if h.bytes[hour] == 0 {
		delete(h.bytes, hour)
	}
}

func (h *expiryHeap) Len() int      { return len(h.items) }
func (h *expiryHeap) Swap(i, j int) { h.items[i], h.items[j] = h.items[j], h.items[i] }
func (h *expiryHeap) Less(i, j int) bool {
	a, b := &h.items[i], &h.items[j]
	return cmp.Or(cmp.Compare(a.ExpiresMs, b.ExpiresMs), strings.Compare(a.Name, b.Name)) < 0
}

// Push implements heap.Interface.
func (h *expiryHeap) Push(x any) { h.items = append(h.items, x.(Producer)) }

// Pop implements heap.Interface.
func (h *expiryHeap) Pop() any {
	last := len(h.items) - 1
	p := h.items[last]
	h.items = slices.Delete(h.items, last, last+1)
	return p
}
