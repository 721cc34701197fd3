package kafka_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// The acknowledge types of ShareFetch and ShareAcknowledge (KIP-932).
const (
	gap int8 = iota
	accept
	release
	reject
	renew
)

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func acked(first, last int64, types ...int8) ackBatch {
	return ackBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

// watchCounter is a QueueLeader that counts active Watch calls, so that a test can tell when a
// ShareFetch is waiting for records.
type watchCounter struct {
	kafka.QueueLeader
	watches atomic.Int32
}

func (w *watchCounter) Watch(ctx context.Context, p queue.Partition, changed func()) (func(), error) {
	cancel, err := w.QueueLeader.Watch(ctx, p, changed)
	if err != nil {
		return nil, err
	}
	w.watches.Add(1)
	return func() { cancel(); w.watches.Add(-1) }, nil
}

// jobs is a test node with the topic "jobs", which the share group theGroup consumes from the earliest offset.
type jobs struct {
	*broker
	t        *testing.T
	topic    server.Topic
	leader   *watchCounter
	producer *raw
}

func startJobs(t *testing.T, partitions int32, options ...func(*kafka.Options)) *jobs {
	t.Helper()
	return startJobsOn(t, nil, partitions, options...)
}

func startJobsOn(t *testing.T, node []servertest.Option, partitions int32, options ...func(*kafka.Options)) *jobs {
	t.Helper()
	j := &jobs{t: t}
	j.broker = startWith(t, func(o *kafka.Options) {
		for _, set := range options {
			set(o)
		}
		j.leader = &watchCounter{QueueLeader: o.Queues.Leader}
		o.Queues.Leader = j.leader
	}, node...)
	j.topic = j.broker.topic(t, "jobs", partitions, nil)
	j.producer = j.as(t, "admin")
	j.configure(func(s *queue.Settings) { s.Topics, s.From = []string{"jobs"}, queue.Start{} })
	return j
}

func (j *jobs) configure(change func(*queue.Settings)) {
	j.t.Helper()
	_, _, err := j.Node.Node().Queues().Configure(j.t.Context(), theGroup, func(current *queue.Settings) (queue.Settings, error) {
		s := queue.KafkaDefaults()
		if current != nil {
			s = *current
		}
		change(&s)
		return s, nil
	})
	if err != nil {
		j.t.Fatal(err)
	}
}

func (j *jobs) put(p int32, values ...string) { j.producer.put("jobs", p, values...) }

func (j *jobs) awaitCounts(what string, done func(queue.Counts) bool) {
	j.t.Helper()
	queues := j.Node.Node().Queues()
	q, _ := queues.Lookup(theGroup)
	wait.UntilState(j.t, what, func() (bool, any) {
		counts := queues.Status(j.t.Context(), q)[0].Counts
		return done(counts), counts
	})
}

func (j *jobs) awaitWaitingFetch() {
	j.t.Helper()
	wait.Until(j.t, "a ShareFetch waits", func() bool { return j.leader.watches.Load() > 0 })
}

// sharer is a member of the share group theGroup. It sends raw requests for all partitions of one topic.
type sharer struct {
	*raw
	id    string
	topic server.Topic
	epoch int32
}

func (j *jobs) member(id string) *sharer { return j.memberAs("admin", id) }

func (j *jobs) memberAs(user, id string) *sharer {
	return &sharer{raw: j.as(j.t, user), id: id, topic: j.topic}
}

// next builds the share session's next ShareFetch request, with acknowledgements for partition 0 and MaxWaitMillis 0.
func (m *sharer) next(acks ...ackBatch) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, new(theGroup), &m.id, m.epoch
	req.MinBytes, req.MaxRecords, req.BatchSize = 1, 500, 500
	m.epoch++
	t := kmsg.ShareFetchRequestTopic{TopicID: m.topic.ID}
	for p := range m.topic.Partitions {
		t.Partitions = append(t.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	for _, b := range acks {
		first := &t.Partitions[0]
		first.AcknowledgementBatches = append(first.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
	}
	req.Topics = append(req.Topics, t)
	return req
}

// waiting is like next, but builds a request that waits until there are records.
func (m *sharer) waiting(acks ...ackBatch) *kmsg.ShareFetchRequest {
	req := m.next(acks...)
	req.MaxWaitMillis = waitForever
	return req
}

func (m *sharer) acknowledgement(acks ...ackBatch) *kmsg.ShareAcknowledgeRequest {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, new(theGroup), &m.id, m.epoch
	m.epoch++
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{
		TopicID: m.topic.ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: acks}},
	}}
	return req
}

// want sends a request, and checks that summarize returns summary for its response.
func (m *sharer) want(req kmsg.Request, summary string) {
	m.t.Helper()
	m.wantResponse(req, m.send(req), summary)
}

func (m *sharer) wantResponse(req kmsg.Request, id int32, summary string) {
	m.t.Helper()
	if got := summarize(m.t, m.receive(req, id)); got != summary {
		m.t.Errorf("%s: got %q, want %q", kmsg.NameForKey(req.Key()), got, summary)
	}
}

// summarize lists the errors of a response, and its acquired records as
// PARTITION:FIRST-LAST#DELIVERY_COUNT, where FIRST and LAST are offsets.
func summarize(t *testing.T, resp kmsg.Response) string {
	t.Helper()
	var words []string
	note := func(prefix string, code int16) {
		if code != 0 {
			words = append(words, prefix+kerr.TypedErrorForCode(code).Message)
		}
	}
	switch resp := resp.(type) {
	case *kmsg.ShareAcknowledgeResponse:
		note("", resp.ErrorCode)
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				note("ack:", p.ErrorCode)
			}
		}
	case *kmsg.ShareFetchResponse:
		note("", resp.ErrorCode)
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				note("ack:", p.AcknowledgeErrorCode)
				note(fmt.Sprintf("%d:", p.Partition), p.ErrorCode)
				sent := offsetsIn(t, p.Records)
				for _, r := range p.AcquiredRecords {
					words = append(words, fmt.Sprintf("%d:%d-%d#%d", p.Partition, r.FirstOffset, r.LastOffset, r.DeliveryCount))
					if !slices.Contains(sent, r.FirstOffset) || !slices.Contains(sent, r.LastOffset) {
						t.Errorf("offsets %d to %d are acquired, but the batches have %v", r.FirstOffset, r.LastOffset, sent)
					}
				}
			}
		}
	}
	return strings.Join(words, " ")
}

func offsetsIn(t *testing.T, batches []byte) (offsets []int64) {
	t.Helper()
	for len(batches) > 0 {
		h, err := record.ParseHeader(batches)
		if err != nil {
			t.Fatal(err)
		}
		for o := h.BaseOffset; o < h.NextOffset(); o++ {
			offsets = append(offsets, o)
		}
		batches = batches[h.Size():]
	}
	if !slices.IsSorted(offsets) {
		t.Errorf("the batches are out of order: %v", offsets)
	}
	return offsets
}

func TestShareAcknowledgeTypes(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	j.put(0, "a", "b", "c", "d", "e")
	m, other := j.member("m"), j.member("other")
	m.want(m.waiting(), "0:0-4#1")
	other.want(other.next(), "")
	other.want(other.acknowledgement(acked(0, 0, accept)), "ack:INVALID_RECORD_STATE")

	m.want(m.acknowledgement(acked(0, 3, accept, release, reject, gap)), "")
	other.want(other.waiting(), "0:1-1#2")
	m.want(m.acknowledgement(acked(1, 1, accept), acked(4, 4, accept)), "ack:INVALID_RECORD_STATE")

	// Offset 4 is still locked and can be renewed, because the failed request above has changed nothing.
	renewal := m.acknowledgement(acked(4, 4, renew))
	renewal.IsRenewAck = true
	if resp := m.ask(renewal).(*kmsg.ShareAcknowledgeResponse); summarize(t, resp) != "" || resp.AcquisitionLockTimeoutMillis != 30_000 {
		t.Errorf("renewal: %+v", resp)
	}
	j.put(0, "f")
	m.want(m.waiting(acked(4, 4, accept)), "0:5-5#1")
	j.awaitCounts("two records are locked and one is dead", func(c queue.Counts) bool { return c.Locked == 2 && c.Dead == 1 })
}

func TestShareRenewal(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	j.configure(func(s *queue.Settings) { s.Lock = time.Minute })
	j.put(0, "a")
	m := j.member("m")
	m.want(m.waiting(), "0:0-0#1")
	j.put(0, "b")
	renewal := func() *kmsg.ShareFetchRequest {
		req := m.next(acked(0, 0, renew))
		req.IsRenewAck, req.MaxBytes, req.MinBytes, req.MaxRecords = true, 0, 0, 0
		return req
	}
	if resp := m.ask(renewal()).(*kmsg.ShareFetchResponse); summarize(t, resp) != "" || resp.AcquisitionLockTimeoutMillis != 60_000 {
		t.Errorf("renewal: %+v", resp)
	}
	j.configure(func(s *queue.Settings) { s.KafkaConfigs = map[string]string{"share.renew.acknowledge.enable": "false"} })
	m.want(renewal(), "ack:INVALID_RECORD_STATE")
	fetching := renewal()
	fetching.MaxRecords = 1
	m.want(fetching, "INVALID_REQUEST")
}

func TestShareReleaseFollowsTheBackoff(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	j.configure(func(s *queue.Settings) { s.Backoff = []time.Duration{time.Hour} })
	j.put(0, "a")
	m := j.member("m")
	m.want(m.waiting(), "0:0-0#1")
	m.want(m.next(acked(0, 0, release)), "")
	j.awaitCounts("the record is delayed", func(c queue.Counts) bool { return c.Delayed == 1 })
	m.want(m.next(), "")
}

func TestInvalidAcknowledgementsChangeNothing(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	j.put(0, "a", "b", "c")
	m := j.member("m")
	m.want(m.waiting(), "0:0-2#1")
	for _, batches := range [][]ackBatch{
		{acked(1, 0, accept)},
		{acked(-1, 0, accept)},
		{acked(0, 1, accept), acked(1, 2, accept)},
		{acked(2, 2, accept), acked(0, 0, accept)},
		{acked(0, 0)},
		{acked(0, 2, accept, accept)},
		{acked(0, math.MaxInt64, accept, accept)},
		{acked(0, 0, accept), acked(1, 1, 5)},
		{acked(0, 0, -1)},
		{acked(0, 0, renew)}, // invalid because the request does not set IsRenewAck
		{acked(0, 100_001, slices.Repeat([]int8{accept, release}, 50_001)...)},
	} {
		m.want(m.acknowledgement(batches...), "ack:INVALID_REQUEST")
		m.want(m.next(batches...), "ack:INVALID_REQUEST")
	}
	for _, b := range []ackBatch{acked(0, 3, accept), acked(0, math.MaxInt64, accept), acked(math.MaxInt64, math.MaxInt64, release)} {
		m.want(m.acknowledgement(b), "ack:INVALID_RECORD_STATE")
	}
	m.want(m.acknowledgement(acked(0, 2, accept)), "")
}

func TestShareSessionEpochs(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1, func(o *kafka.Options) { o.Limits.ShareSessions = 1 })
	j.put(0, "a", "b")
	m, other := j.member("m"), j.member("other")
	at := func(epoch int32) *sharer { m.epoch = epoch; return m }
	for _, epoch := range []int32{1, -1} {
		m.want(at(epoch).next(), "SHARE_SESSION_NOT_FOUND")
		m.want(at(epoch).acknowledgement(), "SHARE_SESSION_NOT_FOUND")
	}
	m.want(at(0).acknowledgement(), "INVALID_SHARE_SESSION_EPOCH")
	m.want(at(0).next(acked(0, 0, accept)), "INVALID_REQUEST")
	for _, id := range []string{"", strings.Repeat("x", 37)} {
		m.want((&sharer{id: id}).next(), "INVALID_REQUEST")
	}

	m.want(at(0).waiting(), "0:0-1#1")
	m.want(at(2).next(), "INVALID_SHARE_SESSION_EPOCH")
	m.want(at(-2).acknowledgement(), "INVALID_SHARE_SESSION_EPOCH")
	other.want(other.next(), "SHARE_SESSION_LIMIT_REACHED")

	// Reopening the session (epoch 0) on the same connection keeps its record locks.
	m.want(at(0).next(), "")
	m.want(at(-1).waiting(acked(0, 0, accept)), "")
	m.want(at(1).next(), "SHARE_SESSION_NOT_FOUND")
	other.epoch = 0
	other.want(other.waiting(), "0:1-1#2")
}

func TestClosedShareSessionReleasesItsRecords(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*jobs, *sharer){
		"final epoch": func(_ *jobs, m *sharer) { m.epoch = -1; m.want(m.acknowledgement(), "") },
		"disconnect":  func(_ *jobs, m *sharer) { _ = m.nc.Close() },
		"disconnect during a wait": func(j *jobs, m *sharer) {
			m.send(m.waiting())
			j.awaitWaitingFetch()
			_ = m.nc.Close()
		},
		"final epoch on another connection during a wait": func(j *jobs, m *sharer) {
			req := m.waiting()
			id := m.send(req)
			j.awaitWaitingFetch()
			second := j.member(m.id)
			second.epoch = -1
			second.want(second.acknowledgement(), "")
			m.wantResponse(req, id, "")
		},
		"new session on another connection": func(j *jobs, m *sharer) {
			second := j.member(m.id)
			req := second.next()
			req.MaxRecords = 0
			second.want(req, "")
		},
		"forgotten partition": func(j *jobs, m *sharer) {
			req := m.waiting()
			req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: j.topic.ID, Partitions: []int32{0}}}
			m.want(req, "")
			_ = m.nc.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := startJobs(t, 1)
			j.configure(func(s *queue.Settings) { s.Lock = time.Hour })
			j.put(0, "a")
			m, other := j.member("m"), j.member("other")
			m.want(m.waiting(), "0:0-0#1")
			end(j, m)
			other.want(other.waiting(), "0:0-0#2")
		})
	}
}

// If a ShareFetch is interrupted while it waits for MinBytes, the delivery count of its unsent
// records does not increase. This matches Kafka, which locks no records during that wait.
func TestUnsentRecordsKeepTheirDeliveryCount(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(j *jobs, g *guard, m *sharer, wantResponse func(string)){
		"disconnect": func(_ *jobs, _ *guard, m *sharer, _ func(string)) { _ = m.nc.Close() },
		"final epoch on another connection": func(j *jobs, _ *guard, m *sharer, wantResponse func(string)) {
			second := j.memberAs("alice", m.id)
			second.epoch = -1
			second.want(second.acknowledgement(), "")
			wantResponse("")
		},
		"new session on another connection": func(j *jobs, _ *guard, m *sharer, wantResponse func(string)) {
			second := j.memberAs("alice", m.id)
			req := second.next()
			req.MaxRecords = 0
			second.want(req, "")
			wantResponse("")
		},
		"revoked permission": func(_ *jobs, g *guard, _ *sharer, wantResponse func(string)) {
			g.grant(allow(auth.Read, auth.Topic, "jobs"))
			wantResponse("GROUP_AUTHORIZATION_FAILED")
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGuard(allow(auth.Read, auth.Group, theGroup), allow(auth.Read, auth.Topic, "jobs"))
			j := startJobs(t, 1, guarded(g))
			j.configure(func(s *queue.Settings) { s.Lock = time.Hour })
			m, other := j.memberAs("alice", "m"), j.member("other")
			j.put(0, "sent")
			m.want(m.waiting(), "0:0-0#1")
			j.put(0, "unsent")
			req := m.waiting()
			req.MinBytes = 1000
			id := m.send(req)
			j.awaitCounts("both records are locked", func(c queue.Counts) bool { return c.Locked == 2 })

			end(j, g, m, func(summary string) { m.wantResponse(req, id, summary) })
			j.awaitCounts("no record is locked", func(c queue.Counts) bool { return c.Locked == 0 })
			other.want(other.waiting(), "0:0-0#2 0:1-1#1")
		})
	}
}

func TestShareFetchLimits(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	for range 4 {
		j.put(0, "a", "b", "c")
	}
	m := j.member("m")
	limited := func(mode int8, records, bytes int32) *kmsg.ShareFetchRequest {
		req := m.waiting()
		req.ShareAcquireMode, req.MaxRecords, req.MaxBytes = mode, records, bytes
		return req
	}
	m.want(limited(0, 0, 1<<20), "")
	m.want(limited(0, 1, 1<<20), "0:0-2#1")
	m.want(limited(0, 500, 1), "0:3-5#1")
	m.want(limited(1, 4, 1<<20), "0:6-9#1")
	m.want(limited(1, 1, 1<<20), "0:10-10#1")
	for range 3 {
		j.put(0, "a", "b", "c")
	}
	split := m.waiting()
	split.BatchSize = 4
	m.want(split, "0:11-14#1 0:15-20#1")
	m.want(limited(2, 1, 1<<20), "INVALID_REQUEST")
}

// A batch that is larger than Limits.InFlightBytes is still delivered, and its memory is released for the next one.
func TestShareFetchWithLittleMemory(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1, func(o *kafka.Options) { o.Limits.InFlightBytes = 64 << 10 })
	m := j.member("m")
	for offset := range 3 {
		j.put(0, strings.Repeat("x", 200<<10))
		m.want(m.waiting(), fmt.Sprintf("0:%d-%d#1", offset, offset))
	}
}

func TestShareFetchRotatesOverPartitions(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 3)
	for p := range int32(3) {
		j.put(p, "a", "b")
	}
	j.awaitCounts("all partitions are loaded", func(c queue.Counts) bool { return c.Waiting == 6 })
	m := j.member("m")
	for i := range 6 {
		req := m.waiting()
		req.ShareAcquireMode, req.MaxRecords = 1, 1
		m.want(req, fmt.Sprintf("%d:%d-%d#1", i%3, i/3, i/3))
	}
}

func TestShareFetchWaits(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 2)
	m := j.member("m")
	during := func(req *kmsg.ShareFetchRequest, event func(), summary string) {
		t.Helper()
		id := m.send(req)
		j.awaitWaitingFetch()
		event()
		m.wantResponse(req, id, summary)
	}
	during(m.waiting(), func() { j.put(1, "a") }, "1:0-0#1")

	more := m.waiting()
	more.MinBytes = 1000
	during(more, func() {
		j.put(0, "a")
		j.awaitCounts("the first record is locked", func(c queue.Counts) bool { return c.Locked == 2 })
		j.put(0, strings.Repeat("b", 1000))
	}, "0:0-0#1 0:1-1#1")

	j.configure(func(s *queue.Settings) { s.Paused = true })
	j.put(1, "b")
	short := m.next()
	short.MaxWaitMillis = 10
	m.want(short, "")
	during(m.waiting(), func() { j.configure(func(s *queue.Settings) { s.Paused = false }) }, "1:1-1#1")
	during(m.waiting(), j.Broker.Drain, "")
}

// The batches of a ShareFetch response must be in offset order. A waiting request that already holds records therefore
// does not acquire a lower offset that is released meanwhile. The next ShareFetch gets that record.
func TestShareFetchKeepsBatchesInOrder(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	m, other := j.member("m"), j.member("other")
	j.put(0, "a")
	other.want(other.waiting(), "0:0-0#1")
	j.put(0, "b")
	req := m.waiting()
	req.MinBytes = 1000
	id := m.send(req)
	j.awaitWaitingFetch()
	other.want(other.acknowledgement(acked(0, 0, release)), "")
	m.wantResponse(req, id, "0:1-1#1")
	m.want(m.waiting(), "0:0-0#2")
}

func TestShareFetchOfUnknownPartitions(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	for i, c := range []struct {
		topic server.Topic
		want  string
	}{
		{server.Topic{ID: server.TopicID{1}, Partitions: 1}, "0:UNKNOWN_TOPIC_ID"},
		{server.Topic{ID: j.topic.ID, Partitions: 2}, "1:UNKNOWN_TOPIC_OR_PARTITION"},
		{j.broker.topic(t, "unread", 1, nil), "0:UNKNOWN_TOPIC_OR_PARTITION"},
	} {
		m := j.member(fmt.Sprint(i))
		m.topic = c.topic
		m.want(m.waiting(), c.want)
	}

	m := j.member("m")
	req := m.waiting()
	id := m.send(req)
	j.awaitWaitingFetch()
	if err := j.Node.Node().Queues().Delete(t.Context(), theGroup); err != nil {
		t.Fatal(err)
	}
	m.wantResponse(req, id, "0:UNKNOWN_TOPIC_OR_PARTITION")
	m.want(m.acknowledgement(acked(0, 0, accept)), "ack:UNKNOWN_TOPIC_OR_PARTITION")
}

func TestSharePermissions(t *testing.T) {
	t.Parallel()
	group, topic := allow(auth.Read, auth.Group, theGroup), allow(auth.Read, auth.Topic, "jobs")
	describe := allow(auth.Describe, auth.Topic, "jobs")
	g := newGuard(group)
	j := startJobs(t, 1, guarded(g))
	j.put(0, "a")
	m := j.memberAs("alice", "m")
	m.want(m.next(), "0:UNKNOWN_TOPIC_ID")
	g.grant(group, describe)
	m.want(m.next(), "0:TOPIC_AUTHORIZATION_FAILED")
	g.grant(group, topic)
	m.want(m.waiting(), "0:0-0#1")

	// A different user with the same member id gets a separate share session.
	other := j.member("m")
	other.epoch = -1
	other.want(other.acknowledgement(), "SHARE_SESSION_NOT_FOUND")
	other.want(other.next(), "")
	other.want(other.acknowledgement(acked(0, 0, accept)), "ack:INVALID_RECORD_STATE")

	g.grant(group, describe)
	m.want(m.acknowledgement(acked(0, 0, accept)), "ack:TOPIC_AUTHORIZATION_FAILED")
	g.grant(group, topic)
	m.want(m.acknowledgement(acked(0, 0, accept)), "")

	// Revoking a permission ends a waiting ShareFetch. The response omits the record that the
	// request had already locked.
	j.put(0, "b")
	for _, c := range []struct {
		left []auth.ACL
		want string
	}{{[]auth.ACL{group, describe}, "0:TOPIC_AUTHORIZATION_FAILED"}, {[]auth.ACL{topic}, "GROUP_AUTHORIZATION_FAILED"}} {
		g.grant(group, topic)
		req := m.waiting()
		req.MinBytes = 1000
		id := m.send(req)
		j.awaitWaitingFetch()
		g.grant(c.left...)
		m.wantResponse(req, id, c.want)
		j.awaitCounts("no record is locked", func(c queue.Counts) bool { return c.Locked == 0 })
	}
}

func TestShareFetchIsCharged(t *testing.T) {
	t.Parallel()
	g := newGuard()
	j := startJobs(t, 1, guarded(g))
	j.put(0, "x")
	m := j.member("m")
	if _, got := billOf(g, m.raw, m.waiting()); got != (bill{requests: 1, read: len(batch(record.CodecNone, "x"))}) {
		t.Errorf("charged %+v", got)
	}
	// A member that is far over its quota can still acknowledge records, and its throttle time
	// is shorter than a record lock.
	j.put(0, "y")
	g.change(func() { g.waits[auth.ConsumerByteRate] = time.Minute })
	if resp := m.ask(m.waiting(acked(0, 0, accept))).(*kmsg.ShareFetchResponse); summarize(t, resp) != "" || resp.ThrottleMillis != 2000 {
		t.Errorf("over the quota: %+v", resp)
	}
	j.awaitCounts("no record is locked", func(c queue.Counts) bool { return c.Locked == 0 && c.Waiting == 1 })
}

// failingLeader is a QueueLeader whose AcquireBatches, Acknowledge and Watch fail with err.
type failingLeader struct {
	kafka.QueueLeader
	err error
}

func (l failingLeader) AcquireBatches(context.Context, queue.Partition, queue.AcquireRequest) (queue.Batches, error) {
	return queue.Batches{}, l.err
}

func (l failingLeader) Acknowledge(context.Context, queue.Partition, string, []queue.Ack) (*queue.PendingAcks, error) {
	return nil, l.err
}

func (l failingLeader) Watch(context.Context, queue.Partition, func()) (func(), error) {
	return nil, l.err
}

// If the queue's state is unavailable, a fetch returns no records and no error, because the Java consumer would
// throw on a coordinator error. An acknowledgement gets COORDINATOR_NOT_AVAILABLE, which that consumer retries.
func TestShareFetchWithoutItsState(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1, func(o *kafka.Options) { o.Queues.Leader = failingLeader{err: shard.ErrUnavailable} })
	m := j.member("m")
	m.want(m.waiting(), "")
	m.want(m.waiting(acked(0, 0, accept)), "ack:COORDINATOR_NOT_AVAILABLE")
}

// loadingLeader is a QueueLeader that never finishes loading partition 0. It sets tooLong if a
// call's deadline allows it to wait for more than half of the lock duration.
type loadingLeader struct {
	kafka.QueueLeader
	tooLong atomic.Bool
}

const loadingLock = 8 * time.Second

func (l *loadingLeader) load(ctx context.Context) error {
	if end, ok := ctx.Deadline(); !ok || time.Until(end) > loadingLock/2 {
		l.tooLong.Store(true)
	} else {
		<-ctx.Done()
	}
	return shard.ErrLoading
}

func (l *loadingLeader) AcquireBatches(ctx context.Context, p queue.Partition, r queue.AcquireRequest) (queue.Batches, error) {
	if p.Index == 0 {
		return queue.Batches{}, l.load(ctx)
	}
	return l.QueueLeader.AcquireBatches(ctx, p, r)
}

func (l *loadingLeader) Acknowledge(ctx context.Context, _ queue.Partition, _ string, _ []queue.Ack) (*queue.PendingAcks, error) {
	return nil, l.load(ctx)
}

func TestLoadingPartitionDoesNotUseUpOtherLocks(t *testing.T) {
	t.Parallel()
	var leader loadingLeader
	j := startJobs(t, 3, func(o *kafka.Options) {
		leader.QueueLeader, o.Queues.Leader = &lastingLocks{QueueLeader: o.Queues.Leader}, &leader
	})
	j.configure(func(s *queue.Settings) { s.Lock = loadingLock })
	j.put(1, "a")
	j.put(2, "b")
	j.awaitCounts("the other partitions are loaded", func(c queue.Counts) bool { return c.Waiting == 2 })
	m := j.member("m")
	m.want(m.waiting(), "1:0-0#1")
	m.want(m.waiting(), "2:0-0#1")
	m.want(m.acknowledgement(acked(0, 0, accept)), "ack:INVALID_RECORD_STATE")
	if leader.tooLong.Load() {
		t.Error("a request would have waited for the partition for more than half of the lock duration")
	}
}

// lastingLocks is a QueueLeader whose record locks last for an hour. returned is set if the
// last acknowledgement gave records back unsent (queue.Return).
type lastingLocks struct {
	kafka.QueueLeader
	returned atomic.Bool
}

func (l *lastingLocks) AcquireBatches(ctx context.Context, p queue.Partition, r queue.AcquireRequest) (queue.Batches, error) {
	r.Lock = time.Hour
	return l.QueueLeader.AcquireBatches(ctx, p, r)
}

func (l *lastingLocks) Acknowledge(ctx context.Context, p queue.Partition, member string, acks []queue.Ack) (*queue.PendingAcks, error) {
	l.returned.Store(acks[0].Action == queue.Return)
	return l.QueueLeader.Acknowledge(ctx, p, member, acks)
}

func TestSlowAcknowledgementsDoNotUseUpNewLocks(t *testing.T) {
	t.Parallel()
	var leader lastingLocks
	disk := vfs.NewFault(vfs.OS())
	defer disk.Clear()
	j := startJobsOn(t, []servertest.Option{servertest.WithFS(disk)}, 1,
		func(o *kafka.Options) { leader.QueueLeader, o.Queues.Leader = o.Queues.Leader, &leader })
	j.configure(func(s *queue.Settings) { s.Lock = 100 * time.Millisecond })
	m := j.member("m")
	j.put(0, "a")
	m.want(m.waiting(), "0:0-0#1")
	j.put(0, "b")

	disk.Add(vfs.Rule{Op: vfs.OpSync, Block: true})
	req := m.waiting(acked(0, 0, accept))
	id := m.send(req)
	wait.Until(t, "the new record is unlocked", leader.returned.Load)
	disk.Clear()
	m.wantResponse(req, id, "")
	m.want(m.waiting(), "0:1-1#1")
}

func TestSlowAcknowledgementsDoNotDelayTheReleaseOfAClosedSession(t *testing.T) {
	t.Parallel()
	disk := vfs.NewFault(vfs.OS())
	defer disk.Clear()
	j := startJobsOn(t, []servertest.Option{servertest.WithFS(disk)}, 1)
	m, reconnected := j.member("m"), j.member("m")
	j.put(0, "a", "b")
	m.want(m.waiting(), "0:0-1#1")

	disk.Add(vfs.Rule{Op: vfs.OpSync, Block: true})
	req := m.waiting(acked(0, 0, accept))
	id := m.send(req)
	j.awaitWaitingFetch()
	reconnected.want(reconnected.waiting(), "0:1-1#2")
	disk.Clear()
	// No error: the acknowledgement was blocked on fsync until now, and has not timed out.
	m.wantResponse(req, id, "")
}

func TestShareLeaderHints(t *testing.T) {
	t.Parallel()
	b := startWith(t, func(o *kafka.Options) {
		bare(o)
		o.Broker, o.Queues.Leader = &elsewhere{}, failingLeader{err: notLeader()}
	})
	m := &sharer{raw: b.raw(t), id: "m", topic: topicElsewhere}
	fetched := m.ask(m.waiting()).(*kmsg.ShareFetchResponse)
	if p, nodes := fetched.Topics[0].Partitions[0], fetched.NodeEndpoints; summarize(t, fetched) != "0:NOT_LEADER_FOR_PARTITION" ||
		p.CurrentLeader.LeaderID != 2 || p.CurrentLeader.LeaderEpoch != 7 || len(nodes) != 1 || nodes[0].Host != "two.example" {
		t.Errorf("ShareFetch: %+v", fetched)
	}
	resp := m.ask(m.acknowledgement(acked(0, 0, accept))).(*kmsg.ShareAcknowledgeResponse)
	if p, nodes := resp.Topics[0].Partitions[0], resp.NodeEndpoints; summarize(t, resp) != "ack:NOT_LEADER_FOR_PARTITION" ||
		p.CurrentLeader.LeaderID != 2 || p.CurrentLeader.LeaderEpoch != 7 || len(nodes) != 1 || nodes[0].Port != 9092 {
		t.Errorf("ShareAcknowledge: %+v", resp)
	}
}

// Kafka sends leader 0 with these errors, which franz-go takes for a move to that node.
func TestShareErrorsNameNoLeader(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	m := j.member("m")
	if l := m.ask(m.next()).(*kmsg.ShareFetchResponse).Topics[0].Partitions[0].CurrentLeader; l.LeaderID != 0 || l.LeaderEpoch != 0 {
		t.Errorf("without an error: %+v", l)
	}
	resp := m.ask(m.acknowledgement(acked(0, 0, accept))).(*kmsg.ShareAcknowledgeResponse)
	if l := resp.Topics[0].Partitions[0].CurrentLeader; summarize(t, resp) != "ack:INVALID_RECORD_STATE" || l.LeaderID != -1 || l.LeaderEpoch != -1 {
		t.Errorf("ShareAcknowledge: %+v", resp)
	}
	stranger := &sharer{raw: m.raw, id: "other", topic: server.Topic{ID: server.TopicID{1}, Partitions: 1}}
	for summary, req := range map[string]*kmsg.ShareFetchRequest{
		"ack:INVALID_RECORD_STATE": m.next(acked(0, 0, accept)), "UNKNOWN_TOPIC_ID": stranger.next(),
	} {
		resp := m.ask(req).(*kmsg.ShareFetchResponse)
		l := resp.Topics[0].Partitions[0].CurrentLeader
		if !strings.HasSuffix(summarize(t, resp), summary) || l.LeaderID != -1 || l.LeaderEpoch != -1 {
			t.Errorf("ShareFetch with %s: %+v", summary, resp)
		}
	}
}

// franz-go's share consumer receives each record repeatedly until it accepts the record. It
// receives no records of an aborted transaction.
func TestShareConsumerReceivesCommittedRecords(t *testing.T) {
	t.Parallel()
	j := startJobs(t, 1)
	j.configure(func(s *queue.Settings) { s.ReadUncommitted = false })
	ctx := within(t, time.Minute)
	producer := j.client(t, kgo.TransactionalID("x"), kgo.DefaultProduceTopic("jobs"))
	for _, value := range []string{"first", "aborted", "second"} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(ctx, value != "aborted"); err != nil {
			t.Fatal(err)
		}
	}
	consumer := j.client(t, kgo.ShareGroup(theGroup), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(50*time.Millisecond))
	var got []string
	for len(got) < 4 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %v: %v", got, err)
		}
		for _, r := range fetches.Records() {
			got = append(got, fmt.Sprintf("%s#%d", r.Value, r.DeliveryCount()))
			if r.DeliveryCount() == 1 {
				r.Ack(kgo.AckRelease)
			} else {
				r.Ack(kgo.AckAccept)
			}
		}
		if err := consumer.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if slices.Sort(got); !slices.Equal(got, []string{"first#1", "first#2", "second#1", "second#2"}) {
		t.Errorf("received %v", got)
	}
	j.awaitCounts("the queue is empty", func(c queue.Counts) bool { return c.Waiting+c.Locked+c.Delayed == 0 })
}
