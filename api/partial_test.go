package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// A stream that ends early says so in its last line, aborts its connection, or both.
func TestPartialReadNeverLooksComplete(t *testing.T) {
	for cause, last := range map[string]string{"shutdown": `{"end":{"reason":"shutdown"`, "error": `{"error":`} {
		broker := newLogBroker(t)
		id := broker.add("t", 1).ID
		cacheable := fmt.Sprintf("offset=0&end=20000&topic_id=%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
		broker.fill("t", 20_000, 200, 16<<10)
		if cause == "shutdown" {
			close(broker.draining)
		}
		routes := testHandler(t, broker, nil)
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Test-Download") != "" {
				w.Header().Set("Content-Disposition", "attachment") // as the download route does
			}
			routes.ServeHTTP(w, r)
		}))
		defer srv.Close()
		for _, tt := range []struct {
			query    string
			download string
			aborted  bool
		}{
			{"format=value", "", true},
			{"format=ndjson", "", false},
			{"format=ndjson&strict=true", "", true},
			{"format=ndjson", "yes", true},
			{"format=ndjson&" + cacheable, "", true},
		} {
			if cause == "error" {
				broker.failReads(2, server.ErrNoLeader)
			}
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL+recordsPath+"?"+tt.query, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Test-Download", tt.download)
			resp, err := srv.Client().Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.StatusCode != http.StatusOK || (err != nil) != tt.aborted ||
				tt.query != "format=value" && !strings.Contains(string(body), "\n"+last) {
				t.Errorf("%s, %+v: %s, error %v, ends with %q", cause, tt, resp.Status, err, body[max(0, len(body)-300):])
			}
		}
	}
}

// While nothing is sent, values that cannot be completed are an error response.
func TestValuesFailWithAStatus(t *testing.T) {
	broker := newLogBroker(t)
	broker.add("t", 1)
	broker.fill("t", 100_000, 1, 16<<10)
	close(broker.draining)
	w := httptest.NewRecorder()
	testHandler(t, broker, nil).ServeHTTP(w, get(recordsPath+"?format=value"))
	if w.Code != http.StatusServiceUnavailable || w.Header().Get("Trailer") != "" {
		t.Errorf("%d %v", w.Code, w.Header())
	}
}

// laggingBroker changes its leader after the first read, to one whose high watermark is lower.
type laggingBroker struct {
	*logBroker
}

func (b laggingBroker) Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
	res, err := b.logBroker.Read(ctx, req)
	if req.Offset == 0 {
		return res, err
	}
	if req.AtLeast > req.Offset {
		return server.ReadResult{}, partition.ErrOffsetNotAvailable
	}
	res.Batches, res.Offsets.HighWatermark, res.Offsets.LastStable = nil, req.Offset, req.Offset
	return res, err
}

func TestLaggingLeaderIsNotTheTail(t *testing.T) {
	broker := newLogBroker(t)
	broker.add("t", 1)
	broker.fill("t", 20_000, 200, 16<<10)
	srv := httptest.NewServer(testHandler(t, laggingBroker{broker}, nil))
	defer srv.Close()
	for _, format := range []string{"value", "recordbatch", "ndjson&strict=true"} {
		resp, err := srv.Client().Get(srv.URL + recordsPath + "?format=" + format)
		if err != nil {
			t.Fatal(err)
		}
		n, err := io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		if err == nil {
			t.Errorf("%s: %s ends normally after %d bytes", format, resp.Status, n)
		}
	}
}
