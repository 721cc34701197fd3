package model

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
)

// rewound has two partitions with two replicas. Both lose records whenever one replica is elected in place of the other.
const (
	rewound           = "rewound"
	rewoundPartitions = 2
	rewoundMember     = "http.00000000-0000-4000-8000-000000000001"
)

// rewindModel is the topic rewound, and the readers that have stopped in it.
type rewindModel struct {
	*run
	rng     *rand.Rand
	logs    [rewoundPartitions][]string
	written int
	readers []*stoppedReader
}

// stoppedReader has a position that is stored somewhere.
type stoppedReader struct {
	kind, name string
	cursor     string
	seen       [rewoundPartitions][]string // the logs when it has last read them to their ends
}

// rewindPage has the fields of a page, a poll and a receive.
type rewindPage struct {
	Records []struct {
		Partition      int32
		Value, Receipt string
	}
	Missed []struct {
		Partition   int32
		Offset      int
		RewoundFrom int `json:"rewound_from"`
	}
	Cursor, Member, Ack string
	MissedAck           string `json:"missed_ack"`
	Assignment          []object
}

// verifyRewinds loses records in unclean elections. Readers stop before, between and after the lost records, and some
// return only after several elections. Each must get exactly the records that it has not seen, and the exact notice.
func (r *run) verifyRewinds() {
	if !r.uses("rewind") {
		return
	}
	m := &rewindModel{run: r, rng: r.plan.random("rewinds")}
	ids := shuffled(m.rng)
	spec := server.TopicSpec{
		Name: rewound, Assignment: slices.Repeat([][]server.NodeID{ids[:2]}, rewoundPartitions),
		Configs: map[string]string{"retention.ms": "-1", "min.insync.replicas": "1"},
	}
	r.await("topic "+rewound+" is created", func() error {
		broker := r.cluster.node(ids[2]).Broker
		if _, err := broker.Topic(rewound); err == nil {
			return nil
		}
		_, err := broker.CreateTopic(r.ctx, spec)
		return err
	})
	for range 1 + m.rng.IntN(3) {
		m.rewind(ids[0], ids[1], ids[2])
		m.rng.Shuffle(2, func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	}
	if m.rng.IntN(2) == 0 {
		r.crash(m.rng, 1, 2, 3)
		r.cluster.start(1, 2, 3)
	}
	for range 2 { // the second time, nothing is repeated
		for _, reader := range m.readers {
			m.read(reader, 1+m.rng.Int32N(3))
		}
		m.write(1, 2)
	}
	r.awaitInSync()
}

// rewind elects the replica on node stale, which was down while the one on node lost got more records.
func (m *rewindModel) rewind(lost, stale, other int32) {
	m.awaitInSync()
	m.write(other, 5)
	m.stopReaders(other)
	m.awaitISR(other, 2)
	m.crash(m.rng, stale)
	m.awaitISR(other, 1)
	kept := m.logs
	m.write(other, 10)
	m.stopReaders(other)
	m.crash(m.rng, lost)
	m.cluster.start(stale)
	m.note("  rewind %s to the replica on node %d", rewound, stale)
	m.await("the stale replica is elected", func() error {
		_, err := m.cluster.node(other).Broker.Recover(m.ctx, rewound, false)
		return cmp.Or(err, m.everyRewound(other, func(p server.PartitionInfo) bool { return p.Leader == stale }))
	})
	for p := range m.logs {
		m.logs[p] = slices.Clone(kept[p])
	}
	m.write(other, pick(m.rng, 0, 3, 30)) // the log may still end below the readers, or far above them
	m.cluster.start(lost)
	m.awaitISR(other, 2)
}

func (m *rewindModel) everyRewound(node int32, ok func(server.PartitionInfo) bool) error {
	list, err := m.cluster.node(node).Broker.PartitionStates(rewound)
	if err == nil && slices.ContainsFunc(list, func(p server.PartitionInfo) bool { return !ok(p) }) {
		err = fmt.Errorf("the partitions are %+v", list)
	}
	return err
}

func (m *rewindModel) awaitISR(node int32, size int) {
	m.await(fmt.Sprint(rewound, " has ", size, " replicas in sync"), func() error {
		return m.everyRewound(node, func(p server.PartitionInfo) bool { return p.Leader != 0 && len(p.ISR) == size })
	})
}

// call repeats a request until it succeeds.
func (m *rewindModel) call(node int32, request, body string, header ...string) (page rewindPage) {
	m.await(request+" succeeds", func() error {
		res := m.cluster.send(m.ctx, node, request, body, append(header, jsonType)...)
		if res.status == http.StatusRequestedRangeNotSatisfiable {
			m.violate("a position is beyond the log after a rewind: %v", res.err())
		}
		return res.decode(&page)
	})
	return page
}

// write appends up to most records to each partition.
func (m *rewindModel) write(node int32, most int) {
	for p := range m.logs {
		for range most - m.rng.IntN(most+1)*m.rng.IntN(2) {
			m.written++
			value := fmt.Sprint(m.written)
			m.call(node, fmt.Sprintf("POST /v1/topics/%s/records?partition=%d", rewound, p), value, "Idempotency-Key: "+value)
			m.logs[p] = append(m.logs[p], value)
		}
	}
}

// stopReaders adds a reader of each kind. Those and some of the earlier readers then read all records, and stop.
func (m *rewindModel) stopReaders(node int32) {
	for _, reader := range m.readers {
		if m.rng.IntN(3) == 0 {
			m.read(reader, node)
		}
	}
	for _, kind := range []string{"cursor", "group", "kafka", "queue"} {
		reader := &stoppedReader{kind: kind, name: fmt.Sprint(rewound, "-", kind, len(m.readers))}
		if kind == "queue" {
			m.call(node, "PUT /v1/queues/"+reader.name, toJSON(object{"topics": []string{rewound}, "from": "earliest"}))
		}
		m.readers = append(m.readers, reader)
		m.read(reader, node)
	}
}

// read continues a reader to the end of the topic, and compares what it gets with the model.
func (m *rewindModel) read(reader *stoppedReader, node int32) {
	var want, got [rewoundPartitions][]string
	wantNotices, notices, count := map[string]bool{}, map[string]bool{}, 0
	for p, log := range m.logs {
		common, seen := 0, reader.seen[p]
		for common < min(len(log), len(seen)) && log[common] == seen[common] {
			common++
		}
		if common < len(seen) && (reader.kind == "cursor" || reader.kind == "group") { // the others have no field for it
			wantNotices[fmt.Sprintf("%d: from %d to %d", p, len(seen), common)] = true
		}
		want[p], count = log[common:], count+len(log)-common
	}
	take := func(page rewindPage) (complete bool) {
		for _, r := range page.Records {
			got[r.Partition], count = append(got[r.Partition], r.Value), count-1
		}
		for _, gap := range page.Missed {
			notices[fmt.Sprintf("%d: from %d to %d", gap.Partition, gap.RewoundFrom, gap.Offset)] = true
		}
		return len(page.Records) == 0 && len(page.Missed) == 0 && count <= 0
	}
	step := map[string]func(*stoppedReader, int32) func() rewindPage{
		"cursor": m.pages, "group": m.polls, "kafka": m.kafkaOffsets, "queue": m.receives,
	}[reader.kind](reader, node)
	for tries := 0; tries < 30 && !take(step()); tries++ {
	}
	if reader.kind == "group" {
		m.cluster.send(m.ctx, node, "DELETE /v1/groups/"+reader.name+"/members/"+rewoundMember, "")
	}
	for p := range got {
		if reader.kind == "queue" { // it has no order, and repeats a job whose response was lost
			got[p], want[p] = slices.Compact(slices.Sorted(slices.Values(got[p]))), slices.Sorted(slices.Values(want[p]))
		}
		if !slices.Equal(got[p], want[p]) {
			m.violate("wrong records after a rewind: %s got %v of partition %d, want %v", reader.name, got[p], p, want[p])
		}
		reader.seen[p] = slices.Clone(m.logs[p])
	}
	if !maps.Equal(notices, wantNotices) {
		m.violate("wrong notices after a rewind: %s got %v, want %v", reader.name, notices, wantNotices)
	}
	m.wait(0)
}

func (m *rewindModel) pages(reader *stoppedReader, node int32) func() rewindPage {
	return func() rewindPage {
		query := "from=earliest"
		if reader.cursor != "" {
			query = "cursor=" + reader.cursor
		}
		page := m.call(node, "GET /v1/topics/"+rewound+"/records?limit=7&"+query, "")
		reader.cursor = page.Cursor
		return page
	}
}

func (m *rewindModel) polls(reader *stoppedReader, node int32) func() rewindPage {
	body := object{"topics": []string{rewound}, "from": "earliest", "wait_ms": 20, "member": rewoundMember}
	return func() (page rewindPage) {
		m.await(reader.name+" has its partitions", func() error {
			page = m.call(node, "POST /v1/groups/"+reader.name+"/poll", toJSON(body))
			if delete(body, "ack"); len(page.Assignment) == 0 {
				return fmt.Errorf("%s has no assignment", page.Member)
			}
			return nil
		})
		if ack := cmp.Or(page.Ack, page.MissedAck); ack != "" {
			body["ack"] = ack
		}
		return page
	}
}

// kafkaOffsets is a consumer that starts at its committed offsets, and commits without leader epochs.
func (m *rewindModel) kafkaOffsets(reader *stoppedReader, node int32) func() rewindPage {
	return func() (page rewindPage) {
		cl := m.cluster.kafka()
		defer cl.Close()
		fetch, commit := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewPtrOffsetCommitRequest()
		fetch.Group, commit.Group = reader.name, reader.name
		var next [rewoundPartitions]int64
		m.await(reader.name+" has its offsets", func() error {
			res, err := fetch.RequestWith(m.ctx, cl)
			if err != nil || res.ErrorCode != 0 {
				return fmt.Errorf("%v: %+v", err, res)
			}
			for _, t := range res.Topics {
				for _, p := range t.Partitions {
					next[p.Partition] = p.Offset
				}
			}
			return nil
		})
		topic, _ := m.cluster.node(node).Broker.Topic(rewound) // without its id, the commit fails
		commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: rewound, TopicID: topic.ID}}
		for p := range int32(rewoundPartitions) {
			part := m.call(node, fmt.Sprintf("GET /v1/topics/%s/partitions/%d/records?clamp&offset=%d", rewound, p, next[p]), "")
			page.Records = append(page.Records, part.Records...)
			commit.Topics[0].Partitions = append(commit.Topics[0].Partitions,
				kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: next[p] + int64(len(part.Records)), LeaderEpoch: -1})
		}
		m.await(reader.name+" commits", func() error {
			res, err := commit.RequestWith(m.ctx, cl)
			if err != nil || slices.ContainsFunc(res.Topics[0].Partitions, func(p kmsg.OffsetCommitResponseTopicPartition) bool { return p.ErrorCode != 0 }) {
				return fmt.Errorf("%v: %+v", err, res)
			}
			return nil
		})
		return page
	}
}

func (m *rewindModel) receives(reader *stoppedReader, node int32) func() rewindPage {
	return func() rewindPage {
		page, wait := rewindPage{}, 0
		for len(page.Records) == 0 && wait <= 100 {
			page, wait = m.call(node, "POST /v1/queues/"+reader.name+"/receive", toJSON(object{"limit": 100, "wait_ms": wait})), wait+100
		}
		var receipts []string
		for _, r := range page.Records {
			receipts = append(receipts, r.Receipt)
		}
		if receipts != nil {
			m.call(node, "POST /v1/queues/"+reader.name+"/ack", toJSON(object{"accept": receipts}))
		}
		return page
	}
}
