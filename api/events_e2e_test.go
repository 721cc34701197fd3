package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

// message reads on to an event without a name, which is all that onmessage sees.
func (l *live) message() event {
	l.t.Helper()
	for {
		e, ok := l.next()
		if !ok {
			l.t.Fatalf("the stream ended before a message: %v", l.lines.Err())
		}
		if e.name == "" && e.data != "" {
			return e
		}
	}
}

// after comes back as EventSource does: with the same URL and the id of the last event.
func after(id string) header { return header{"Last-Event-ID", id} }

// Case 24: a stream of three records, cut after two.
func TestEventsStayOver(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	call(t, n, "POST /v1/topics/t/batches?partition=1", []byte("a\nb\nc\nd"), asText).want(http.StatusOK)
	for _, path := range []string{"/v1/topics/t/partitions/1/records", "/v1/topics/t/records"} {
		url := "GET " + path + "?limit=3&format=messages"
		l := follow(t, n, url)
		l.message()
		second := l.message()
		l.close()

		l = follow(t, n, url, after(second.id))
		if e := l.message(); !strings.Contains(e.data, `"value":"c"`) {
			t.Errorf("%s: after the second record came %s", path, e.data)
		}
		end := l.until("end")
		if e, more := l.next(); more || !strings.Contains(end.data, `"reason":"limit"`) {
			t.Errorf("%s: %+v, and then %+v", path, end, e)
		}
		if a := call(t, n, url, nil, after(end.id)).want(http.StatusNoContent); len(a.body) != 0 {
			t.Errorf("%s: %s", path, a.body)
		}
		var pg page
		call(t, n, "GET "+path+"?cursor="+end.id, nil).want(http.StatusOK).decode(&pg)
		if got := values(pg.Records); !slices.Equal(got, []string{"d"}) {
			t.Errorf("%s: the cursor reads on with %q", path, got)
		}
	}
	for _, query := range []string{"?end=2", "?until=-0s", "?max_bytes=1"} {
		url := "GET /v1/topics/t/partitions/1/records" + query
		end := follow(t, n, url, header{"Accept", sse}).until("end")
		call(t, n, url, nil, header{"Accept", sse}, after(end.id)).want(http.StatusNoContent)
	}
}

type missed struct {
	Missed []struct {
		Partition int32
		Offset    int64
		Start     int64 `json:"log_start_offset"`
	}
}

func (m missed) is(partition int32, offset, start int64) bool {
	return len(m.Missed) == 1 && m.Missed[0].Partition == partition && m.Missed[0].Offset == offset && m.Missed[0].Start == start
}

// Case 25, and what a client that says clamp is told.
func TestMissedRecordsAreTold(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	call(t, n, "POST /v1/topics/t/batches?partition=1", []byte("a\nb\nc\nd"), asText).want(http.StatusOK)
	const whole, one = "/v1/topics/t/records", "/v1/topics/t/partitions/1/records"
	ids, cursors := map[string]string{}, map[string]string{}
	for _, path := range []string{whole, one} {
		l := follow(t, n, "GET "+path+"?format=messages")
		ids[path] = l.message().id
		l.close()
		var pg page
		call(t, n, "GET "+path+"?limit=1", nil).want(http.StatusOK).decode(&pg)
		cursors[path] = pg.Cursor
	}
	call(t, n, "DELETE "+one+"?before=3", nil).want(http.StatusNoContent)
	for path, id := range ids {
		for _, form := range []string{"messages", "sse"} {
			l := follow(t, n, "GET "+path+"?format="+form, after(id))
			first, _ := l.next()
			for first.retry {
				first, _ = l.next()
			}
			var m missed
			if first.decode(t, &m); first.name != "heartbeat" || !m.is(1, 1, 3) {
				t.Errorf("%s: the first event is %+v", path, first)
			}
			next, _ := l.next()
			if !strings.Contains(next.data, `"value":"d"`) || strings.Contains(next.data, "missed") {
				t.Errorf("%s: then came %+v", path, next)
			}
			l.close()
		}
		query := path + "?cursor=" + cursors[path]
		call(t, n, "GET "+query, nil).problem(http.StatusGone, "offset_trimmed")
		var m missed
		call(t, n, "GET "+query+"&clamp=true", nil).want(http.StatusOK).decode(&m)
		if !m.is(1, 1, 3) {
			t.Errorf("%s: a page tells %+v", path, m)
		}
		lines := strings.Split(string(call(t, n, "GET "+query+"&clamp=true&format=ndjson", nil).want(http.StatusOK).body), "\n")
		var end struct{ End missed }
		if err := json.Unmarshal([]byte(lines[1]), &end); err != nil || !end.End.is(1, 1, 3) {
			t.Errorf("%s: lines end with %s", path, lines[1])
		}
		for _, form := range []string{"value", "recordbatch"} {
			if path == whole && form == "recordbatch" {
				continue
			}
			a := call(t, n, "GET "+query+"&clamp=true&format="+form, nil).want(http.StatusOK)
			if got := a.Header.Values("Log-Missed"); !slices.Equal(got, []string{`{"partition":1,"offset":1,"log_start_offset":3}`}) {
				t.Errorf("%s: the head of %s tells %q", path, form, got)
			}
		}
		live := follow(t, n, "GET "+query+"&clamp=true&follow=true")
		var beat struct{ Heartbeat missed }
		if live.lines.Scan(); json.Unmarshal(live.lines.Bytes(), &beat) != nil || !beat.Heartbeat.is(1, 1, 3) {
			t.Errorf("%s: live lines begin with %s", path, live.lines.Text())
		}
		live.close()
	}
	var m missed
	call(t, n, "GET "+whole+"?from=earliest&clamp=true", nil).want(http.StatusOK).decode(&m)
	if len(m.Missed) > 0 {
		t.Errorf("who begins with the earliest has missed nothing: %+v", m)
	}
}

// What is found missing when the head has gone is told in the trailer.
func TestMissedRecordsInTheTrailer(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":2}`)
	for p := range 2 {
		for range 4 {
			call(t, n, fmt.Sprintf("POST /v1/topics/t/records?partition=%d", p), make([]byte, 200_000)).want(http.StatusCreated)
		}
	}
	var pg page
	call(t, n, "GET /v1/topics/t/records?limit=2", nil).want(http.StatusOK).decode(&pg) // one of each
	call(t, n, "DELETE /v1/topics/t/partitions/1/records?before=3", nil).want(http.StatusNoContent)
	a := call(t, n, "GET /v1/topics/t/records?clamp=true&format=value&cursor="+pg.Cursor, nil).want(http.StatusOK)
	if got := a.Trailer.Values("Log-Missed"); !slices.Equal(got, []string{`{"partition":1,"offset":1,"log_start_offset":3}`}) ||
		len(a.body) != 4*200_001 || a.Header.Get("Log-Missed") != "" {
		t.Errorf("%d bytes, header %v, trailer %v", len(a.body), a.Header, a.Trailer)
	}
}

// Case 26: a message is a line of NDJSON. Heartbeats have a name, so that onmessage
// does not see them.
func TestMessages(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	l := follow(t, n, "GET /v1/topics/t/records?format=messages&value=json&from=latest")
	if got := l.resp.Header.Get("Content-Type"); got != sse+"; charset=utf-8" {
		t.Errorf("Content-Type %s", got)
	}
	l.until("heartbeat")
	call(t, n, "POST /v1/topics/t/records", []byte("{\n\"a\": 1}"), asJSON).want(http.StatusCreated)
	produce(t, n, "t", "two\nlines")
	lines := strings.Split(string(call(t, n, "GET /v1/topics/t/records?format=ndjson&value=json", nil).want(http.StatusOK).body), "\n")
	for i := range 2 {
		if e := l.message(); e.data != lines[i] || e.id == "" {
			t.Errorf("message %d is %+v, the line %s", i, e, lines[i])
		}
	}
}
