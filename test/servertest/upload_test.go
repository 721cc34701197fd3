package servertest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/test/wait"
)

// lineAt is the result of a line of an upload.
type lineAt struct {
	Partition         int32
	Offset, Timestamp int64
	Duplicate         bool
	Error             *struct{ Code string }
}

// uploadLines are count lines, a third of which have a record key.
func uploadLines(count int) (lines []string) {
	for i := range count {
		if lines = append(lines, fmt.Sprintf(`{"value":"v%d"}`, i)); i%3 == 0 {
			lines[i] = fmt.Sprintf(`{"key":"k%d","value":"v%d"}`, i, i)
		}
	}
	return lines
}

// upload sends lines under one Idempotency-Key.
func upload(t *testing.T, n *Node, topic string, lines []string) []lineAt {
	t.Helper()
	a := call(t, n, "POST /v1/topics/"+topic+"/batches", strings.Join(lines, "\n"),
		"Content-Type: application/x-ndjson", "Idempotency-Key: file")
	a.want(t, http.StatusOK)
	return decodeResults(t, strings.NewReader(string(a.body)))
}

func decodeResults(t *testing.T, body io.Reader) (results []lineAt) {
	t.Helper()
	for dec := json.NewDecoder(body); dec.More(); {
		var r lineAt
		if err := dec.Decode(&r); err != nil {
			t.Fatal(err)
		}
		results = append(results, r)
	}
	return results
}

// wantRetry checks the results of a retry against those of the attempt before.
func wantRetry(t *testing.T, before, now []lineAt, count int) {
	t.Helper()
	if len(now) != count {
		t.Fatalf("%d results, want %d", len(now), count)
	}
	for i, got := range now {
		if i >= len(before) || before[i].Error != nil {
			if got.Error != nil || got.Duplicate {
				t.Fatalf("line %d is new, but its result is %+v %+v", i+1, got, got.Error)
			}
			continue
		}
		want := before[i]
		if want.Duplicate = true; got != want {
			t.Fatalf("line %d: %+v %+v, want %+v", i+1, got, got.Error, want)
		}
	}
}

// wantStoredOnce checks that a topic has exactly the values of uploadLines, without headers.
func wantStoredOnce(t *testing.T, n *Node, topic string, count int) {
	t.Helper()
	text := string(call(t, n, "GET /v1/topics/"+topic+"/records?format=ndjson", "").body)
	seen := map[string]bool{}
	for _, part := range strings.Split(text, `"value":"`)[1:] {
		value, _, _ := strings.Cut(part, `"`)
		if seen[value] {
			t.Fatalf("%s is stored twice", value)
		}
		seen[value] = true
	}
	if len(seen) != count || strings.Contains(text, "chronik-idempotency") {
		t.Fatalf("%d records, want %d without the manifest", len(seen), count)
	}
}

// Each attempt is longer than the last, has other batch boundaries, and meets another cluster.
func TestUploadIsStoredOnceThroughClusterChanges(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked())
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":3,"configs":{"compression.type":"lz4"}}`)
	lines := uploadLines(9000)
	broken := slices.Clone(lines[:2500])
	broken[7], broken[1200] = `{"valeu":"v7"}`, "not JSON"
	last := upload(t, c.Nodes[0], "t", broken)
	retry := func(n *Node, count int) {
		t.Helper()
		now := upload(t, n, "t", lines[:count])
		wantRetry(t, last, now, count)
		last = now
	}
	lines[0] = "\n" + `{"heartbeat":{}}` + "\n" + lines[0] + strings.Repeat(" ", 5000)
	retry(c.Nodes[1], 4500)
	call(t, c.Nodes[2], "POST /v1/topics/t/partitions", `{"count":7}`, jsonType).want(t, http.StatusOK)
	retry(c.Nodes[2], 6000)
	call(t, c.Nodes[2], "PATCH /v1/topics/t", `{"configs":{"chronik.partitioner":"crc32"}}`, jsonType).want(t, http.StatusOK)
	for id := range int32(3) {
		makeLeader(t, c, "t", id+1)
		retry(c.Nodes[(id+1)%3], 7000+1000*int(id))
	}
	lines[4] = `{"value":"changed"}`
	for _, n := range c.Nodes {
		got := upload(t, n, "t", lines[:6])
		if got[4].Error == nil || got[4].Error.Code != "idempotency_mismatch" || !got[5].Duplicate {
			t.Errorf("a changed line: %+v", got)
		}
	}
	wantStoredOnce(t, c.Nodes[0], "t", len(lines))
}

//test:quick
func TestUploadIsStoredOnceThroughRestarts(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked())
	create(t, n, `{"name":"t","configs":{"message.timestamp.type":"LogAppendTime","max.message.bytes":"2000"}}`)
	lines := uploadLines(1000)
	first := upload(t, n, "t", lines[:500])
	n.Restart() // the manifests are replayed from the log
	second := upload(t, n, "t", lines[:777])
	wantRetry(t, first, second, 777)
	wantStoredOnce(t, n, "t", 777)
	if a := call(t, n, "DELETE /v1/topics/t/partitions/0/records?before=777", ""); a.StatusCode >= 300 {
		t.Fatalf("trim: %s", a.body)
	}
	n.Restart() // only the snapshot has them now
	wantRetry(t, second, upload(t, n, "t", lines), len(lines))
	wantStoredOnce(t, n, "t", len(lines)-777)
}

func TestIdempotencyWindowMetric(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked(), WithTuning(node.Tuning{Broker: server.Tuning{Partition: partition.Limits{UploadBytes: 1000}}}))
	create(t, n, `{"name":"t","configs":{"max.message.bytes":"2000"}}`)
	whole := func() bool {
		return strings.Contains(string(call(t, n, "GET /metrics", "").body), "\nchronik_idempotency_window_seconds 86400\n")
	}
	if !whole() {
		t.Error("the window of a new node is not 24 hours")
	}
	upload(t, n, "t", uploadLines(1000))
	wait.Until(t, "the window shrinks", func() bool { return !whole() })
	// The retry is larger than the window.
	a := call(t, n, "POST /v1/topics/t/batches", strings.Join(uploadLines(1000), "\n"),
		"Content-Type: application/x-ndjson", "Idempotency-Key: file")
	if !strings.Contains(string(a.body), "duplicate_sequence") {
		t.Errorf("%.300s", a.body)
	}
	wantStoredOnce(t, n, "t", 1000)
}

// Earlier releases store line i of an upload as a single record with the key "file#i".
func TestUploadBegunByAnEarlierRelease(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked())
	create(t, n, `{"name":"t","partitions":8}`)
	lines, before := uploadLines(200), make([]lineAt, 6)
	before[0].Error = &struct{ Code string }{"no_leader"} // the first line has failed
	for i := 1; i < len(before); i++ {
		target := "POST /v1/topics/t/records"
		if i%3 == 0 {
			target += fmt.Sprint("?key=k", i)
		}
		a := call(t, n, target, fmt.Sprint("v", i), fmt.Sprint("Idempotency-Key: file#", i))
		if err := json.Unmarshal(a.body, &before[i]); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		n.Restart()
		now := upload(t, n, "t", lines)
		wantRetry(t, before, now, len(lines))
		before = now
	}
	wantStoredOnce(t, n, "t", len(lines))
}

// The upload has both line keys and manifests, and each attempt meets another layout.
func TestUploadBegunByAnEarlierReleaseThroughLayoutChanges(t *testing.T) {
	parallel(t)
	for _, first := range []string{"", `{"count":5}`} { // a change before the first manifest
		n := Start(t, Unchecked())
		create(t, n, `{"name":"t","partitions":4}`)
		lines, before := uploadLines(500), make([]lineAt, 2)
		for i, query := range []string{"?key=k0", ""} {
			a := call(t, n, "POST /v1/topics/t/records"+query, fmt.Sprint("v", i), fmt.Sprint("Idempotency-Key: file#", i))
			if err := json.Unmarshal(a.body, &before[i]); err != nil {
				t.Fatal(err)
			}
		}
		for i, change := range []string{first, `{"count":11}`, "", `{"configs":{"chronik.partitioner":"crc32"}}`, ""} {
			if strings.Contains(change, "count") {
				call(t, n, "POST /v1/topics/t/partitions", change, jsonType).want(t, http.StatusOK)
			} else if change != "" {
				call(t, n, "PATCH /v1/topics/t", change, jsonType).want(t, http.StatusOK)
			}
			now := upload(t, n, "t", lines[:100*(i+1)])
			wantRetry(t, before, now, 100*(i+1))
			before = now
		}
		wantStoredOnce(t, n, "t", len(lines))
	}
}

// A stream begins while a partition that may have line keys is offline.
//
//test:race
func TestUploadStreamRecoversWithAPartition(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, Unchecked())
	n, lines := c.Nodes[0], uploadLines(300)
	create(t, n, `{"name":"t","partitions":3,"replication_factor":1}`)
	led := func(p int32) server.Leader { l, _ := n.Broker.Leader("t", p); return l }
	all := []int32{0, 1, 2}
	healthy := slices.IndexFunc(all, func(p int32) bool { return led(p).Here })
	lines[0] = fmt.Sprintf(`{"partition":%d,"value":"v0"}`, healthy)
	upload(t, n, "other", lines[1:2]) // waits until the nodes have agreed on manifests
	c.Stop(c.Nodes[2])

	body, typed := io.Pipe()
	defer typed.Close()
	req, err := http.NewRequestWithContext(t.Context(), "POST", n.URL+"/v1/topics/t/batches",
		io.MultiReader(strings.NewReader(lines[0]+"\n"), body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {"file"}}
	resp, err := http.DefaultClient.Do(req) // returns with the first result
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all partitions have a leader", func() bool {
		return !slices.ContainsFunc(all, func(p int32) bool { return led(p).Node == 0 })
	})
	_, _ = io.WriteString(typed, strings.Join(lines[1:], "\n"))
	_ = typed.Close()
	results := decodeResults(t, resp.Body)
	wantRetry(t, nil, results, len(lines))
	wantRetry(t, results, upload(t, c.Nodes[1], "t", lines), len(lines))
}

//test:quick
//test:race
func TestSpilledKeysSurviveAKillAndLeaveWithTheirTopic(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked(), WithTuning(node.Tuning{IdempotencyBytes: 1 << 10}))
	create(t, n, `{"name":"t","partitions":4,"configs":{"max.message.bytes":"2000"}}`)
	spilled := func() bool {
		return !strings.Contains(string(call(t, n, "GET /metrics", "").body), "\nchronik_idempotency_disk_bytes 0\n")
	}
	lines := uploadLines(1000)
	first := upload(t, n, "t", lines)
	wait.Until(t, "keys are on disk", spilled)
	n.Kill()
	n.Restart()
	wantRetry(t, first, upload(t, n, "t", lines), len(lines))
	wantStoredOnce(t, n, "t", len(lines))
	call(t, n, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	wait.Until(t, "the files are removed", func() bool { return !spilled() })
}
