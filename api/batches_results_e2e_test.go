package api_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/servertest"
)

// tally is the short answer.
type tally struct {
	Results         []struct{ Error *problem }
	Failed, Written int
}

var minimal = header{"Prefer", "return=minimal"}

// The short answer has a status that is true, and the errors with their place.
func TestShortAnswers(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	lines := header{"Content-Type", ndjson}
	many := strings.Repeat("x\n", 150)
	const good = `{"value":"a"}` + "\n"
	for _, tt := range []struct {
		name, query, body string
		as, prefer        header
		status            int
		written, failed   int
		has               string
	}{
		{"all", "", good + good, lines, minimal, 200, 2, 0, `"results":[]`},
		{"all of an array", "", `{"records":[{"value":"a"}]}`, asJSON, minimal, 200, 1, 0, `"results":[]`},
		{"accepted", "?acks=none", good, lines, minimal, 202, 1, 0, ""},
		{"none were sent", "", "\n", lines, minimal, 200, 0, 0, ""},
		{"some", "", good + "x\n" + good, lines, minimal, 207, 2, 1, `"line":2}`},
		{"other spellings", "", good + "x", lines, header{"Prefer", `wait=5, Return = "minimal"; x=1`}, 207, 1, 1, `"line":2}`},
		{"many are wrong", "", good + many, lines, minimal, 207, 1, 150, `"line":101}`},
		{"none", "", "x\n" + `{"value":`, lines, minimal, 400, 0, 0, `"line":1}`},
		{"none of an array", "?partition=0&expect_offset=99", `{"records":[{"value":"a"}]}`, asJSON, minimal, 412, 0, 0, "offset_conflict"},
		{"another preference", "", good, lines, header{"Prefer", "return=representation"}, 200, 0, 0, `"offset":`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := call(t, n, "POST /v1/topics/t/batches"+tt.query, []byte(tt.body), tt.as, tt.prefer).want(tt.status)
			var got tally
			a.decode(&got)
			if got.Written != tt.written || got.Failed != tt.failed || len(got.Results) != min(tt.failed, 100) ||
				!strings.Contains(string(a.body), tt.has) {
				t.Errorf("%s", a.body)
			}
		})
	}
	key := header{"Idempotency-Key", "k"}
	call(t, n, "POST /v1/topics/t/batches", []byte(`{"records":[{"value":"a"},{"value":"b"}]}`), asJSON, key)
	a := call(t, n, "POST /v1/topics/t/batches", []byte(`{"records":[{"value":"a"},{"value":"c"}]}`), asJSON, key, minimal)
	if a.want(http.StatusMultiStatus); !strings.Contains(string(a.body), `"index":1}`) {
		t.Errorf("%s", a.body)
	}
}

// The other names of NDJSON have no limit of size either.
func TestOtherNamesOfLines(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) {
		c.MaxBatchBytes, c.MaxRecordBytes = 1<<20, 1<<20
	}))
	create(t, n, `{"name":"t"}`)
	body := []byte(strings.Repeat(`{"value":"`+strings.Repeat("x", 1000)+"\"}\n", 2000))
	for _, name := range []string{"application/x-ndjson", "application/ndjson", "Application/JSONL; charset=utf-8"} {
		call(t, n, "POST /v1/topics/t/batches", body, header{"Content-Type", name}, minimal).want(http.StatusOK)
	}
}

// Clients that read the answer only after they have sent a long body lose
// nothing with the short one.
func TestAnswersReadAfterSending(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) {
		c.MaxInFlightBytes = 16 << 20
	}))
	create(t, n, `{"name":"t","partitions":2}`)
	clients, count := long.Size(2, 8), 100_000
	const line = "{\"value\":\"0123456789\"}\n"
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			conn := begin(t, n, "Prefer: return=minimal\r\n", count*len(line))
			defer conn.Close()
			if _, err := io.WriteString(conn, strings.Repeat(line, count)); err != nil {
				t.Error(err)
				return
			}
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			if want := fmt.Sprintf(`{"results":[],"failed":0,"written":%d}`, count); err != nil || strings.TrimSpace(string(text)) != want {
				t.Errorf("%s %.200s %v", resp.Status, text, err)
			}
		})
	}
	all.Wait()
}

// begin sends the head of a body of lines, which nobody is going to read the
// answers of for now.
func begin(t *testing.T, n *servertest.Node, headers string, length int) *net.TCPConn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(n.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	tcp := conn.(*net.TCPConn)
	_ = tcp.SetReadBuffer(4 << 10)
	if _, err := fmt.Fprintf(conn, "POST /v1/topics/t/batches HTTP/1.1\r\nHost: localhost\r\n"+
		"Content-Type: application/x-ndjson\r\n%sContent-Length: %d\r\n\r\n", headers, length); err != nil {
		t.Fatal(err)
	}
	return tcp
}

// Unread results count as bytes in flight, and leave room for other clients. One upload has a
// length, so its response is held back, and the other is chunked.
func TestUnreadResultsAreInFlight(t *testing.T) {
	t.Parallel()
	const limit, clients = 5 << 20, 2
	n := servertest.Start(t, servertest.Unchecked(), servertest.WithConfig(func(c *config.Config) {
		c.MaxInFlightBytes, c.MaxBatchBytes, c.MaxRecordBytes = limit, 64<<10, 64<<10
	}))
	create(t, n, `{"name":"t"}`)
	lines := []byte(strings.Repeat("{\"value\":\"\"}\n", 1000))
	var all sync.WaitGroup
	defer all.Wait()
	var sent atomic.Int64
	for framing, piece := range map[string][]byte{"Content-Length: 1073741824": lines, "Transfer-Encoding: chunked": chunk(lines)} {
		conn := sendHead(t, n, "HTTP/1.1", framing)
		defer conn.Close()
		_ = conn.(*net.TCPConn).SetReadBuffer(4 << 10)
		all.Go(func() {
			for {
				if _, err := conn.Write(piece); err != nil {
					return
				}
				sent.Add(1)
			}
		})
	}
	most, before, since := 0, int64(0), time.Now()
	// Until the node's bounds stop the clients, and that shows.
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline) &&
		(time.Since(since) < time.Second || most <= clients<<20); time.Sleep(50 * time.Millisecond) {
		if now := sent.Load(); now != before {
			before, since = now, time.Now()
		}
		produce(t, n, "t", "others")
		most = max(most, inFlight(t, n))
	}
	if most <= clients<<20 || most > limit/2+clients<<20 {
		t.Errorf("at most %d bytes were in flight", most)
	}
}

func inFlight(t *testing.T, n *servertest.Node) int {
	t.Helper()
	_, text, _ := strings.Cut(string(call(t, n, "GET /metrics", nil).want(http.StatusOK).body), "\nchronik_http_body_bytes_in_flight ")
	text, _, _ = strings.Cut(text, "\n")
	bytes, err := strconv.ParseFloat(text, 64)
	if err != nil {
		t.Fatal(err)
	}
	return int(bytes)
}
