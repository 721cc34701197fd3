package watch

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
)

func TestRestEndsWhenAnIntervalHasWork(t *testing.T) { synctest.Test(t, checkRest) }

func checkRest(t *testing.T) {
	var w Watch
	var total atomic.Int64
	first, second := w.Listen(func() {}, func() {}), w.Listen(func() {}, func() {})
	rest := w.Rest(time.Second)
	w.Reads.join(domain.ReadRequest{}, &total)
	if !wake.Closed(rest) || w.Rest(time.Second) != nil {
		t.Error("a watch rests with a shared read to drop")
	}
	w.EndInterval(&total)
	rest = w.Rest(time.Second)
	first()
	if rest == nil || wake.Closed(rest) {
		t.Error("a watch with a listener does not rest")
	}
	second()
	renewed := w.Listen(func() {}, func() {})
	time.Sleep(2 * time.Second)
	if wake.Closed(rest) {
		t.Error("a renewed long poll ends the rest")
	}
	renewed()
	time.Sleep(2 * time.Second)
	if !wake.Closed(rest) || w.Rest(time.Second) != nil {
		t.Error("a watch without listeners rests instead of ending")
	}
}

func TestListenersAreNotifiedUntilTheyCancel(t *testing.T) {
	var w Watch
	var notified []int
	cancels := make([]func(), 20)
	for i := range cancels {
		cancels[i] = w.Listen(func() { notified = append(notified, i) }, func() {})
	}
	w.Notify()
	if len(notified) != len(cancels) || !slices.IsSorted(notified) {
		t.Errorf("notified %v, want the order of arrival", notified)
	}
	want := notified
	for _, i := range []int{3, 19, 3, 17, 0, 18, 19} { // also twice, the last listener, and listeners that have moved
		cancels[i]()
		want, notified = slices.DeleteFunc(want, func(n int) bool { return n == i }), nil
		w.Notify()
		if slices.Sort(notified); !slices.Equal(notified, want) {
			t.Fatalf("after %d has canceled: notified %v, want %v", i, notified, want)
		}
	}
}
