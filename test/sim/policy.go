package sim

import (
	"context"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
)

// policy is what becomes of a partition's old records.
type policy int

const (
	keeps    policy = iota // all of them
	bounded                // the newest bytes
	compacts               // the last one of each key
)

// drawPolicies gives each partition one.
func (w *world) drawPolicies() {
	for range w.o.Partitions {
		p := pick(w, keeps, keeps, keeps, bounded, compacts)
		if w.profile.throttle > 0 && w.chance(0.8) { // only these change while they are copied
			p = compacts
		}
		w.policies = append(w.policies, p)
	}
}

// logConfig is what it means to the logs, which are small: there is something
// to do.
func (w *world) logConfig(p int32) plog.Config {
	cfg := plog.Config{SegmentBytes: w.profile.segmentBytes, Delete: true, MinDirtyRatio: 0.2, DeleteRetention: w.profile.deleteRetention}
	switch w.policies[p] {
	case bounded:
		cfg.RetentionBytes = 40 << 10
	case compacts:
		cfg.Compact, cfg.Delete = true, false
	}
	return cfg
}

// drawKey is the key of a record, "" for none.
func (w *world) drawKey(p int32) string {
	if w.policies[p] != compacts {
		return ""
	}
	return fmt.Sprintf("k%d", w.rng.IntN(20))
}

// keyOf is the key in a record's digest.
func keyOf(digest string) string {
	key, _, _ := strings.Cut(digest, "=")
	return key
}

// maintain is the store's care for old records.
func (n *node) maintain() {
	if err := n.store.Maintain(context.Background()); err != nil && !n.disk.dead && !vfs.IsFull(err) {
		n.w.fail("%v: maintenance: %w", n, err)
	}
}
