package model

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// orders has keys that writers compete for. It keeps everything, so its final log decides whether a response was true.
	orders = "orders"
	// anyPartition lets the server choose. The key's records must then stay in one partition.
	anyPartition = -1
	keyMoved     = "partition_required"
)

// keyStream is the sequence of records that a condition refers to.
type keyStream struct {
	key       string
	partition int32
}

// keyCondition is a conditional append.
type keyCondition struct {
	keyStream
	expected int64
	floor    int64  // the stream's highest acknowledged offset before the request
	current  *int64 // of a 412
	moved    bool   // the response says that the key has moved to another partition
}

// orderModel has the responses that the final log must agree with.
type orderModel struct {
	appends atomic.Int64

	mu         sync.Mutex
	conditions map[int]keyCondition // by the id of the write
	reads      []keyRead
}

// conditionClients are writers that expect an offset of the partition or of a key, and the readers of those keys.
func conditionClients(w *worker) {
	switch w.index {
	case 0:
		conditionalAppends(w)
	case 1:
		competingAppends(w)
	case 2:
		w.withTransactions(w.paced(600), func(cl *kgo.Client) error {
			return w.kafkaTransaction(cl, []effect{w.orderRecord(w.nextOrder(true)), w.orderRecord(w.nextOrder(true))})
		})
	case 3:
		followOrders(w)
	default:
		for w.next(w.paced(200)) {
			key := w.nextOrder(w.chance(0.5)).key
			_ = w.compareKeyRead(w.cluster.client, orders, key) // Faults make reads fail.
			if read, err := w.readKey(w.cluster.client, "/v1/topics/"+orders, key, ""); err == nil {
				w.orders.addRead(read)
			}
			w.damageKeyIndex()
		}
	}
}

// nextOrder mostly chooses from a window that moves. A mixed key also gets transactions, and has records in several partitions.
func (w *worker) nextOrder(mixed bool) keyStream {
	n := w.orders.appends.Load()/8 + w.rng.Int64N(2)
	if w.chance(0.3) {
		n = w.rng.Int64N(n + 1)
	}
	if mixed {
		return keyStream{fmt.Sprint("mixed-", n/2), w.rng.Int32N(initialEventPartitions)}
	}
	return keyStream{fmt.Sprint("order-", n), anyPartition}
}

func (w *worker) orderRecord(s keyStream) effect {
	e := w.recordFor(partitionID{orders, s.partition})
	e.key = s.key
	return e
}

// competingAppends lets all idle writers append to one key at the same moment. It does not wait for those that a fault holds up.
func competingAppends(w *worker) {
	const writers = 3
	turns := make(chan keyStream)
	defer close(turns)
	for i := range writers {
		writer := w.newWorker("key-append", i)
		w.workers.Go(func() {
			for s := range turns {
				expected := writer.lastAcknowledged(s)
				if writer.chance(0.1) {
					expected = noOffset
				}
				res := writer.appendIf(s, expected)
				if current := w.currentOffset(res); current != nil && writer.chance(0.5) {
					writer.appendIf(s, *current)
				}
			}
		})
	}
	for w.next(w.paced(80)) {
		w.orders.appends.Add(1)
		s := w.nextOrder(w.chance(0.3))
		for range writers {
			select {
			case turns <- s:
			default:
			}
		}
	}
}

func (r *run) lastAcknowledged(s keyStream) int64 {
	last := int64(noOffset)
	for _, wr := range r.history.ofKey(s.key) {
		for _, e := range wr.effects {
			if wr.outcome == acknowledged && (keyStream{e.key, e.partition}) == s {
				last = max(last, e.offset)
			}
		}
	}
	return last
}

// conditionalRequest sends one record or a batch.
func conditionalRequest(effects []effect, expected int64) *request {
	e, query := effects[0], fmt.Sprint("?expect_key_offset=", expected)
	switch {
	case len(effects) == 1 && e.partition == anyPartition:
		return &request{line: "POST /v1/topics/" + e.topic + "/records" + query + "&key=" + e.key, body: padded(e.value)}
	case len(effects) == 1:
		return appendRequest(e, query+"&key="+e.key)
	case e.partition != anyPartition:
		query += fmt.Sprint("&partition=", e.partition)
	}
	var records []object
	for _, e := range effects {
		records = append(records, object{"key": e.key, "value": padded(e.value)})
	}
	return &request{line: "POST /v1/topics/" + e.topic + "/batches" + query, body: toJSON(object{"records": records}), header: []string{jsonType}}
}

func (w *worker) appendIf(s keyStream, expected int64) *response {
	var effects []effect
	for range pick(w.rng, 1, 1, 2, 3) {
		effects = append(effects, w.orderRecord(s))
	}
	c, req := keyCondition{keyStream: s, expected: expected, floor: w.lastAcknowledged(s)}, conditionalRequest(effects, expected)
	var wr *write
	var res *response
	if w.chance(0.5) {
		wr = w.begin(effects...)
		res = w.attempt(wr, req)
	} else {
		req.header = append(req.header, "Idempotency-Key: "+effects[0].value)
		wr, res = w.sendIdempotent(req, effects...)
		if res.ok() && !w.plan.fewIdempotencyKeys && w.chance(0.3) {
			res = w.attempt(wr, req)
		}
	}
	c.current, c.moved = w.currentOffset(res), res.problem.Code == keyMoved
	w.orders.mu.Lock()
	defer w.orders.mu.Unlock()
	w.orders.conditions[wr.id] = c
	return res
}

// currentOffset returns nil unless the condition of a valid request has failed.
func (r *run) currentOffset(res *response) *int64 {
	var problem struct {
		Current *int64 `json:"current_offset"`
	}
	if res.status == http.StatusBadRequest && res.problem.Code != keyMoved ||
		res.status == http.StatusPreconditionFailed && (json.Unmarshal(res.body, &problem) != nil || problem.Current == nil) {
		r.violate("wrong key condition: %s gets %s", res.request, res.body)
	}
	return problem.Current
}

func (m *orderModel) addRead(read keyRead) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads = append(m.reads, read)
}

// orderStreams has each record twice: under its partition, and under anyPartition.
func orderStreams(s *state) map[keyStream][]feedRecord {
	streams := map[keyStream][]feedRecord{}
	for p := range int32(maxEventPartitions) {
		for _, r := range s.logs[partitionID{orders, p}] {
			for _, stream := range []keyStream{{r.Key, p}, {r.Key, anyPartition}} {
				streams[stream] = append(streams[stream], feedRecord{p, r.Offset, r.Value})
			}
		}
	}
	return streams
}

// checkAppends requires that each stored append directly follows the record that it expected. It also holds for a backup.
func (m *orderModel) checkAppends(check *checker) (found []violation) {
	streams := orderStreams(check.state)
	for _, w := range check.writes {
		c, conditional := m.conditions[w.id]
		if !conditional || !check.seen[w] {
			continue
		}
		records := streams[c.keyStream]
		violate := func(what string) {
			found = append(found, violation{fmt.Sprintf("%s: the write expected offset %d, and the key has %v", what, c.expected, records), []*write{w}})
		}
		previous := c.expected
		for i, e := range w.effects {
			at := slices.IndexFunc(records, func(r feedRecord) bool { return r.Value == e.value })
			if at < 0 || i > 0 && records[at].Offset != previous+1 {
				violate("partial batch")
				break
			}
			if at == 0 && previous != noOffset || at > 0 && (records[at-1].Offset != previous || records[at-1].Partition != records[at].Partition) {
				violate("wrong key condition: it has passed")
			}
			previous = records[at].Offset
		}
		if c.current != nil && !w.mayRepeat {
			violate("false response: the retry of a stored write got 412")
		}
	}
	return found
}

// checkResponses compares each 412 and each read with the final state.
func (m *orderModel) checkResponses(check *checker) (found []violation) {
	streams := orderStreams(check.state)
	for id, c := range m.conditions {
		if c.moved && !hasMoved(check.state, c.keyStream) {
			found = append(found, violation{"wrong key condition: the key has not moved", []*write{check.writes[id]}})
		}
		if c.current == nil {
			continue
		}
		w, records := check.writes[id], streams[c.keyStream]
		wasLast := *c.current == noOffset || slices.ContainsFunc(records, func(r feedRecord) bool {
			by := check.byValue[r.Value]
			return r.Offset == *c.current && by != nil && by.began.Before(w.ended) && lastValue(by, c.keyStream) == r.Value
		})
		if !wasLast || *c.current < c.floor || *c.current == c.expected {
			found = append(found, violation{fmt.Sprintf("wrong key condition: a 412 has %d instead of the expected %d, after %d was acknowledged; the key has %v",
				*c.current, c.expected, c.floor, records), []*write{w}})
		}
	}
	for _, read := range m.reads {
		for p := range int32(maxEventPartitions) {
			got, want := inPartition(read.records, p), streams[keyStream{read.key, p}]
			if len(got) > len(want) || !slices.Equal(got, want[:len(got)]) {
				found = append(found, violation{message: fmt.Sprintf("wrong key read: %s has %v, and the log %v", read.by, got, want)})
			}
		}
	}
	return found
}

// hasMoved reports whether added partitions have mapped a key from the stream's partition to another, which has records of it.
func hasMoved(s *state, stream keyStream) bool {
	wasHere := false
	for count := initialEventPartitions; count <= maxEventPartitions; count++ {
		p := partitionID{orders, partitionOf(stream.key, count)}
		_, grown := s.ranges[partitionID{orders, int32(count - 1)}]
		if p.partition == stream.partition {
			wasHere = true
		} else if wasHere && grown && slices.ContainsFunc(s.logs[p], func(r storedRecord) bool { return r.Key == stream.key }) {
			return true
		}
	}
	return false
}

func lastValue(w *write, s keyStream) (value string) {
	for _, e := range w.effects {
		if (keyStream{e.key, e.partition}) == s {
			value = e.value
		}
	}
	return value
}

// verifyTrimmedOrders deletes half of the records, which reads and conditions must then ignore. The log is incomplete afterwards.
func (r *run) verifyTrimmedOrders(s *state) {
	if !r.uses("expect-offset") {
		return
	}
	w, p := r.newWorker("trimmed", 0), partitionID{orders, 0}
	start, streams := s.ranges[p].End/2, orderStreams(s)
	r.await(p.String()+" is trimmed", func() error {
		return r.cluster.send(r.ctx, 1, fmt.Sprintf("DELETE %s/records?before=%d", p.path(), start), "").err()
	})
	for range min(len(s.logs[p]), r.comparedKeys()) {
		stream := keyStream{pick(w.rng, s.logs[p]...).Key, p.partition}
		want := streams[stream][len(streams[stream])-1].Offset
		if want < start {
			want = noOffset
		}
		r.await(stream.key+" is read after a trim", func() error {
			req := conditionalRequest([]effect{w.orderRecord(stream)}, 1<<40)
			res := r.cluster.send(r.ctx, w.anyNode(), req.line, req.body)
			switch current := r.currentOffset(res); {
			case res.problem.Code == keyMoved && hasMoved(s, stream):
			case current == nil:
				return fmt.Errorf("%s: %v, want 412", res.request, res)
			case *current != want && *current < s.ranges[p].End: // A write with an unknown outcome may arrive late.
				r.violate("wrong key condition: a 412 has %d after a trim to %d; %s had %v", *current, start, stream.key, streams[stream])
			}
			return w.compareKeyReadIn(r.cluster.client, p, stream.key)
		})
	}
}
