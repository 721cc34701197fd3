package api

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

// pausedWriter is a client that reads nothing.
type pausedWriter struct {
	*httptest.ResponseRecorder
	blocked, abort func()
	aborted        chan struct{}
}

func (w *pausedWriter) Write([]byte) (int, error) {
	w.blocked()
	<-w.aborted
	return 0, os.ErrDeadlineExceeded
}

func (w *pausedWriter) SetWriteDeadline(at time.Time) error {
	if !at.IsZero() && at.Before(time.Now()) {
		w.abort()
	}
	return nil
}

func TestPausedReadersMakeRoomForOthers(t *testing.T) {
	broker := newLogBroker(t)
	broker.add("t", 1)
	broker.fill("t", 2000, 1000, 900<<10)
	var cases sync.WaitGroup
	for _, path := range []string{
		recordsPath + "?limit=1000", recordsPath + "?format=ndjson", recordsPath + "?format=sse&end=2000", recordsPath + "/7",
		"/v1/topics/t/records?order=time&limit=1000",
	} {
		h := testHandler(t, broker, func(d *Deps) { d.Limits.MaxInFlightBytes = 8 << 20 })
		count := func() int {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, get(path))
			return strings.Count(w.Body.String(), strings.Repeat("v", 1000))
		}
		cases.Go(func() {
			const readers = 20 // their batches alone exceed the budget
			want, ended := count(), make(chan any, readers)
			var clients []*pausedWriter
			for range readers {
				blocked, aborted := make(chan struct{}), make(chan struct{})
				w := &pausedWriter{httptest.NewRecorder(), sync.OnceFunc(func() { close(blocked) }), sync.OnceFunc(func() { close(aborted) }), aborted}
				clients = append(clients, w)
				go func() {
					defer func() { ended <- recover() }()
					h.ServeHTTP(w, get(path))
				}()
				<-blocked
			}
			if got := count(); got != want || got == 0 {
				t.Errorf("%s: %d records, want %d", path, got, want)
			}
			for _, w := range clients {
				w.abort()
			}
			aborted := false
			for range readers {
				aborted = <-ended == http.ErrAbortHandler || aborted
			}
			if !aborted {
				t.Errorf("%s: no paused response was aborted", path)
			}
		})
	}
	cases.Wait()
}
