package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server"
)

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
