package watch

import (
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
)

func TestRestEndsWhenAnIntervalHasWork(t *testing.T) {
	var w Watch
	var total atomic.Int64
	first, second := w.Listen(func() {}, func() {}), w.Listen(func() {}, func() {})
	rest := w.Rest()
	w.Reads.join(domain.ReadRequest{}, &total)
	if !wake.Closed(rest) || w.Rest() != nil {
		t.Error("a watch rests with a shared read to drop")
	}
	w.EndInterval(&total)
	rest = w.Rest()
	first()
	if rest == nil || wake.Closed(rest) {
		t.Error("a watch with a listener does not rest")
	}
	second()
	if !wake.Closed(rest) || w.Rest() != nil {
		t.Error("a watch without listeners rests instead of ending")
	}
}
