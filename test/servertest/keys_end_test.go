package servertest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// exchange is a request, and what its response must contain.
type exchange struct {
	request, body, headers string
	status                 int
	want                   string
}

// exchangeAll sends the requests to the nodes in turn.
func exchangeAll(t *testing.T, nodes []*Node, all []exchange) {
	t.Helper()
	for i, e := range all {
		t.Log(e.request)
		wantText(t, call(t, nodes[i%len(nodes)], e.request, e.body, strings.FieldsFunc(e.headers, func(r rune) bool { return r == '|' })...), e.status, e.want)
	}
}

func wantHistory(t *testing.T, n *Node, topic, query, want string) {
	t.Helper()
	if got := keyHistory(t, n, topic, query); got != want {
		t.Fatalf("key=%s has %q, want %q", query, got, want)
	}
}

// movableClock returns an option for a node, and a function that advances its clock.
func movableClock() (Option, func(time.Duration)) {
	var ahead atomic.Int64
	return WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }), func(d time.Duration) { ahead.Add(int64(d)) }
}

//test:race
func TestClosedStreams(t *testing.T) {
	parallel(t)
	const one, many, read = "POST /v1/topics/chats/records?key=", "POST /v1/topics/chats/batches", "GET /v1/topics/chats/records?key="
	const mixed = `{"records":[{"key":"open","value":"1"},{"key":"k","value":"x"},{"key":"open","value":"2"},{"key":"k","value":"x"}]}`
	c := StartCluster(t, 3, NoSync())
	create(t, c.Nodes[0], `{"name":"chats","partitions":1}`)
	create(t, c.Nodes[0], `{"name":"table","configs":{"cleanup.policy":"compact"}}`)
	produce(t, c.Nodes[0], "chats?key=k", "a")
	until := streamLines(t, c.Nodes[1], "topics/chats/records?key=k&from=earliest&follow=true&format=ndjson")
	until(`"value":"a"`)
	exchangeAll(t, c.Nodes, []exchange{
		{one + "k&close=true", "b", "Idempotency-Key: b", 201, `"offset":1`},
		{one + "k&close=true", "b", "Idempotency-Key: b", 200, `"duplicate":true`},
		{one + "k", "x", "", 409, "stream_closed"},
		{one + "k", "x", "", 409, "stream_closed"},
		{one + "k&close=true", "x", "", 409, "stream_closed"},
		{one + "k&expect_key_offset=1", "x", "", 409, "stream_closed"},
		{"POST /v1/transactions", `{"produce":[{"topic":"chats","key":"k","value":"x"}]}`, jsonType, 409, "stream_closed"},
		{many, `{"records":[{"key":"other","value":"x"},{"key":"k","value":"x"}]}`, jsonType, 409, "stream_closed"},
		{many, mixed, jsonType + "|Idempotency-Key: mixed", 207, `"duplicate":false`},
		{many, mixed, jsonType + "|Idempotency-Key: mixed", 207, `"duplicate":true`},
		{many, mixed, jsonType + "|Idempotency-Key: mixed", 207, "stream_closed"},
		{many, `{"records":[{"key":"k","value":"x"},{"key":"k","value":"x"}]}`, jsonType + "|Idempotency-Key: closed", 409, "stream_closed"},
		{one + "other&header=chronik-closed:true", "1", "", 201, ""},
		{one + "other", "2", "", 201, ""},
		{many + "?key=other&close=true", "3\n4", "Content-Type: text/plain", 200, `"written":2`},
		{read + "k&wait=1m", "", "", 200, `"closed":true`},
		{read + "other&order=newest&limit=1", "", "", 200, `"closed":true`},
		{"POST /v1/topics/chats/records?close=true", "x", "", 400, "key"},
		{"POST /v1/topics/table/records?key=k&close=true", "x", "", 400, "compacted"},
	})
	if end := until(`"reason":"closed"`); !strings.Contains(end, `"value":"b"`) {
		t.Errorf("the follower has ended without the last record: %s", end)
	}
	n := c.Nodes[2]
	wantHistory(t, n, "chats", "other", "1234")
	wantHistory(t, n, "chats", "open", "12")
	if page := call(t, n, read+"other&limit=3", "").body; bytes.Contains(page, []byte(`"closed"`)) {
		t.Errorf("a page before the last is closed: %s", page)
	}
	events := string(call(t, n, read+"k&from=earliest", "", "Accept: text/event-stream").want(t, http.StatusOK).body)
	id, _, _ := strings.Cut(events[strings.LastIndex(events, "id: ")+len("id: "):], "\n")
	call(t, n, read+"k&from=earliest", "", "Accept: text/event-stream", "Last-Event-ID: "+id).want(t, http.StatusNoContent)

	if err := kafkaClient(t, c.Nodes).ProduceSync(t.Context(), &kgo.Record{Topic: "chats", Key: []byte("k"), Value: []byte("c")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	produce(t, n, "chats?key=k", "d")
	wantHistory(t, n, "chats", "k", "abcd")
}

//test:quick
func TestStreamsExpire(t *testing.T) {
	parallel(t)
	clock, advance := movableClock()
	n := Start(t, clock, NoSync())
	create(t, n, `{"name":"chats","partitions":1,"configs":{"chronik.erase.max.lag.ms":"1000"}}`)
	create(t, n, `{"name":"copy","partitions":1}`)
	produce(t, n, "copy?key=first&close=true", "x")
	for _, query := range []string{"read&ttl=1h", "written&close=true&ttl=1h", "untouched&ttl=1h", "renewed&ttl=1h", "renewed&ttl=3h", "kept&ttl=1h", "kept"} {
		produce(t, n, "chats?key="+query, "v")
	}
	// Neither a copied batch nor copied headers end a stream.
	raw := call(t, n, "GET /v1/topics/chats/partitions/0/records?offset=0", "", "Accept: application/vnd.kafka.recordbatch.v2").want(t, http.StatusOK)
	call(t, n, "POST /v1/topics/copy/batches?partition=0", string(raw.body), "Content-Type: "+raw.Header.Get("Content-Type")).want(t, http.StatusOK)
	produce(t, n, "copy?key=header&header=chronik-expires-at:1", "v")
	n.Restart()
	advance(2 * time.Hour)

	wantHistory(t, n, "chats", "read", "")
	call(t, n, "POST /v1/topics/chats/records?key=written&expect_key_offset=-1", "new").want(t, http.StatusCreated)
	wait.Until(t, "the purge of a key that nobody has used", func() bool {
		return !bytes.Contains(call(t, n, "GET /v1/topics/chats/records", "").body, []byte("untouched"))
	})
	for key, want := range map[string]string{"written": "new", "renewed": "vv", "kept": "vv"} {
		wantHistory(t, n, "chats", key, want)
	}
	produce(t, n, "copy?key=written", "w")
	for key, want := range map[string]string{"read": "v", "written": "vw", "header": "v"} {
		wantHistory(t, n, "copy", key, want)
	}

	wantText(t, call(t, n, "PATCH /v1/topics/chats", `{"configs":{"chronik.key.ttl.ms":"3600000"}}`, "Content-Type: application/merge-patch+json"), 200, "immediately erases each key")
	for key, want := range map[string]string{"written": "new", "renewed": "vv", "kept": ""} {
		wantHistory(t, n, "chats", key, want)
	}
}

//test:race
func TestErasedKeysStartAgain(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, NoSync())
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":2}`)
	skipFirstPurge(t, n, "t")
	for _, query := range []string{"k&partition=0", "k&partition=1", "other", "k&close=true"} {
		produce(t, n, "t?key="+query, "old")
	}
	progress := requestErasure(t, n, "t/records?key=k")
	for _, n := range c.Nodes {
		for _, query := range []string{"", "&order=newest", "&order=time", "&tail=5", "&where=true", "&isolation=read_uncommitted"} {
			wantHistory(t, n, "t", "k"+query, "")
		}
	}
	call(t, n, "POST /v1/topics/t/records?key=k&expect_key_offset=-1", "new").want(t, http.StatusCreated)
	c.Stop(c.Nodes[2])
	last := requestErasure(t, n, "t/records?key=absent&purge=true")
	awaitProgress(t, n, progress, "offline")
	if err := c.Nodes[2].Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitProgress(t, n, last, erasureDone)
	wantHistory(t, c.Nodes[2], "t", "k", "new")
	wantHistory(t, c.Nodes[2], "t", "other", "old")
	topic, _ := n.Broker.Topic("t")
	quarantine := filepath.Join(n.o.cfg.DataDir, "logs", "quarantine")
	for p := range 2 {
		if err := errors.Join(os.MkdirAll(quarantine, 0o700), os.WriteFile(fmt.Sprintf("%s/%x-%d-1.seg", quarantine, topic.ID[:], p), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	wantText(t, call(t, c.Nodes[1], "GET "+last, ""), 200, "logs/quarantine")
	call(t, n, "GET /v1/topics/t/erasures/unknown", "").want(t, http.StatusNotFound)
}

func TestOnlyUsersWithDeleteErase(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced(), NoSync())
	admin, writer := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("writer")
	acl := auth.ACL{Pattern: auth.Pattern{Type: auth.Topic, Name: "t", Kind: auth.Literal}, Principal: "User:writer", Host: "*", Operation: auth.Write}
	if err := n.Node().Security().AddACL(t.Context(), &auth.Identity{Principal: auth.RootPrincipal}, acl); err != nil {
		t.Fatal(err)
	}
	marker := record.Erasure{Keys: []record.KeyDigest{record.DigestOf([]byte("k"))}, Time: time.Now().UnixMilli()}
	exchangeAll(t, []*Node{n}, []exchange{
		{"PUT /v1/topics/t", `{"partitions":1}`, admin + "|" + jsonType, 201, ""},
		{"POST /v1/topics/t/records?key=k", "kept", writer, 201, ""},
		{"DELETE /v1/topics/t/records?key=k", "", writer, 403, "Delete"},
		{"POST /v1/topics/t/records?key=k&ttl=1ms", "x", writer, 403, "chronik.key.ttl.writers"},
		{"POST /v1/topics/t/batches?key=k&ttl=1ms", "x", writer + "|Content-Type: text/plain", 403, "chronik.key.ttl.writers"},
		{"POST /v1/topics/t/batches?partition=0", string(marker.Batch()), writer + "|Content-Type: application/vnd.kafka.recordbatch.v2", 400, ""},
		{"POST /v1/topics/t/records?key=k&close=true", "last", writer, 201, ""},
		{"GET /v1/topics/t/records?key=k", "", admin, 200, "kept"},
		{"PATCH /v1/topics/t", `{"configs":{"chronik.key.ttl.writers":"true"}}`, admin + "|Content-Type: application/merge-patch+json", 200, ""},
		{"POST /v1/topics/t/records?key=other&ttl=1h", "x", writer, 201, ""},
	})
}

func TestReadsOfAKeySayWhatIsMissing(t *testing.T) {
	parallel(t)
	const records = " /v1/topics/accounts/records?key="
	n := Start(t, NoSync())
	wantText(t, call(t, n, "POST"+records+"k&expect_key_offset=-1", "a"), 201, "retention.ms=-1")
	for _, value := range []string{"b", "c"} {
		produce(t, n, "accounts?key=k", value)
	}
	for i := range 5 {
		produce(t, n, fmt.Sprint("accounts?key=other-", i), "x")
	}
	wantHistory(t, n, "accounts", "k&tail=2", "bc")
	wantHistory(t, n, "accounts", "k&tail=20", "abc")
	truncated := func() bool {
		return bytes.Contains(call(t, n, "GET"+records+"k", "").body, []byte(mayBeTruncated))
	}
	if truncated() {
		t.Error("a whole history is reported as cut")
	}
	call(t, n, "DELETE /v1/topics/accounts/partitions/0/records?before=1", "").want(t, http.StatusNoContent)
	if !truncated() {
		t.Error("a cut history reads as complete")
	}
	wantText(t, call(t, n, "GET"+records+"k&tail=20", ""), 200, mayBeTruncated)
	if page := call(t, n, "GET"+records+"k&tail=2", "").body; bytes.Contains(page, []byte(mayBeTruncated)) {
		t.Errorf("a whole tail is reported as cut: %s", page)
	}
	requestErasure(t, n, "accounts/records?key=k")
	if truncated() {
		t.Error("a history that has started again is reported as cut")
	}
}

const mayBeTruncated = `"may_be_truncated":true`

func TestPagesReportAnErasureBetweenThem(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"t","partitions":2}`)
	skipFirstPurge(t, n, "t")
	for _, order := range []string{"", "&order=newest", "&order=time"} {
		var page struct {
			Cursor         string
			MayBeTruncated bool `json:"may_be_truncated"`
		}
		read := "GET /v1/topics/t/records?key=k&limit=1" + order
		for _, value := range []string{"a", "b", "c"} {
			produce(t, n, "t?key=k", value)
		}
		call(t, n, read, "").want(t, http.StatusOK).decode(t, &page)
		call(t, n, read+"&cursor="+page.Cursor, "").want(t, http.StatusOK).decode(t, &page)
		if page.MayBeTruncated {
			t.Errorf("%s: an erasure before the read is reported", read)
		}
		requestErasure(t, n, "t/records?key=k")
		produce(t, n, "t?key=k", "new")
		wantText(t, call(t, n, read+"&cursor="+page.Cursor, ""), 200, mayBeTruncated)
	}
}

// The poll reports the erasure whether it begins before or after it.
func TestLongPollReportsAnErasure(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	for range 5 {
		var page struct{ Cursor string }
		produce(t, n, "t?key=k", "old")
		call(t, n, "GET /v1/topics/t/records?key=k", "").want(t, http.StatusOK).decode(t, &page)
		var polling sync.WaitGroup
		polling.Go(func() {
			wantText(t, call(t, n, "GET /v1/topics/t/records?key=k&wait=1m&cursor="+page.Cursor, ""), 200, mayBeTruncated)
		})
		requestErasure(t, n, "t/records?key=k")
		produce(t, n, "t?key=k", "new")
		polling.Wait()
	}
}

func TestStreamsOfMovedKeys(t *testing.T) {
	parallel(t)
	const patch, write = "Content-Type: application/merge-patch+json", "POST /v1/topics/t/records?key="
	clock, advance := movableClock()
	n := Start(t, clock, NoSync())
	create(t, n, `{"name":"t","partitions":1,"configs":{"retention.ms":"-1"}}`)
	var moved []string
	for i := 0; len(moved) < 4; i++ {
		if key := fmt.Sprint("k", i); record.Partitioner("murmur2").Partition([]byte(key), 4) != 0 {
			moved = append(moved, key)
		}
	}
	old, expiring, fresh, erased := moved[0], moved[1], moved[2], moved[3]
	exchangeAll(t, []*Node{n}, []exchange{
		{write + old, "a", "", 201, ""},
		{write + expiring + "&ttl=1h", "a", "", 201, ""},
		{"DELETE /v1/topics/t/records?key=" + erased, "", "", 202, ""},
		{"POST /v1/topics/t/partitions", `{"count":4,"force":true}`, jsonType, 200, ""},
		{write + old + "&ttl=1h", "x", "", 400, "partition=0"},
		{"POST /v1/topics/t/batches?ttl=1h", `{"records":[{"key":"` + old + `","value":"x"}]}`, jsonType, 400, "partition=0"},
		{write + old + "&close=true&expect_key_offset=0", "x", "", 400, "without a condition"},
		{write + old + "&close=true&partition=0", "x", "", 400, "without a condition"},
		{write + old + "&ttl=9h&partition=0", "b", "", 201, ""},
		{"POST /v1/topics/t/batches?ttl=9h", `{"records":[{"key":"` + old + `","value":"b","partition":0}]}`, jsonType, 200, ""},
		{write + old + "&close=true", "c", "", 201, ""},
		{write + old + "&ttl=9h&partition=0", "x", "", 400, "would not erase"},
		{write + old, "x", "", 409, "stream_closed"},
		{write + fresh + "&close=true&partition=0", "x", "", 400, "without a condition"},
		{write + fresh + "&ttl=1h", "a", "", 201, ""},
		{write + expiring + "&ttl=9h", "b", "", 201, ""},
		{"PATCH /v1/topics/t", `{"configs":{"chronik.key.ttl.ms":"864000000"}}`, patch, 200, "two streams"},
		{"PUT /v1/topics/brief", `{"configs":{"chronik.key.ttl.ms":"864000000"}}`, jsonType, 201, "less than chronik.key.ttl.ms"},
	})
	advance(2 * time.Hour)
	wantHistory(t, n, "t", expiring, "b")
	wantText(t, call(t, n, "GET /v1/topics/t/records?key="+expiring, ""), 200, mayBeTruncated)
	for _, key := range []string{fresh, erased} {
		produce(t, n, "t?key="+key, "again")
		if page := call(t, n, "GET /v1/topics/t/records?key="+key, "").body; bytes.Contains(page, []byte(mayBeTruncated)) {
			t.Errorf("a history that has started again is reported as cut: %s", page)
		}
	}
}

func TestStreamedReadReportsAnErasure(t *testing.T) {
	parallel(t)
	clock, advance := movableClock()
	n := Start(t, clock, NoSync())
	create(t, n, `{"name":"t","partitions":1}`)
	skipFirstPurge(t, n, "t")
	for range 64 { // more than the connection buffers
		produce(t, n, "t?key=k", strings.Repeat("x", 512<<10))
	}
	resp, err := http.Get(n.URL + "/v1/topics/t/records?key=k&format=ndjson")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	requestErasure(t, n, "t/records?key=k")
	advance(2 * time.Second) // a read looks for erasures once a second
	body, err := io.ReadAll(resp.Body)
	if !bytes.Contains(body, []byte(mayBeTruncated)) {
		t.Errorf("a cut read ends as complete: %s, %v", body[max(len(body)-300, 0):], err)
	}
}
