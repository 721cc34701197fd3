package model

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// streamTimeout is the time in which a stream delivers an acknowledged record, or ends.
	streamTimeout = 10 * time.Second
	// streamTick measures that time. Ticks are dropped while the machine is overloaded.
	streamTick = 100 * time.Millisecond
)

// feedRecord is a record of feed, as a stream or a poll delivers it.
type feedRecord struct {
	Partition int32
	Offset    int64
	Value     string
}

// feedOffsets has an offset for each partition of feed.
type feedOffsets [feedPartitions]int64

func (o feedOffsets) reached(other feedOffsets) bool {
	for p := range o {
		if o[p] < other[p] {
			return false
		}
	}
	return true
}

// readers is the model of the clients that read feed during the faults.
type readers struct {
	mu        sync.Mutex
	delivered map[feedRecord]string // to whom
	// lagging has a channel for each stream that lacks an acknowledged record. It is closed
	// when the stream has delivered that record, or has ended.
	lagging map[chan struct{}]bool
}

func newReaders() *readers {
	return &readers{delivered: map[feedRecord]string{}, lagging: map[chan struct{}]bool{}}
}

func (m *readers) deliver(reader string, record feedRecord) {
	m.mu.Lock()
	defer m.mu.Unlock()
	record.Value = unpadded(record.Value)
	m.delivered[record] = reader
}

// check requires that every delivered record is still in the log, at its offset.
func (m *readers) check(s *state) (found []violation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for record, reader := range m.delivered {
		p := partitionID{feed, record.Partition}
		if !slices.Contains(s.logs[p], storedRecord{Offset: record.Offset, Value: record.Value}) {
			found = append(found, violation{message: fmt.Sprintf("lost: %v@%d %s was delivered to %s", p, record.Offset, record.Value, reader)})
		}
	}
	return found
}

// lag notes a stream that lags, until over is called.
func (m *readers) lag() (over func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	done := make(chan struct{})
	m.lagging[done] = true
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.lagging, done)
		close(done)
	})
}

// awaitStreams waits for the streams that lag now. If one hangs, its violation ends ctx.
func (m *readers) awaitStreams(ctx context.Context) {
	m.mu.Lock()
	lagging := slices.Collect(maps.Keys(m.lagging))
	m.mu.Unlock()
	for _, done := range lagging {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// streamClients are a producer, and a reader for each pair of a node and a partition.
func streamClients(w *worker) {
	if w.index == 0 {
		produceFeed(w)
		return
	}
	node, p := int32(w.index%3+1), int32((w.index-1)/3)
	var signed string // kept for the whole run
	for w.next(400) {
		if signed == "" && w.index%2 == 0 {
			signed = w.sign("read", partitionID{feed, p})
		}
		path, partitions := partitionID{feed, p}.path()+"/records?", []int32{p}
		if w.chance(0.15) {
			path, partitions = "/v1/topics/"+feed+"/records?", []int32{0, 1, 2}
		} else if signed != "" {
			path = signed + "&"
		}
		w.follow(node, path+"tail=3&follow&format="+pick(w.rng, "ndjson", "messages"), partitions)
	}
}

func produceFeed(w *worker) {
	for w.next(40) {
		e := w.recordFor(partitionID{feed, w.rng.Int32N(feedPartitions)})
		w.attemptBriefly(w.begin(e), appendRequest(e, ""))
	}
}

// follow reads a stream until it ends. The stream must skip no offset, and keep up with the
// acknowledged writes whatever its node can reach. Time does not count while a node is paused.
func (w *worker) follow(node int32, path string, partitions []int32) {
	ctx, cancel := context.WithCancel(w.active)
	defer cancel()
	records := w.openStream(ctx, node, path)
	if records == nil {
		return
	}
	ticker := time.NewTicker(streamTick)
	defer ticker.Stop()
	var (
		next, owed feedOffsets
		waited     time.Duration
		caughtUp   = func() {}
	)
	defer func() { caughtUp() }()
	for {
		select {
		case record, open := <-records:
			if !open {
				return
			}
			if want := next[record.Partition]; want > 0 && record.Offset != want {
				w.violate("out of order: %s at node %d delivers %s/%d@%d instead of offset %d", path, node, feed, record.Partition, record.Offset, want)
			}
			next[record.Partition] = record.Offset + 1
			w.readers.deliver(fmt.Sprintf("a stream at node %d", node), record)
			continue
		case <-ticker.C:
		}
		if next.reached(owed) {
			caughtUp()
			for _, p := range partitions {
				owed[p] = w.history.end(partitionID{feed, p})
			}
			if waited = 0; !next.reached(owed) {
				caughtUp = w.readers.lag()
			}
		} else if w.paused.Load() == 0 {
			waited += streamTick
		}
		if waited > streamTimeout {
			w.violate("stalled stream: %s at node %d is open and at offsets %v, %v after %v were acknowledged", path, node, next, streamTimeout, owed)
			return
		}
	}
}

// openStream returns nil unless the node starts the stream. The channel is closed when the
// stream or ctx ends.
func (w *worker) openStream(ctx context.Context, node int32, path string) <-chan feedRecord {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+w.cluster.httpAddrs[node-1]+path, nil)
	if err != nil {
		panic(err)
	}
	resp, err := w.cluster.transport.RoundTrip(req)
	if err != nil {
		return nil
	}
	if resp.StatusCode != http.StatusOK {
		w.checkSigned(node, path, resp.StatusCode)
		_ = resp.Body.Close()
		return nil
	}
	records := make(chan feedRecord)
	w.workers.Go(func() {
		defer close(records)
		defer resp.Body.Close()
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			var record feedRecord
			if json.Unmarshal(bytes.TrimPrefix(lines.Bytes(), []byte("data: ")), &record) != nil || record.Value == "" {
				continue // the stream's state, or the framing of an event
			}
			select {
			case records <- record:
			case <-ctx.Done():
				return
			}
		}
	})
	return records
}
