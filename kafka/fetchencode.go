package kafka

import (
	"cmp"
	"context"
	"encoding/binary"

	"github.com/chroniklog/chronik/server/partition"
)

// encode writes the response without kmsg, to avoid copying the record batches and allocating
// for each partition. Tests compare the output with kmsg's for every version.
func (f *fetch) encode(ctx context.Context, out *output, code int16) {
	w := writer{b: out.buf, compact: f.version >= fetchFlexible}
	w.int32(f.throttled)
	if f.version >= fetchSessions {
		w.int16(code)
		w.int32(f.context.id)
	}
	var h leaderHints
	included := f.responseParts(code)
	w.count(countTopics(included, f.context.parts))
	for from := 0; from < len(included); {
		to := from + 1
		first := f.context.parts[included[from]]
		for to < len(included) && sameTopic(first, f.context.parts[included[to]]) {
			to++
		}
		if f.version >= fetchTopicIDs {
			w.b = append(w.b, first.id[:]...)
		} else {
			w.string(first.name)
		}
		w.count(to - from)
		for _, i := range included[from:to] {
			f.encodePart(&w, out, f.context.parts[i], &f.results[i])
			h.add(f.results[i].leader)
		}
		w.noTags()
		from = to
	}
	f.encodeEndpoints(&w, h.endpoints(ctx, f.k.broker))
	out.buf = w.b
}

// responseParts returns the indexes of the partitions to include in the response. It also
// records in the fetch session which offsets the client has been sent.
func (f *fetch) responseParts(code int16) []int {
	if code != codeNone {
		return nil
	}
	list := make([]int, 0, len(f.results))
	for i := range f.results {
		if p, r := f.context.parts[i], &f.results[i]; f.context.include(p, r) {
			list = append(list, i)
		}
	}
	return list
}

func sameTopic(a, b *fetchPart) bool { return a.name == b.name && a.id == b.id }

// countTopics returns the number of topic entries in the response: consecutive partitions of a topic share one.
func countTopics(included []int, parts []*fetchPart) (n int) {
	for j, i := range included {
		if j == 0 || !sameTopic(parts[included[j-1]], parts[i]) {
			n++
		}
	}
	return n
}

func (f *fetch) encodePart(w *writer, out *output, p *fetchPart, r *fetchResult) {
	offsets := r.offsets
	if r.code != codeNone {
		offsets = partition.Offsets{HighWatermark: -1, LastStable: -1, LogStart: -1}
	}
	w.int32(p.index)
	w.int16(r.code)
	w.int64(offsets.HighWatermark)
	w.int64(offsets.LastStable)
	if f.version >= 5 {
		w.int64(offsets.LogStart)
	}
	if f.isolation == partition.ReadCommitted {
		w.count(len(r.aborted))
		for _, a := range r.aborted {
			w.int64(a.ProducerID)
			w.int64(a.FirstOffset)
			w.noTags()
		}
	} else {
		w.count(-1)
	}
	if f.version >= 11 {
		w.int32(cmp.Or(r.preferred, -1))
	}
	w.count(r.size()) // a byte string's length is encoded like an array's
	out.buf = w.b
	out.addRecords(r.batches)
	out.addStream(r.stream)
	if !w.compact {
		return
	}
	tags := 0
	if r.diverging != nil {
		tags++
	}
	if r.leader.id >= 0 {
		tags++
	}
	w.uvarint(tags)
	if r.diverging != nil {
		w.b = append(w.b, 0, 4+8+1)
		w.int32(r.diverging.Epoch)
		w.int64(r.diverging.End)
		w.noTags()
	}
	if r.leader.id >= 0 {
		w.b = append(w.b, 1, 4+4+1)
		w.int32(r.leader.id)
		w.int32(r.leader.epoch)
		w.noTags()
	}
}

// encodeEndpoints writes the response's tagged fields: the addresses of the leaders that it names (KIP-951).
func (f *fetch) encodeEndpoints(w *writer, list []endpoint) {
	if !w.compact {
		return
	}
	if len(list) == 0 || f.version < fetchEndpoints {
		w.noTags()
		return
	}
	body := writer{compact: true}
	body.count(len(list))
	for _, e := range list {
		body.int32(e.id)
		body.string(e.host)
		body.int32(e.port)
		if e.rack == nil {
			body.count(-1)
		} else {
			body.string(*e.rack)
		}
		body.noTags()
	}
	w.b = append(w.b, 1, 0)
	w.uvarint(len(body.b))
	w.b = append(w.b, body.b...)
}

// writer encodes the primitive types of the Kafka protocol.
type writer struct {
	b       []byte
	compact bool // the version is flexible (KIP-482)
}

func (w *writer) int16(v int16) { w.b = binary.BigEndian.AppendUint16(w.b, uint16(v)) }
func (w *writer) int32(v int32) { w.b = binary.BigEndian.AppendUint32(w.b, uint32(v)) }
func (w *writer) int64(v int64) { w.b = binary.BigEndian.AppendUint64(w.b, uint64(v)) }
func (w *writer) uvarint(v int) { w.b = binary.AppendUvarint(w.b, uint64(v)) }

// count writes the length of an array or a byte string. -1 means null.
func (w *writer) count(n int) {
	if w.compact {
		w.uvarint(n + 1)
		return
	}
	w.int32(int32(n))
}

func (w *writer) string(s string) {
	if w.compact {
		w.uvarint(len(s) + 1)
	} else {
		w.int16(int16(len(s)))
	}
	w.b = append(w.b, s...)
}

// noTags writes the empty list of tagged fields that ends a struct in flexible versions.
func (w *writer) noTags() {
	if w.compact {
		w.b = append(w.b, 0)
	}
}
