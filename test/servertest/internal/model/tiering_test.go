package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// outageEffect is how long reads may still fail after an outage: the longest backoff of a download, and
// the time for which a node repeats its failure.
const outageEffect = 6 * time.Second

// tieringConfigs tiers events, and most other topics that are not compacted. The checks of resized search the disks.
func (r *run) tieringConfigs(topic string) map[string]string {
	rng := r.plan.random("tier " + topic)
	if !r.uses("tiering") || topic != events && (!slices.Contains([]string{expiring, feed, jobs, deadJobs, orders, chats, answers}, topic) || rng.IntN(4) == 0) {
		return nil
	}
	// The size limit also works on a node that was down during a clock jump, and so distrusts its clock.
	return map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "200", "local.retention.ms": pick(rng, "0", "200", "-2")}
}

// tieredRead is what a response has said about a partition of events.
type tieredRead struct {
	partitionID
	by      string
	from    int64
	records []storedRecord // all committed ones from that offset to the last of them
	trimmed int64          // no record below it is readable any longer
}

// tieringModel has the responses that the final state must agree with.
type tieringModel struct {
	eventsID [16]byte // set before the operations start

	mu    sync.Mutex
	reads []tieredRead
}

func (m *tieringModel) add(read tieredRead) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads = append(m.reads, read)
}

func (m *tieringModel) check(s *state) (found []violation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, read := range m.reads {
		start := s.ranges[read.partitionID].Start
		if start < read.trimmed {
			found = append(found, violation{message: fmt.Sprintf("trimmed, but readable: %v starts at %d after %s", read.partitionID, start, read.by)})
		}
		if len(read.records) == 0 {
			continue
		}
		outside := func(r storedRecord) bool {
			return r.Offset < max(read.from, start) || r.Offset > read.records[len(read.records)-1].Offset
		}
		got, want := slices.DeleteFunc(slices.Clone(read.records), outside), slices.DeleteFunc(slices.Clone(s.logs[read.partitionID]), outside)
		if !slices.Equal(got, want) {
			found = append(found, violation{message: fmt.Sprintf("wrong read: only %s has %v, and only the log %v", read.by, without(got, want), without(want, got))})
		}
	}
	return found
}

// checkStoreError gets the error responses of all operations.
func (r *run) checkStoreError(res *response, sent time.Time) {
	switch {
	case res.problem.Code == "corrupt_log" && !strings.Contains(res.request, flipped): // verifyFlips checks its own topic
		r.violate("lost in the object store: %v", res.err())
	case res.problem.Code == "object_store_unavailable" && !strings.Contains(res.request, "/v1/storage") && !strings.HasSuffix(res.request, "/restore"):
		r.requireOutage(res.err(), sent)
	}
}

func (r *run) requireOutage(err error, sent time.Time) {
	if !r.bucket.downSince(sent.Add(-outageEffect)) {
		r.violate("failed without an outage: %v", err)
	}
}

// tieringClients are two producers, the store's outages, and a reader of old records for each protocol.
func tieringClients(w *worker) {
	switch w.index {
	case 0:
		plainAppends(w)
	case 1:
		produceFeed(w)
	case 2:
		// Half of the seeds have none, so that every read must succeed. A denial would fail a topic's restore.
		for outages := w.chance(0.5); outages && w.next(3000); {
			if w.chance(0.5) && !w.uses("topic-restore") {
				w.outage(&w.bucket.denials)
			} else {
				w.outage(&w.bucket.outages)
			}
		}
	default:
		cl := w.cluster.kafka(kgo.RequestRetries(0))
		defer cl.Close()
		read := []oldReader{w.readOverHTTP, w.readOverKafka(cl)}[w.index%2]
		for w.next(120) {
			_ = w.readRemote(w.active, partitionID{events, w.rng.Int32N(w.eventPartitions.Load())}, read) // faults make reads fail
		}
	}
}

type oldReader func(ctx context.Context, leader int32, p partitionID, from int64) (tieredRead, error)

// readRemote reads from an offset that is no longer on the leader's disk. It returns an error unless it gets such a record.
func (w *worker) readRemote(ctx context.Context, p partitionID, read oldReader) error {
	var s struct {
		Leader     int32
		Start      int64 `json:"log_start_offset"`
		LocalStart int64 `json:"local_start_offset"`
	}
	if err := w.cluster.send(ctx, w.anyNode(), "GET "+p.path(), "").decode(&s); err != nil || s.Leader <= 0 || s.LocalStart <= s.Start {
		return errors.Join(fmt.Errorf("%v has no remote records: %+v", p, s), err)
	}
	got, err := read(ctx, s.Leader, p, s.Start+w.rng.Int64N(s.LocalStart-s.Start))
	if w.tiering.add(got); err == nil && (len(got.records) == 0 || got.records[0].Offset >= s.LocalStart) {
		err = fmt.Errorf("%s has no committed record below offset %d", got.by, s.LocalStart)
	}
	return err
}

func (w *worker) readOverHTTP(ctx context.Context, leader int32, p partitionID, from int64) (tieredRead, error) {
	var page struct{ Records []storedRecord }
	res := w.cluster.send(ctx, leader, fmt.Sprintf("GET %s/records?offset=%d&limit=%d", p.path(), from, 1+w.rng.IntN(40)), "")
	err := res.decode(&page)
	for i, record := range page.Records {
		page.Records[i].Value = strings.Clone(unpadded(record.Value))
	}
	return tieredRead{partitionID: p, by: res.request, from: from, records: page.Records}, err
}

// readOverKafka lets the client drop aborted transactions, and then looks up the time of a record.
func (w *worker) readOverKafka(cl *kgo.Client) oldReader {
	return func(ctx context.Context, leader int32, p partitionID, from int64) (tieredRead, error) {
		read, sent := tieredRead{partitionID: p, by: fmt.Sprintf("a fetch of %v@%d at node %d", p, from, leader), from: from}, time.Now()
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = p.partition, from, pick[int32](w.rng, 1, 8<<10, 64<<10)
		req := kmsg.NewPtrFetchRequest()
		req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = 1, 1, 500
		req.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, TopicID: w.tiering.eventsID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		res, err := req.RequestWith(ctx, cl.Broker(int(leader)))
		if err != nil || len(res.Topics) == 0 {
			return read, err
		}
		fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted()},
			&res.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		for _, r := range fetched.Records {
			read.records = append(read.records, storedRecord{Offset: r.Offset, Value: strings.Clone(unpadded(string(r.Value)))})
		}
		if err = fetched.Err; err == nil && len(fetched.Records) > 0 {
			err = w.findTime(ctx, cl.Broker(int(leader)), p, pick(w.rng, fetched.Records...))
		}
		if errors.Is(err, kerr.KafkaStorageError) {
			w.requireOutage(fmt.Errorf("%s: %w", read.by, err), sent)
		}
		return read, err
	}
}

// findTime must find a record that the node has just returned, or an earlier one that is not older.
func (w *worker) findTime(ctx context.Context, node *kgo.Broker, p partitionID, r *kgo.Record) error {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp = p.partition, r.Timestamp.UnixMilli()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	res, err := req.RequestWith(ctx, node)
	if err != nil {
		return err
	}
	got := res.Topics[0].Partitions[0]
	if got.ErrorCode == 0 && w.history.trimmedTo(p) <= r.Offset && (got.Offset > r.Offset || got.Timestamp < partition.Timestamp) {
		w.violate("wrong read: the time %d of %v@%d leads to offset %d with the time %d", partition.Timestamp, p, r.Offset, got.Offset, got.Timestamp)
	}
	return kerr.ErrorForCode(got.ErrorCode)
}

// verifyTiering requires that records leave the disks after the faults, and that both protocols then read them
// from the store. So the checks that follow it also cover remote records.
func (r *run) verifyTiering() {
	if !r.uses("tiering") {
		return
	}
	w, cl := r.newWorker("remote", 0), r.cluster.kafka()
	defer cl.Close()
	for i := range int32(initialEventPartitions) {
		p := partitionID{events, i}
		for _, read := range []oldReader{w.readOverHTTP, w.readOverKafka(cl)} {
			r.await(p.String()+" is read from the object store", func() error {
				err := w.readRemote(r.ctx, p, read)
				if err != nil { // the last segment stays on the disk, and the leader may not be the sole compactor
					w.appendTo(p)
					r.compact(1, 2, 3)
				}
				return err
			})
		}
	}
	if r.uses("trim") { // the earlier trims may have preceded the uploads
		r.await("remote records are trimmed", func() error { return w.trim(r.ctx, partitionID{events, 0}, 0.5) })
	}
	r.note("tiered storage has served %d reads of old records", r.tiering.served())
}

func (m *tieringModel) served() (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, read := range m.reads {
		n += min(len(read.records), 1)
	}
	return n
}
