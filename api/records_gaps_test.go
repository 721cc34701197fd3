package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/storage/record"
)

// rewrite puts other batches in the place of what a log holds, as compaction
// does: its end stays.
func (l *memLog) rewrite(t *testing.T, batches []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.end
	l.batches, l.index = batches, nil
	for rest := batches; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil {
			t.Fatal(err)
		}
		l.index = append(l.index, memEntry{next: h.NextOffset(), pos: len(batches) - len(rest), ts: h.MaxTimestamp})
		rest, end = rest[h.Size():], h.NextOffset()
	}
	if end != l.end {
		t.Fatalf("the log ended at %d, now at %d", l.end, end)
	}
}

// holey is a log of count offsets after years of maintenance: records and whole
// batches were removed, some batches are for brokers only. kept are the offsets
// of the records that are left.
func holey(r *rand.Rand, count int64) (batches []byte, kept []int64) {
	for from := int64(0); from < count; {
		to := min(from+1+r.Int64N(6), count)
		switch kind := r.IntN(6); {
		case kind == 0 && to < count: // nothing is left, and what follows tells so
		case kind <= 1:
			batches = record.AppendHole(batches, from, to, 0)
		case kind == 2:
			b := record.FenceControl("token", 1)
			record.Place(b, from, 0)
			batches, to = append(batches, b...), from+1
		default:
			b := record.NewBuilder(record.Codec(r.IntN(5)))
			b.Reset(from, 0)
			for o := from; o < to; o++ {
				if r.IntN(3) > 0 {
					b.AppendAt(o, 1767225600000, []byte("k"), strconv.AppendInt(nil, o, 10), nil)
					kept = append(kept, o)
				}
			}
			b.SetLastOffset(to - 1)
			batches = b.Build(batches)
		}
		from = to
	}
	return batches, kept
}

// Whatever maintenance has left of a log, each way of reading gets from any
// offset to the end, with every record that there is.
func TestReadsGetPastHoles(t *testing.T) {
	const count = 40
	broker := newLogBroker(t)
	broker.add("t", 1)
	broker.fill("t", count, 10, 100)
	h := testHandler(t, broker, nil)
	ask := func(query, accept string) *http.Response {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, get(recordsPath+query, "Accept", accept))
		if w.Code != http.StatusOK {
			t.Fatalf("%s as %s: %d %s", query, accept, w.Code, w.Body)
		}
		return w.Result()
	}
	text := func(r *http.Response) string {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	for seed := range uint64(15) {
		r := rand.New(rand.NewPCG(seed, 1))
		batches, kept := holey(r, count)
		broker.logs["t"][0].rewrite(t, batches)
		for from := range int64(count + 1) {
			i, _ := slices.BinarySearch(kept, from)
			want := kept[i:]
			start := fmt.Sprintf("?offset=%d", from)

			next, got := from, []int64{}
			for pages := 0; next < count && pages <= count; pages++ {
				var pg struct {
					Records []struct{ Offset int64 }
					Next    int64 `json:"next_offset"`
				}
				body := text(ask(fmt.Sprintf("?offset=%d&limit=%d", next, 1+r.IntN(9)), response.TypeJSON))
				if err := json.Unmarshal([]byte(body), &pg); err != nil {
					t.Fatal(err)
				}
				for _, rec := range pg.Records {
					got = append(got, rec.Offset)
				}
				next = pg.Next
			}
			if next != count || !slices.Equal(got, want) {
				t.Fatalf("seed %d, pages from %d: %v to %d, want %v", seed, from, got, next, want)
			}

			if from == count {
				continue
			}
			lines := text(ask(start, response.TypeNDJSON))
			events := text(ask(fmt.Sprintf("%s&end=%d", start, count), response.TypeSSE))
			for what, body := range map[string]string{"lines": lines, "events": events} {
				if n := strings.Count(body, `"value":`); n != len(want) || !strings.Contains(body, `"next_offset":40`) {
					t.Fatalf("seed %d, %s from %d: %d of %d records: %s", seed, what, from, n, len(want), body)
				}
			}
			for _, accept := range []string{response.TypeOctetStream, response.TypeRecordBatch} {
				resp := ask(start, accept)
				_ = text(resp)
				if end := resp.Header.Get("Log-Next-Offset") + resp.Trailer.Get("Log-Next-Offset"); end != "40" {
					t.Fatalf("seed %d, %s from %d ends at %q", seed, accept, from, end)
				}
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, get(fmt.Sprintf("%s/%d", recordsPath, from)))
			if has := len(want) > 0 && want[0] == from; has != (w.Code == http.StatusOK) {
				t.Fatalf("seed %d, record %d: %d, is there: %v", seed, from, w.Code, has)
			}
		}
	}
}

// watched reports when a reader subscribes.
type watched struct {
	*logBroker
	subscribed chan struct{}
}

func (b *watched) Subscribe(topic string, p int32, ch chan<- struct{}) (func(), error) {
	defer func() { b.subscribed <- struct{}{} }()
	return b.logBroker.Subscribe(topic, p, ch)
}

// A read that waits for a record is not ended by what is none.
func TestWaitIsForARecord(t *testing.T) {
	broker := newLogBroker(t)
	broker.add("t", 1)
	b := &watched{logBroker: broker, subscribed: make(chan struct{}, 1)}
	h := testHandler(t, b, nil)
	for i, accept := range []string{response.TypeJSON, response.TypeNDJSON, response.TypeOctetStream} {
		answer := make(chan string, 1)
		go func() {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, get(recordsPath+"?from=latest&wait=30", "Accept", accept))
			answer <- w.Body.String()
		}()
		<-b.subscribed
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		if _, err := broker.replicas["t"][0].SetFence(ctx, fmt.Sprint(i), nil); err != nil {
			t.Fatal(err)
		}
		select {
		case got := <-answer:
			t.Errorf("%s: a fence ended the wait: %s", accept, got)
		case <-time.After(50 * time.Millisecond): // it goes on, as far as can be seen
			broker.fill("t", 1, 3, 100)
			if got := <-answer; !strings.Contains(got, "vvv") {
				t.Errorf("%s: %s", accept, got)
			}
		}
		cancel()
	}
}

// trimmingRecorder deletes the start of a log when the response begins.
type trimmingRecorder struct {
	*httptest.ResponseRecorder
	log    *memLog
	before int64
}

func (w trimmingRecorder) Write(p []byte) (int, error) {
	w.log.mu.Lock()
	w.log.start = w.before
	w.log.mu.Unlock()
	return w.ResponseRecorder.Write(p)
}

func TestExportAbortsIfRecordsAreDeletedAheadOfIt(t *testing.T) {
	const count = 4000
	for query, wantAbort := range map[string]bool{"csv": true, "records": true, "csv&clamp=true": false} {
		broker := newLogBroker(t)
		broker.add("t", 1)
		broker.fill("t", count, 1000, 16<<10)
		w := trimmingRecorder{httptest.NewRecorder(), broker.logs["t"][0], count - 100}
		var ended any
		func() {
			defer func() { ended = recover() }()
			testHandler(t, broker, nil).ServeHTTP(w, get("/v1/topics/t/records?format="+query))
		}()
		lines := strings.Count(w.Body.String(), "\n")
		if w.Code != http.StatusOK || lines < 100 || lines >= count || (ended == http.ErrAbortHandler) != wantAbort {
			t.Errorf("%s: status %d and %d lines, ended by %v", query, w.Code, lines, ended)
		}
	}
}
