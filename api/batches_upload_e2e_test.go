package api_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

func numberedLines(format string, count int) (body []byte) {
	for i := range count {
		body = fmt.Appendf(body, format, i)
	}
	return body
}

// storedRecords is the number of records in the partitions of a topic.
func storedRecords(t testing.TB, n *servertest.Node, topic string, partitions int) (sum int64) {
	for p := range partitions {
		var at position
		call(t, n, fmt.Sprintf("GET /v1/topics/%s/partitions/%d/offsets", topic, p), nil).decode(&at)
		sum += at.HighWatermark
	}
	return sum
}

// An upload has more lines than a partition remembers single keys. Its key costs a few
// bytes per line and no allocation, which stands for any other work per line.
func TestLargeUploadCostsLittleMoreWithAKey(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	const count = 120_000
	body := numberedLines("line %d\n", count)
	allocations := func(topic string, key ...header) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		call(t, n, "POST /v1/topics/"+topic+"/batches", body, append(key, header{"Content-Type", "text/plain"})...).want(http.StatusOK)
		runtime.ReadMemStats(&after)
		return after.Mallocs - before.Mallocs
	}
	create(t, n, `{"name":"plain"}`)
	create(t, n, `{"name":"keyed"}`)
	plain := allocations("plain")
	for attempt := range 2 {
		if keyed := allocations("keyed", header{"Idempotency-Key", "file"}); keyed > plain+count/10 {
			t.Errorf("attempt %d: %d allocations with a key, %d without", attempt, keyed, plain)
		}
	}
	if got := storedRecords(t, n, "keyed", 1); got != count {
		t.Errorf("%d records, want %d", got, count)
	}
	size := map[string]int64{}
	for _, l := range n.Node().Broker().LogSizes() {
		size[l.Topic] = l.Bytes
	}
	if extra := size["keyed"] - size["plain"]; extra > 7*count {
		t.Errorf("the key takes %d bytes of the log, want at most 7 per line", extra)
	}
}

// The digests of stored lines must not depend on how a retry writes the same record.
func TestRetryDetectsEveryChangeOfALine(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	long := strings.Repeat("x", 200)
	lines := []string{
		`{"value":"a"}`, `{"value":""}`, `{"value":null}`, `{"key":"a","value":""}`, `{"key":"","value":"a"}`,
		`{"value":"a","timestamp":1700000000000}`, `{"value":"a","headers":[{"name":"n","value":""}]}`,
		`{"value":"a","headers":[{"name":"n","value":null}]}`, `{"value":"` + long + `a"}`, `{"value":"` + long + `b"}`,
	}
	for i, first := range lines {
		key := header{"Idempotency-Key", fmt.Sprint(i)}
		send := func(line string) answer {
			return call(t, n, "POST /v1/topics/t/batches", []byte(`{"records":[`+line+`]}`), asJSON, key)
		}
		want := bytes.Replace(send(first).want(http.StatusOK).body, []byte("false"), []byte("true"), 1)
		if got := send(strings.Replace(first, `:"a`, `: "\u0061`, 1)).body; !bytes.Equal(got, want) {
			t.Errorf("retry of %s: %s, want %s", first, got, want)
		}
		for _, other := range lines[i+1:] {
			send(other).problem(http.StatusUnprocessableEntity, "idempotency_mismatch")
		}
	}
}

// sendHead begins an upload to topic t on a connection of its own.
func sendHead(t *testing.T, n *servertest.Node, version, headers string) net.Conn {
	t.Helper()
	host := strings.TrimPrefix(n.URL, "http://")
	conn, err := net.Dial("tcp", host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	_, _ = fmt.Fprintf(conn, "POST /v1/topics/t/batches %s\r\nHost: %s\r\nContent-Type: %s\r\n%s\r\n\r\n", version, host, ndjson, headers)
	return conn
}

func readResponse(t *testing.T, conn net.Conn) []byte {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func chunk(b []byte) []byte { return fmt.Appendf(nil, "%x\r\n%s\r\n", len(b), b) }

// The results are far more than the sockets buffer, and the client reads none until all is stored.
func TestUploadIsStoredWhileNoResultIsRead(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) {
		c.MaxBatchBytes, c.MaxRecordBytes = 1<<20, 1<<20
	}))
	create(t, n, `{"name":"t"}`)
	const count = 200_000
	conn := sendHead(t, n, "HTTP/1.1", "Transfer-Encoding: chunked")
	if _, err := conn.Write(append(chunk(numberedLines(`{"value":"%d"}`+"\n", count)), chunk(nil)...)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all lines are stored", func() bool { return storedRecords(t, n, "t", 1) == count })
	var next int64
	for line := range bytes.Lines(readResponse(t, conn)) {
		if !bytes.HasPrefix(line, fmt.Appendf(nil, `{"partition":0,"offset":%d,`, next)) {
			t.Fatalf("result %d: %s", next, line)
		}
		next++
	}
	if next != count {
		t.Errorf("%d results, want %d", next, count)
	}
}

// nginx stops sending a body when the response begins.
//
//test:race
func TestResponseWaitsForTheBody(t *testing.T) {
	line := []byte(`{"value":"a"}` + "\n")
	length := fmt.Sprint("Content-Length: ", 3*len(line))
	for _, tt := range []struct {
		version, headers string
		line, end        []byte
	}{
		{"HTTP/1.0", length, line, nil},
		{"HTTP/1.1", length, line, nil},
		{"HTTP/1.1", "Transfer-Encoding: chunked\r\nPrefer: respond-after-body", chunk(line), chunk(nil)},
		{"HTTP/1.1", "Transfer-Encoding: chunked\r\nLog-Half-Duplex: true", chunk(line), chunk(nil)},
	} {
		n := servertest.Start(t, servertest.Unchecked())
		create(t, n, `{"name":"t"}`)
		conn := sendHead(t, n, tt.version, tt.headers)
		for sent := range int64(2) {
			_, _ = conn.Write(tt.line)
			wait.Until(t, "the line is stored", func() bool { return storedRecords(t, n, "t", 1) == sent+1 })
		}
		_ = conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if got, _ := conn.Read(make([]byte, 1)); got > 0 {
			t.Fatalf("%s, %q: the response began before the body ended", tt.version, tt.headers)
		}
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		_, _ = conn.Write(append(bytes.Clone(tt.line), tt.end...))
		if text := readResponse(t, conn); bytes.Count(text, []byte(`"offset"`)) != 3 {
			t.Errorf("%s, %q: %s", tt.version, tt.headers, text)
		}
	}
}

// HTTP clients take 207 for success, and would not retry.
//
//test:race
func TestShutdownDuringAKeyedUploadAsksForARetry(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	create(t, n, `{"name":"t"}`)
	conn := sendHead(t, n, "HTTP/1.1", "Transfer-Encoding: chunked\r\nPrefer: return=minimal\r\nIdempotency-Key: file")
	_, _ = conn.Write(chunk([]byte(`{"value":"a"}` + "\n")))
	wait.Until(t, "the line is stored", func() bool { return storedRecords(t, n, "t", 1) == 1 })
	n.Broker.Drain()
	if text := readResponse(t, conn); !bytes.Contains(text, []byte(`"status":504`)) || !bytes.Contains(text, []byte(`"outcome":"unknown"`)) {
		t.Errorf("%s", text)
	}
}

// A Kafka client copies a manifest as an ordinary header, which HTTP writes must then accept.
func TestManifestsFitTheHeaderLimit(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	create(t, n, `{"name":"t"}`)
	body := `{"records":[` + strings.Repeat(`{"value":""},`, 9_999) + `{"value":""}]}`
	call(t, n, "POST /v1/topics/t/batches", []byte(body), asJSON, header{"Idempotency-Key", "file"}).want(http.StatusOK)
	found, err := n.Broker.Read(t.Context(), server.ReadRequest{Topic: "t", MaxBytes: 1 << 20})
	var reader record.Reader
	largest := 0
	for batch, rest := []byte(nil), found.Batches; len(rest) > 0 && err == nil; {
		if batch, rest, err = record.Split(rest); err == nil {
			_, err = reader.Reset(batch, 1<<20)
		}
		for rec := (record.Record{}); err == nil && reader.Next(&rec); {
			for _, h := range rec.Headers {
				largest = max(largest, len(h.Key)+len(h.Value))
			}
		}
	}
	if err != nil || largest == 0 || largest > api.DefaultLimits().MaxHeaderBytes {
		t.Errorf("the largest header has %d bytes; %v", largest, err)
	}
}

// The copy has the same records, and remembers none of the original's keys.
func TestRecordBatchesOfKeyedWritesCanBeCopied(t *testing.T) {
	n := servertest.Start(t)
	const own = `{"value":"a","headers":[{"name":"chronik-idempotency","value":"own"}]}`
	write := func(topic string) {
		for path, body := range map[string]string{"batches": `{"records":[` + own + "," + own + `]}`, "records": "1"} {
			a := call(t, n, "POST /v1/topics/"+topic+"/"+path, []byte(body), asJSON, header{"Idempotency-Key", path})
			if a.StatusCode >= http.StatusMultipleChoices || bytes.Contains(a.body, []byte(`"duplicate":true`)) {
				t.Fatalf("%s/%s: %s", topic, path, a.body)
			}
		}
	}
	create(t, n, `{"name":"t","configs":{"compression.type":"lz4"}}`)
	create(t, n, `{"name":"copy"}`)
	write("t")
	batches := call(t, n, "GET /v1/topics/t/partitions/0/records?format=recordbatch&offset=0", nil).want(http.StatusOK).body
	call(t, n, "POST /v1/topics/copy/batches?partition=0", batches,
		header{"Content-Type", "application/vnd.kafka.recordbatch.v2"}).want(http.StatusOK)
	text := call(t, n, "GET /v1/topics/copy/records?format=ndjson", nil).body
	if bytes.Count(text, []byte("chronik-idempotency")) != 2 || bytes.Count(text, []byte(`"own"`)) != 2 {
		t.Errorf("want only the records' own headers: %s", text)
	}
	n.Restart() // keys are replayed from the log
	write("copy")
	if got := storedRecords(t, n, "copy", 1); got != 6 {
		t.Errorf("%d records, want 6", got)
	}
}

// Only the last record of a batch has the manifest before its own headers.
func TestReadsKeepARecordsOwnIdempotencyHeader(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	const own = `{"value":"a","headers":[{"name":"chronik-idempotency","value":"own"}]}`
	call(t, n, "POST /v1/topics/t/batches?partition=0", []byte(`{"records":[`+own+","+own+`]}`),
		asJSON, header{"Idempotency-Key", "file"}).want(http.StatusOK)
	for _, read := range []string{"partitions/0/records?offset=0", "records?from=earliest&order=time", "records?order=newest"} {
		text := call(t, n, "GET /v1/topics/t/"+read, nil).want(http.StatusOK).body
		if bytes.Count(text, []byte("chronik-idempotency")) != 2 || bytes.Count(text, []byte(`"own"`)) != 2 {
			t.Errorf("%s: %s", read, text)
		}
	}
}
