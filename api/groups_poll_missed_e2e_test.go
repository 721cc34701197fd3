package api_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// missedPage is the response to a poll.
type missedPage struct {
	Member, Ack string
	MissedAck   string `json:"missed_ack"`
	Records     []wire
	Missed      []struct {
		Topic     string
		Partition int32
		Offset    int64
		Start     int64 `json:"log_start_offset"`
	}
}

// summary is the missed ranges and the offsets of the records, as in "t/0:2-8 8 9".
func (p missedPage) summary() string {
	var words []string
	for _, m := range p.Missed {
		words = append(words, fmt.Sprintf("%s/%d:%d-%d", m.Topic, m.Partition, m.Offset, m.Start))
	}
	for _, r := range p.Records {
		words = append(words, fmt.Sprint(r.Offset))
	}
	return strings.Join(words, " ")
}

// groupMember is the only member of group g.
type groupMember struct {
	t      *testing.T
	n      *servertest.Node
	topics string
	id     string
}

// joinAt commits an offset in partition 0 of each topic, and joins the group.
func joinAt(t *testing.T, n *servertest.Node, offset int, topics ...string) *groupMember {
	t.Helper()
	for _, topic := range topics {
		reset := fmt.Appendf(nil, `{"topic":%q,"partitions":[0],"to":"offset","offset":%d}`, topic, offset)
		call(t, n, "PUT /v1/groups/g/offsets", reset, asJSON).want(http.StatusOK)
	}
	return join(t, n, topics...)
}

func join(t *testing.T, n *servertest.Node, topics ...string) *groupMember {
	t.Helper()
	m := &groupMember{t, n, strings.Join(topics, `","`), "http.00000000-0000-4000-8000-000000000001"}
	wait.Until(t, "the member has its partitions", func() bool {
		return m.send(`"wait_ms":100`).want(http.StatusOK).fields("generation") != ""
	})
	return m
}

func (m *groupMember) send(fields string) answer {
	m.t.Helper()
	return call(m.t, m.n, "POST /v1/groups/g/poll", fmt.Appendf(nil, `{"topics":["%s"],"member":%q,%s}`, m.topics, m.id, fields), asJSON)
}

// poll expects a summary. It does not wait.
func (m *groupMember) poll(want, ack string, fields ...string) (p missedPage) {
	m.t.Helper()
	if fields = append(fields, `"wait_ms":0`); ack != "" {
		fields = append(fields, `"ack":"`+ack+`"`)
	}
	if m.send(strings.Join(fields, ",")).want(http.StatusOK).decode(&p); p.summary() != want {
		m.t.Fatalf("the poll returned %q, want %q", p.summary(), want)
	}
	return p
}

func produceDigits(t *testing.T, n *servertest.Node, topic string) {
	t.Helper()
	call(t, n, "POST /v1/topics/"+topic+"/batches?partition=0", []byte("0\n1\n2\n3\n4\n5\n6\n7\n8\n9"), asText).want(http.StatusOK)
}

func TestPollReportsDeletedRecordsUntilItsAck(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produceDigits(t, n, "t")
	m := joinAt(t, n, 2, "t")
	trim(t, n, 0, 8)
	m.poll("t/0:2-8 8 9", "") // this response is lost
	page := m.poll("t/0:2-8 8 9", "")
	if page.MissedAck != "" {
		t.Errorf("a page with records has a missed_ack: %+v", page)
	}
	m.poll("t/0:2-8 8 9", page.Ack, `"ack_records":0`)
	m.poll("9", page.Ack, `"ack_records":1`)

	trim(t, n, 0, 10)
	m.poll("t/0:9-10", "") // this one, too
	if page = m.poll("t/0:9-10", ""); page.Ack != "" || page.MissedAck == "" {
		t.Fatalf("a page without records: %+v", page)
	}
	m.poll("", page.MissedAck)
	m.poll("", "")

	produceDigits(t, n, "t")
	trim(t, n, 0, 20)
	m.poll("", m.poll("t/0:10-20", "").MissedAck, `"ack_records":0`)
	m.poll("", "")
}

func TestGroupPollReportsAGapWithoutACommit(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	produceDigits(t, n, "t")
	trim(t, n, 0, 4)
	m := join(t, n, "t") // it never acknowledges the records of partition 0, and partition 1 is empty
	overtake := func(p int32) {
		call(t, n, fmt.Sprintf("POST /v1/topics/t/batches?partition=%d", p), []byte("0\n1\n2"), asText).want(http.StatusOK)
		trim(t, n, p, 3)
	}
	trim(t, n, 0, 10)
	overtake(1)
	m.poll("t/0:4-10 t/1:0-3", "")
	if listed := get[struct{ Offsets []any }](t, n, "/v1/groups/g/offsets").Offsets; len(listed) > 0 {
		t.Errorf("the group has offsets without an ack: %v", listed)
	}
	const gauge = `chronik_group_missed_offsets{group="g"} 9`
	if metrics := call(t, n, "GET /metrics", nil).want(http.StatusOK); !strings.Contains(string(metrics.body), gauge+"\n") {
		t.Errorf("the metrics lack %s", gauge)
	}
	m.poll("", m.poll("t/0:4-10 t/1:0-3", "").MissedAck)

	call(t, n, "DELETE /v1/groups/g/members/"+m.id, nil).want(http.StatusNoContent)
	addPartitions(t, n, 3)
	overtake(2)
	join(t, n, "t").poll("t/2:0-3", "")
}

// The ack of one topic's records covers the gap in another, also if it counts the records.
func TestPollReportsAGapBesideRecords(t *testing.T) {
	t.Parallel()
	for name, acknowledge := range map[string]func(m *groupMember, ack string){
		"poll":        func(m *groupMember, ack string) { m.poll("", ack) },
		"ack_records": func(m *groupMember, ack string) { m.poll("", ack, `"ack_records":1`) },
		"transaction": func(m *groupMember, ack string) {
			body := fmt.Appendf(nil, `{"produce":[{"topic":"out","value":"x"}],"commit":{"ack":%q,"ack_records":1}}`, ack)
			call(m.t, m.n, "POST /v1/transactions", body, asJSON).want(http.StatusOK)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := servertest.Start(t)
			produceDigits(t, n, "t")
			produceDigits(t, n, "u")
			m := joinAt(t, n, 9, "t", "u")
			trim(t, n, 0, 10)
			acknowledge(m, m.poll("t/0:9-10 9", "").Ack)
			m.poll("", "")
		})
	}
}

func TestPollReportsNoGapThatIsNone(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(t *testing.T, n *servertest.Node){
		"a new group": func(t *testing.T, n *servertest.Node) {
			trim(t, n, 0, 8)
			join(t, n, "t").poll("8 9", "")
		},
		"a trim up to the committed offset": func(t *testing.T, n *servertest.Node) {
			trim(t, n, 0, 8)
			joinAt(t, n, 8, "t").poll("8 9", "")
		},
		"a re-created topic": func(t *testing.T, n *servertest.Node) {
			call(t, n, "PUT /v1/groups/g/offsets", []byte(`{"topic":"t","to":"latest"}`), asJSON).want(http.StatusOK)
			call(t, n, "DELETE /v1/topics/t", nil).want(http.StatusNoContent)
			produce(t, n, "t", "new")
			join(t, n, "t").poll("0", "")
		},
		"a restored topic": func(t *testing.T, n *servertest.Node) {
			call(t, n, "PUT /v1/groups/g/offsets", []byte(`{"topic":"t","to":"latest"}`), asJSON).want(http.StatusOK)
			trim(t, n, 0, 7)
			call(t, n, "DELETE /v1/topics/t", nil).want(http.StatusNoContent)
			call(t, n, "POST /v1/topics/t/restore", nil).want(http.StatusAccepted)
			wait.Until(t, "the topic is restored", func() bool { return get[struct{ State string }](t, n, "/v1/topics/t/restore").State == "complete" })
			m := join(t, n, "t")
			m.poll("7 8 9", "", `"from":"latest"`)
			type offset struct {
				Offset   int64
				Metadata string
			}
			if listed := get[struct{ Offsets []offset }](t, n, "/v1/groups/g/offsets").Offsets; len(listed) != 1 || listed[0] != (offset{}) {
				t.Errorf("the offsets are %v, want 0 without metadata", listed)
			}
			trim(t, n, 0, 9)
			m.poll("t/0:7-9 9", "")
		},
		"a marker after a full page": func(t *testing.T, n *servertest.Node) {
			m := joinAt(t, n, 10, "t")
			produce(t, n, "t", "10")
			call(t, n, "PUT /v1/topics/t/partitions/0/fence", []byte(`{"token":"a"}`), asJSON).want(http.StatusNoContent)
			page := m.poll("10", "", `"limit":1`)
			trim(t, n, 0, 12)
			m.poll("", page.Ack)
		},
		"a fence that was passed while another topic had records": func(t *testing.T, n *servertest.Node) {
			produceDigits(t, n, "u")
			m := joinAt(t, n, 10, "t", "u")
			call(t, n, "PUT /v1/topics/t/partitions/0/fence", []byte(`{"token":"a"}`), asJSON).want(http.StatusNoContent)
			produce(t, n, "u", "10")
			page := m.poll("10", "")
			trim(t, n, 0, 11)
			m.poll("", page.Ack)
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := "file://" + t.TempDir()
			n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.ObjectStore = store }))
			produceDigits(t, n, "t")
			run(t, n)
		})
	}
}

func TestGroupPollReportsAGapInARecreatedTopic(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	produceDigits(t, n, "t")
	m := joinAt(t, n, 2, "t")
	call(t, n, "DELETE /v1/groups/g/members/"+m.id, nil).want(http.StatusNoContent)
	call(t, n, "DELETE /v1/topics/t", nil).want(http.StatusNoContent)
	produceDigits(t, n, "t")
	trim(t, n, 0, 7)
	join(t, n, "t").poll("t/0:0-7 7 8 9", "")
}

// The last page comes from the cached rest of the batch, or from a fetch that is cut after it.
func TestGroupPassesTheMarkerOfASplitTransaction(t *testing.T) {
	t.Parallel()
	for name, topic := range map[string]string{
		"cached":    `{"name":"t","partitions":1}`,
		"compacted": `{"name":"t","partitions":2,"configs":{"cleanup.policy":"compact,delete"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			n := servertest.Start(t)
			create(t, n, topic)
			m := join(t, n, "t")
			records := strings.Repeat(`,{"topic":"t","partition":0,"key":"k","value":"x"}`, 5)[1:]
			call(t, n, "POST /v1/transactions", []byte(`{"produce":[`+records+`]}`), asJSON).want(http.StatusOK)
			wait.Until(t, "the marker is written", func() bool {
				return get[struct {
					End int64 `json:"last_stable_offset"`
				}](t, n, "/v1/topics/t/partitions/0").End == 6
			})
			page := m.poll("3 4", m.poll("0 1 2", "", `"limit":3`).Ack, `"limit":2`)
			trim(t, n, 0, 6)
			m.poll("", page.Ack)
		})
	}
}

func TestGroupDoesNotCommitFirstInAnEmptyPoll(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":1}`)
	call(t, n, "PUT /v1/topics/t/partitions/0/fence", []byte(`{"token":"a"}`), asJSON).want(http.StatusNoContent)
	join(t, n, "t").poll("", "")
	if listed := get[struct{ Offsets []any }](t, n, "/v1/groups/g/offsets").Offsets; len(listed) > 0 {
		t.Errorf("the group has offsets without an ack: %v", listed)
	}
}

// failingCommits rejects the commits that a poll makes by itself.
type failingCommits struct{ api.Groups }

func (failingCommits) Commit(context.Context, coordinator.Committer, []coordinator.Committed) error {
	return coordinator.ErrUnavailable
}

func TestGroupPollsWithoutRecordingItsStart(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithAPIDeps(func(d *api.Deps) { d.Groups = failingCommits{d.Groups} }))
	produceDigits(t, n, "t")
	trim(t, n, 0, 8)
	join(t, n, "t").poll("8 9", "")
}

// hookedSeats runs a function once, between a member's assignment and its read.
type hookedSeats struct {
	api.Groups
	hook atomic.Pointer[func()]
}

func (g *hookedSeats) Attend(ctx context.Context, a coordinator.Attendance) (coordinator.Seat, error) {
	seat, err := g.Groups.Attend(ctx, a)
	if hook := g.hook.Swap(nil); hook != nil {
		(*hook)()
	}
	return seat, err
}

// The coordinator's node can also learn of the new topic later than the member's.
func TestGroupIgnoresTheLogStartOfADeletedTopic(t *testing.T) {
	t.Parallel()
	g := new(hookedSeats)
	n := servertest.Start(t, servertest.WithAPIDeps(func(d *api.Deps) { g.Groups, d.Groups = d.Groups, g }))
	produceDigits(t, n, "t")
	trim(t, n, 0, 8)
	m := join(t, n, "t")
	g.hook.Store(new(func() {
		call(t, n, "DELETE /v1/topics/t", nil).want(http.StatusNoContent)
		produceDigits(t, n, "t")
	}))
	m.poll("0 1 2 3 4 5 6 7 8 9", "")
}

// hookedReads lets a test replace the reads of a node.
type hookedReads struct {
	api.Broker
	hook atomic.Pointer[func(context.Context, server.ReadRequest) (server.ReadResult, error)]
}

func (b *hookedReads) Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
	if hook := b.hook.Load(); hook != nil {
		return (*hook)(ctx, req)
	}
	return b.Broker.Read(ctx, req)
}

func startHooked(t *testing.T) (*servertest.Node, *hookedReads) {
	b := new(hookedReads)
	return servertest.Start(t, servertest.Unchecked(), servertest.WithAPIDeps(func(d *api.Deps) { b.Broker, d.Broker = d.Broker, b })), b
}

func TestMemberIsOvertakenWhileItWaits(t *testing.T) {
	t.Parallel()
	n, b := startHooked(t)
	produceDigits(t, n, "t")
	m, reads := joinAt(t, n, 10, "t"), 0
	b.hook.Store(new(func(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
		if reads++; reads == 1 { // the poll finds nothing, and is then woken
			defer produceDigits(t, n, "t")
		} else {
			trim(t, n, 0, 18)
		}
		return b.Broker.Read(ctx, req)
	}))
	var page missedPage
	if m.send(`"wait_ms":30000`).want(http.StatusOK).decode(&page); page.summary() != "t/0:10-18 18 19" {
		t.Errorf("the poll returned %q", page.summary())
	}
}

func TestGapSurvivesAFailedRead(t *testing.T) {
	t.Parallel()
	n, b := startHooked(t)
	produceDigits(t, n, "t")
	m := joinAt(t, n, 2, "t")
	trim(t, n, 0, 8)
	b.hook.Store(new(func(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
		if req.Offset == 8 {
			return server.ReadResult{}, server.ErrNoLeader
		}
		return b.Broker.Read(ctx, req)
	}))
	m.send(`"wait_ms":0`).problem(http.StatusServiceUnavailable, "no_leader")
	b.hook.Store(nil)
	m.poll("t/0:2-8 8 9", "")
}

// Records that only the object store has are no gap. Those that retention has deleted there are, at every node.
func TestPollReportsRetentionOfATieredTopic(t *testing.T) {
	t.Parallel()
	store := "file://" + t.TempDir()
	c := servertest.StartCluster(t, 3, servertest.WithConfig(func(c *config.Config) {
		c.ObjectStore, c.ObjectStoreUploadInterval, c.RetentionCheckInterval = store, 100*time.Millisecond, 100*time.Millisecond
	}))
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":1,"replication_factor":2,"configs":`+
		`{"remote.storage.enable":"true","local.retention.ms":"0","segment.bytes":"65536","compression.type":"uncompressed"}}`)
	for range 10 {
		produce(t, n, "t", strings.Repeat(".", 40_000))
	}
	type offsets struct {
		Start int64 `json:"log_start_offset"`
		Local int64 `json:"local_start_offset"`
	}
	const partition = "/v1/topics/t/partitions/0"
	wait.Until(t, "the disks have dropped the first records", func() bool { return get[offsets](t, n, partition).Local > 2 })
	m := joinAt(t, n, 2, "t")
	for _, m.n = range c.Nodes {
		m.poll("2", "", `"limit":1`)
	}
	call(t, n, "PATCH /v1/topics/t", []byte(`{"configs":{"retention.ms":"1"}}`), asPatch).want(http.StatusOK)
	wait.Until(t, "retention has deleted everything", func() bool { return get[offsets](t, n, partition).Start == 10 })
	for _, m.n = range c.Nodes {
		m.poll("t/0:2-10", "")
	}
}
