package upload

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
)

// pipedClient is a recorder whose request body fails at a read deadline in the past, like a connection.
type pipedClient struct {
	*httptest.ResponseRecorder
	body *io.PipeWriter
}

func (c pipedClient) SetReadDeadline(at time.Time) error {
	if at.Before(time.Now()) {
		c.body.CloseWithError(os.ErrDeadlineExceeded)
	}
	return nil
}

func TestSlowUploadThatStoresNothingFails(t *testing.T) {
	for _, c := range []struct {
		name               string
		length, halfDuplex bool
		lines              int
		pause, want        time.Duration // after each line; until the response
	}{
		{name: "Content-Length", length: true, lines: 3, pause: time.Hour, want: 3 * time.Hour},
		{name: "half duplex", halfDuplex: true, lines: 3, pause: time.Hour, want: 3 * time.Hour},
		{name: "chunked", lines: 6, pause: 2 * time.Second, want: 12 * time.Second},
		{name: "a client that waits for the result", lines: 1, pause: time.Hour, want: failureIdle},
		{name: "an endless pipe", lines: 100, pause: 1700 * time.Millisecond, want: failureWait},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const line = `{"log":"started"}` + "\n"
				body, in := io.Pipe()
				sent := make(chan struct{})
				go func() {
					defer close(sent)
					defer in.Close()
					for range c.lines {
						_, _ = io.WriteString(in, line) // fails once the upload is stopped
						time.Sleep(c.pause)
					}
				}()
				w, r := pipedClient{httptest.NewRecorder(), in}, httptest.NewRequest(http.MethodPost, "/", body)
				if c.length {
					r.ContentLength = int64(c.lines * len(line))
				}
				u := &Upload{W: w, R: r, Request: &write.Request{}, NewResponse: func(w http.ResponseWriter, f response.Format) *response.Writer {
					return response.NewWriter(w, f, time.Minute, time.Now)
				}}
				start := time.Now()
				err := u.Stream(StreamOptions{
					Writer: &write.Writer{Now: time.Now}, HalfDuplex: c.halfDuplex, MaxPendingBytes: 1 << 20, ReadTimeout: 2 * time.Hour,
					Authorize: func() error { return nil }, Refresh: func() {},
				})
				if took := time.Since(start); err != nil || w.Code != http.StatusBadRequest || took != c.want ||
					!strings.Contains(w.Body.String(), "format=value") {
					t.Errorf("%d after %v, want 400 after %v: %v %s", w.Code, took, c.want, err, w.Body)
				}
				<-sent
			})
		})
	}
}

// Its client reads only after the body, so it would never learn that nothing more is stored.
func TestEndlessUploadEndsAfterTemporaryFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, in := io.Pipe()
		go func() { _, _ = io.WriteString(in, `{"value":"a"}`+"\n") }()
		w := pipedClient{httptest.NewRecorder(), in}
		u := &Upload{
			W: w, R: httptest.NewRequest(http.MethodPost, "/", body), Request: &write.Request{}, Minimal: true,
			NewResponse: func(w http.ResponseWriter, f response.Format) *response.Writer {
				return response.NewWriter(w, f, time.Minute, time.Now)
			},
		}
		start := time.Now()
		err := u.Stream(StreamOptions{
			Writer: &write.Writer{Now: time.Now}, MaxPendingBytes: 1 << 20, ReadTimeout: time.Hour, Text: &recordjson.Record{Partition: server.AnyPartition},
			Authorize: func() error { return nil }, Refresh: func() {}, CreateTopic: func() error { return server.ErrNoLeader },
		})
		if took := time.Since(start); err != nil || w.Code != http.StatusServiceUnavailable || took != haltIdle {
			t.Errorf("%d after %v, want 503 after %v: %v %s", w.Code, took, haltIdle, err, w.Body)
		}
	})
}
