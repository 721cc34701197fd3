package servertest

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/internal/httpcall"
	"github.com/chroniklog/chronik/test/wait"
)

// rewindPage is a page or a poll.
type rewindPage struct {
	readPage
	Missed              []client.Notice
	Cursor, Member, Ack string
	MissedAck           string `json:"missed_ack"`
	Assignment          []client.TopicPartition
}

// want compares the page with its rewinds, as PARTITION:FROM>TO, and then its values.
func (p rewindPage) want(t *testing.T, want string) rewindPage {
	t.Helper()
	var got string
	for _, m := range p.Missed {
		got += fmt.Sprintf("%d:%d>%d ", m.Partition, m.RewoundFrom, m.Offset)
	}
	got = strings.TrimSpace(got + p.values())
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	return p
}

func getPage(t *testing.T, n *Node, path string, header ...string) (page rewindPage) {
	t.Helper()
	call(t, n, "GET /v1/"+path, "", header...).want(t, http.StatusOK).decode(t, &page)
	return page
}

func writeKeyed(t *testing.T, n *Node, values ...string) {
	t.Helper()
	for _, v := range values {
		produce(t, n, "t?partition=0&key=k", v)
	}
}

func takeForRewind(t *testing.T, n *Node) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "backup")
	if _, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil {
		t.Fatal(err)
	}
	return dir
}

func restoreForRewind(t *testing.T, dir string) *Node {
	t.Helper()
	n, o := Start(t), backupOptions()
	o.Replication = 1
	if _, err := backup.Restore(t.Context(), checked(t, n), dir, o); err != nil {
		t.Fatal(err)
	}
	return n
}

// streamLines returns a function that reads a live stream up to the next line with a text.
func streamLines(t *testing.T, n *Node, path string, header ...string) (until func(text string) string) {
	t.Helper()
	resp, err := http.DefaultClient.Do(httpcall.New(t.Context(), "GET "+n.URL+"/v1/"+path, nil, header...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	lines := bufio.NewScanner(resp.Body)
	return func(text string) (read string) {
		t.Helper()
		for !strings.Contains(read, text) {
			if !lines.Scan() {
				t.Fatalf("the stream has ended without %s:\n%s", text, read)
			}
			read += lines.Text() + "\n"
		}
		return read
	}
}

func TestCursorsNoticeARestore(t *testing.T) {
	parallel(t)
	old := Start(t)
	create(t, old, `{"name":"t","configs":{"cleanup.policy":"compact"}}`)
	create(t, old, `{"name":"u"}`)
	writeKeyed(t, old, "a", "b")
	kept, dir := getPage(t, old, "topics/t/records").Cursor, takeForRewind(t, old)
	writeKeyed(t, old, "lost", "lost")
	reads := map[string]string{
		"topics/t/records?": "", "topics/t/partitions/0/records?": "", "records?topics=t,u&": "", "topics/t/records?key=k&": "",
		"topics/t/records?where=true&": "", "topics/t/records?order=time&": "",
	}
	for path := range reads {
		reads[path] = getPage(t, old, path+"limit=9").Cursor
	}
	lost, listed := reads["topics/t/records?"], getPage(t, old, "topics/t/keys").Cursor
	if _, err := old.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2, Force: true}); err != nil {
		t.Fatal(err)
	}
	produce(t, old, "t?partition=1&key=other", "lost")
	wider := getPage(t, old, "topics/t/records").Cursor

	n := restoreForRewind(t, dir)
	getPage(t, n, "topics/t/records?cursor="+lost).want(t, "0:4>2") // the log is still shorter
	writeKeyed(t, n, "c", "d", "e")
	n.Restart()
	for path, cursor := range reads {
		next := getPage(t, n, path+"cursor="+cursor).want(t, "0:4>2 c d e").Cursor
		getPage(t, n, path+"cursor="+next).want(t, "")
	}
	getPage(t, n, "topics/t/records?cursor="+kept).want(t, "c d e")
	getPage(t, n, "topics/t/records?cursor="+listed).want(t, "0:4>2 c d e")
	getPage(t, n, "topics/t/records?cursor="+wider).want(t, "1:1>0 0:4>2 c d e")
	getPage(t, n, "topics/t/partitions/0/records?offset=4", "Log-As-Of: 0").want(t, "0:4>2 c d e")
	for _, until := range []func(string) string{
		streamLines(t, n, "topics/t/records", "Accept: text/event-stream", "Last-Event-ID: "+lost),
		streamLines(t, n, "topics/t/records?format=ndjson&cursor="+lost),
	} {
		if start := until(`"value":"c"`); !strings.Contains(start, `"rewound_from":4`) {
			t.Errorf("a stream begins without the notice:\n%s", start)
		}
	}
	wantProblem(t, call(t, n, "GET /v1/topics/t/records?format=csv&cursor="+lost, ""), http.StatusGone, "rewound from offset 4 to 2")
	got, err := checked(t, n).Fetch(t.Context(), client.FetchRequest{Topic: "t", Offset: 4, AsOf: 1})
	if err != nil || got.Rewind == nil || got.Rewind.Offset != 2 || got.Next != 5 {
		t.Errorf("a fetch returns %+v, %v", got, err)
	}

	// Offset 3 had a lost record of the key, and offset 4 a new one.
	now := fmt.Sprint("Log-As-Of: ", got.AsOf)
	for request, header := range map[string]string{
		"POST /v1/topics/t/records?key=k&expect_key_offset=4": "X: y", "POST /v1/topics/t/records?key=k&partition=0&expect_offset=5": "X: y",
		"POST /v1/topics/t/records?key=k": `If-Match: "4"`, "PUT /v1/topics/t/keys/k": `If-Match: "4"`,
	} {
		rejected := call(t, n, request, "v", header, "Log-As-Of: 0")
		wantProblem(t, rejected, http.StatusPreconditionFailed, "rewound to offset 2")
		if !strings.Contains(string(rejected.body), `"current_offset":`) {
			t.Errorf("%s: %s", request, rejected.body)
		}
	}
	wantProblem(t, call(t, n, "DELETE /v1/topics/t/keys/k", "", `If-Match: "4"`, "Log-As-Of: 0"), http.StatusPreconditionFailed, "rewound")
	call(t, n, "POST /v1/topics/t/records?key=k&expect_key_offset=4", "f", now, "Idempotency-Key: f").want(t, http.StatusCreated)
	call(t, n, "POST /v1/topics/t/records?key=k&expect_key_offset=4", "f", "Log-As-Of: 0", "Idempotency-Key: f").want(t, http.StatusOK)
	tag := func(n *Node, offset int) string {
		return call(t, n, fmt.Sprint("GET /v1/topics/t/partitions/0/records/", offset), "").Header.Get("ETag")
	}
	if tag(n, 1) != tag(old, 1) || tag(n, 2) == tag(old, 2) {
		t.Errorf("the ETags %s and %s have become %s and %s", tag(old, 1), tag(old, 2), tag(n, 1), tag(n, 2))
	}

	// A second restore has the history of the first one, unless its backup is older.
	dir2 := takeForRewind(t, n)
	writeKeyed(t, n, "lost")
	between := getPage(t, n, "topics/t/records").Cursor
	second := restoreForRewind(t, dir2)
	writeKeyed(t, second, "g", "h")
	getPage(t, second, "topics/t/records?cursor="+between).want(t, "0:7>6 g h")
	getPage(t, second, "topics/t/records?cursor="+lost).want(t, "0:4>2 c d e f g h")
	if _, err := second.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 2, Force: true}); err != nil {
		t.Fatal(err)
	}
	produce(t, second, "t?partition=1&key=other", "i")
	getPage(t, second, "topics/t/records?where=partition==1&cursor="+wider).want(t, "0:4>2 1:1>0 i")
	wantProblem(t, call(t, restoreForRewind(t, dir), "GET /v1/topics/t/records?cursor="+between, ""), http.StatusBadRequest, "a restore")
}

func TestBareOffsetsNoticeARestore(t *testing.T) {
	parallel(t)
	old := Start(t)
	create(t, old, `{"name":"t","configs":{"cleanup.policy":"compact"}}`)
	writeKeyed(t, old, "a")
	dir, restoredTopic := takeForRewind(t, old), Start(t)
	if _, err := backup.RestoreTopic(t.Context(), checked(t, restoredTopic), dir, backup.TopicOptions{Options: backupOptions(), Source: "t", Name: "t"}); err != nil {
		t.Fatal(err)
	}
	const key, before, tag = "/v1/topics/t/keys/k", "Log-As-Of: 0", `Match: "1"` // offset 1 had a lost record
	for _, n := range []*Node{restoreForRewind(t, dir), restoredTopic} {
		now := "Log-As-Of: " + cmp.Or(call(t, n, "PUT "+key, "new").Header.Get("Log-As-Of"), "0")
		call(t, n, "GET "+key, "", "If-None-"+tag).want(t, http.StatusOK)
		call(t, n, "GET "+key, "", "If-None-"+tag, now).want(t, http.StatusNotModified)
		for _, r := range [][3]string{
			{"GET /v1/topics/t/partitions/0/records/1", "", jsonType},
			{"PUT /v1/groups/g/offsets", `{"topic":"t","to":"offset","offset":2}`, jsonType},
			{"POST /v1/transactions", `{"commit":{"group":"g","offsets":[{"topic":"t","partition":0,"offset":2}]}}`, jsonType},
			{"PUT " + key, "v", "If-" + tag},
		} {
			wantProblem(t, call(t, n, r[0], r[1], r[2], before), http.StatusPreconditionFailed, "read again")
			call(t, n, r[0], r[1], r[2], now).want(t, http.StatusOK)
		}
	}
	wantProblem(t, call(t, restoredTopic, "GET /v1/topics/t/partitions/0/records?offset=2", "", before), http.StatusPreconditionFailed, "re-created")
}

func TestWideCursorFailsAfterARestore(t *testing.T) {
	parallel(t)
	old := Start(t)
	create(t, old, `{"name":"t","partitions":257}`)
	dir := takeForRewind(t, old)
	writeKeyed(t, old, "lost", "lost")
	cursor := getPage(t, old, "topics/t/records?limit=1").Cursor
	wantProblem(t, call(t, restoreForRewind(t, dir), "GET /v1/topics/t/records?cursor="+cursor, ""), http.StatusBadRequest, "rewound")
}

func TestUpdateReadsAgainAfterARewind(t *testing.T) {
	parallel(t)
	old := Start(t)
	call(t, old, "PUT /v1/topics/t/keys/k", "a")
	restored := restoreForRewind(t, takeForRewind(t, old))
	call(t, old, "PUT /v1/topics/t/keys/k", "lost")
	call(t, restored, "PUT /v1/topics/t/keys/k", "new")
	var current atomic.Pointer[Node]
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		target, _ := url.Parse(current.Load().URL)
		r.SetURL(target)
	}})
	defer proxy.Close()
	readOld := func() *client.KeyHandle {
		current.Store(old)
		c, err := client.New(proxy.URL)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		key := client.NewApp(c, client.AppOptions{}).Topic("t").Key("k")
		if _, err := key.Get(t.Context()); err != nil {
			t.Fatal(err)
		}
		return key
	}
	key := readOld()
	current.Store(restored)
	if _, err := key.WriteIf(t.Context(), 1, client.Message{Value: "v"}); !client.IsStatus(err, http.StatusPreconditionFailed) {
		t.Errorf("a condition on a lost record returns %v", err)
	}
	key = readOld()
	var seen []string
	_, err := key.Update(t.Context(), func(r *client.Record) (any, error) {
		seen = append(seen, string(r.Value))
		current.Store(restored)
		_, err := key.Get(t.Context()) // the client learns of the rewind
		return "v", err
	})
	if err != nil || fmt.Sprint(seen) != "[lost new]" {
		t.Errorf("the update has seen %v, and returns %v", seen, err)
	}
}

func TestGroupsNoticeAnUncleanElection(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{2, 3}, map[string]string{"min.insync.replicas": "1"}, fenceSilentNodes)
	n, lost, stale := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	send := func(group, ack string) answer {
		if ack != "" {
			ack = `,"ack":"` + ack + `"`
		}
		const body = `{"topics":["t"],"member":"http.00000000-0000-4000-8000-000000000001","wait_ms":10%s}`
		return call(t, n, "POST /v1/groups/"+group+"/poll", fmt.Sprintf(body, ack), jsonType)
	}
	poll := func(group string, last rewindPage) (page rewindPage) {
		t.Helper()
		wait.Until(t, "a poll has an assignment", func() bool {
			if a := send(group, cmp.Or(last.Ack, last.MissedAck)); a.StatusCode == http.StatusOK {
				a.decode(t, &page)
			}
			return len(page.Assignment) > 0
		})
		return page
	}
	writeKeyed(t, n, "a")
	poll("behind", poll("behind", rewindPage{}))
	c.Stop(stale)
	c.awaitISR(n, 2)
	writeKeyed(t, n, "lost", "lost")
	for _, group := range []string{"early", "late"} {
		poll(group, poll(group, rewindPage{}).want(t, "a lost lost"))
	}
	unacked := poll("unacked", rewindPage{})
	call(t, n, "PUT /v1/groups/kafka/offsets", `{"topic":"t","to":"latest"}`, jsonType).want(t, http.StatusOK)
	cursor := getPage(t, n, "topics/t/records").Cursor
	c.Kill(lost)
	c.start(stale)
	wait.Until(t, "node 3 is elected", func() bool { return n.Broker.ElectUnclean(t.Context(), "t", 0, 3) == nil })
	c.awaitISR(n, 3)

	notice := poll("early", rewindPage{}).want(t, "0:3>1")
	poll("early", rewindPage{}).want(t, "0:3>1") // until it is acknowledged
	poll("early", notice).want(t, "")
	writeKeyed(t, n, "b", "c", "d")
	if lag := string(call(t, n, "GET /v1/groups/late/lag", "").body); !strings.Contains(lag, `"lag":3`) {
		t.Errorf("the lag is %s, want 3", lag)
	}
	topic, _ := n.Broker.Topic("t")
	state, _ := n.Broker.PartitionState("t", 0)
	for group, epoch := range map[string]int32{"old-epoch": 0, "new-epoch": state.LeaderEpoch, "no-epoch": -1} {
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group, commit.Topics = group, []kmsg.OffsetCommitRequestTopic{{
			Topic: "t", TopicID: topic.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 3, LeaderEpoch: epoch}},
		}}
		if _, err := commit.RequestWith(t.Context(), kafkaClient(t, []*Node{n})); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range []*Node{n, restoreForRewind(t, takeForRewind(t, n))} {
		for group, want := range map[string]int64{"kafka": 1, "old-epoch": 1, "new-epoch": 3, "no-epoch": 3} {
			fetch := kmsg.NewPtrOffsetFetchRequest()
			fetch.Group = group
			res, err := fetch.RequestWith(t.Context(), kafkaClient(t, []*Node{n}))
			if err != nil || len(res.Topics) != 1 || res.Topics[0].Partitions[0].Offset != want {
				t.Errorf("group %s gets %+v, %v, want offset %d", group, res, err, want)
			}
		}
	}
	poll("early", rewindPage{}).want(t, "b c d")
	poll("behind", rewindPage{}).want(t, "b c d")
	poll("late", poll("late", rewindPage{}).want(t, "0:3>1 b c d")).want(t, "")
	getPage(t, n, "topics/t/records?cursor="+cursor).want(t, "0:3>1 b c d")

	wantProblem(t, send("unacked", unacked.Ack), http.StatusConflict, "rewound")
	commit := fmt.Sprintf(`{"produce":[{"topic":"t","value":"output"}],"commit":{"ack":%q}}`, unacked.Ack)
	wantProblem(t, call(t, n, "POST /v1/transactions", commit, jsonType), http.StatusConflict, "fenced_generation")
	poll("unacked", rewindPage{}).want(t, "a b c d")
}

func TestLiveStreamEndsAtARewind(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{2}, nil)
	n, replica := c.Nodes[0], c.Nodes[1]
	writeKeyed(t, n, "lost")
	until := streamLines(t, n, "topics/t/records?follow&from=earliest")
	until(`"lost"`)
	c.Stop(replica)
	replica.RemoveDataDir()
	c.start(replica)
	wait.Until(t, "the empty replica is elected", func() bool {
		err := n.Broker.ElectUnclean(t.Context(), "t", 0, 2)
		return err == nil || errors.Is(err, server.ErrOutcomeUnknown)
	})
	if end := until(`"error"`); !strings.Contains(end, "rewound") {
		t.Errorf("the stream ends with %s", end)
	}
}
