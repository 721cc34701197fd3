package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// newLeader is a partition whose leader changes after some reads. The new leader's high
// watermark is too low until Offsets has waited for it.
type newLeader struct {
	*logBroker
	reads, changeAt int
	low             int64
	caughtUp, stuck bool
}

func (l *newLeader) Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	o, err := l.logBroker.Offsets(ctx, topic, p)
	if l.reads > l.changeAt {
		if l.stuck {
			return o, partition.ErrOffsetNotAvailable
		}
		l.caughtUp = true
		o.LeaderEpoch++
	}
	return o, err
}

func (l *newLeader) Read(ctx context.Context, r server.ReadRequest) (server.ReadResult, error) {
	r.MaxBytes = 1
	res, err := l.logBroker.Read(ctx, r)
	if l.reads++; l.reads <= l.changeAt {
		return res, err
	}
	if res.Offsets.LeaderEpoch++; !l.caughtUp {
		if res.Offsets.HighWatermark, res.Offsets.LastStable = l.low, l.low; r.Offset >= l.low {
			res.Batches = nil
		}
	}
	return res, err
}

// A read does not take a new leader's low high watermark for the end of the log.
func TestReadPastANewLeadersWatermark(t *testing.T) {
	b := newLogBroker(t)
	b.add("t", 1)
	for range 10 {
		b.fill("t", 1, 1, 1000)
	}
	for _, tt := range []struct {
		query    string
		changeAt int
		stuck    bool
		records  int
		contains string
	}{
		{"offset=0", 0, false, 10, `"more":false`},
		{"offset=0&limit=5", 0, false, 5, `"more":true`},
		{"offset=0", 0, true, 5, `"more":true`},
		{"offset=5", 0, true, 0, `"retryable":true`},
		{"format=ndjson", 2, false, 10, `"reason":"tail"`},
		{"format=ndjson", 2, true, 5, `{"error":`},
		{"order=time", 2, false, 10, `"more":false`},
		{"order=newest", 2, false, 10, `"more":false`},
	} {
		w, r := httptest.NewRecorder(), get("/v1/topics/t/partitions/0/records?"+tt.query)
		testHandler(t, &newLeader{logBroker: b, changeAt: tt.changeAt, low: 5, stuck: tt.stuck}, nil).ServeHTTP(w, r)
		if body := w.Body.String(); strings.Count(body, `"value":`) != tt.records || !strings.Contains(body, tt.contains) {
			t.Errorf("%+v: %s", tt, body)
		}
	}
}

// newLeaderBroker serves its first read before it has learned the watermark.
type newLeaderBroker struct {
	*logBroker
	learned atomic.Bool
}

func (b *newLeaderBroker) Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
	res, err := b.logBroker.Read(ctx, req)
	if !b.learned.Swap(true) {
		res.Batches, res.Offsets.HighWatermark, res.Offsets.LastStable = nil, 0, 0
	}
	return res, err
}

func TestBatchesBelowTheReportedWatermarkAreSent(t *testing.T) {
	broker := &newLeaderBroker{logBroker: newLogBroker(t)}
	broker.add("t", 1)
	broker.fill("t", 3, 10, 100)
	w := httptest.NewRecorder()
	testHandler(t, broker, nil).ServeHTTP(w, get(recordsPath+"?offset=0&format=recordbatch"))
	if hw := w.Header().Get("Log-High-Watermark"); w.Code != http.StatusOK || hw != "3" || w.Body.Len() == 0 {
		t.Errorf("status %d with watermark %s and %d bytes", w.Code, hw, w.Body.Len())
	}
}
