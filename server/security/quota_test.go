package security

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// The smallest and largest possible limits are enforced too.
func TestExtremeQuotas(t *testing.T) {
	t.Parallel()
	s := start(t)
	for user, rate := range map[string]float64{"slow": 1e-9, "fast": math.MaxFloat64} {
		q := auth.Quota{User: user, Limits: map[string]float64{auth.ConsumerByteRate: rate}}
		if err := s.SetQuota(t.Context(), s.root, q, false); err != nil {
			t.Fatal(err)
		}
		who := &auth.Identity{Principal: "User:" + user}
		if n := s.Allowance(who, "", auth.ConsumerByteRate); n < 1 {
			t.Errorf("%s: an allowance of %d, which is no limit", user, n)
		}
		if wait := s.Throttle(who, "", auth.ConsumerByteRate, 1<<30); wait < 0 || wait > 0 != (rate < 1) {
			t.Errorf("%s: waits %v", user, wait)
		}
	}
}

// A client that sends many different client IDs cannot exhaust the node's memory, use up the rate limit
// buckets of another user, or reset the usage that is already recorded.
func TestClientIDsResetNoBuckets(t *testing.T) {
	t.Parallel()
	s := start(t)
	const kind = auth.ProducerByteRate
	q := auth.Quota{User: auth.DefaultEntity, ClientID: auth.DefaultEntity, Limits: map[string]float64{kind: 10}}
	if err := s.SetQuota(t.Context(), s.root, q, false); err != nil {
		t.Fatal(err)
	}
	alice, mallory := &auth.Identity{Principal: "User:alice"}, &auth.Identity{Principal: "User:mallory"}
	before := s.Throttle(alice, "app", kind, 10_000)
	s.Throttle(mallory, "app", kind, 10_000)
	var last time.Duration
	for i := range 2 * maxUserBuckets {
		last = s.Throttle(mallory, strconv.Itoa(i), kind, 1)
	}
	if last == 0 || len(s.usage.all) > maxUserBuckets+2 {
		t.Errorf("%d buckets, and the last id waits %v", len(s.usage.all), last)
	}
	for _, who := range []*auth.Identity{alice, mallory} {
		if wait := s.Throttle(who, "app", kind, 0); wait != before || wait == 0 {
			t.Errorf("%s waits %v, before %v", who.Principal, wait, before)
		}
	}
	if s.Throttle(alice, "a", kind, 10) != 0 || s.Throttle(alice, "b", kind, 10) != 0 {
		t.Error("another user's new ids share a bucket")
	}
	s.add(2 * fullSweepInterval)
	if wait := s.Throttle(mallory, "new", kind, 1); wait != 0 || len(s.usage.all) > 4 {
		t.Errorf("%d buckets after most have drained; a new id waits %v", len(s.usage.all), wait)
	}
	if wait := s.Throttle(alice, "app", kind, 0); wait != before-2*fullSweepInterval {
		t.Errorf("after the sweep alice waits %v, before %v", wait, before)
	}
}

// A negative charge (a refund) lowers the usage in a rate limit bucket, but never below zero.
func TestRefunds(t *testing.T) {
	t.Parallel()
	var b bucket
	for _, step := range []struct {
		n    float64
		wait time.Duration
	}{{30, 2 * time.Second}, {-10, time.Second}, {-1000, 0}, {20, time.Second}} {
		if wait := b.use(step.n, 10, time.Time{}); wait != step.wait {
			t.Errorf("after %v: waits %v, want %v", step.n, wait, step.wait)
		}
	}
}
