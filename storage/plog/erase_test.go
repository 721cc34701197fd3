package plog

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func TestEraseRemovesTrimmedRecords(t *testing.T) {
	ctx, k := context.Background(), newKit(t, Config{})
	k.add(rec(1, "ada", secret))
	k.add(rec(1, "ada", secret), rec(1, "bob", "stays"))
	k.checkpoint()
	noError(t, k.l.Trim(ctx, 2))
	noError(t, k.l.Erase(ctx, new(record.Erasures), func(func(from, to int64)) error { return nil }))
	noError(t, k.s.Wipe(ctx))
	k.crash(1, Config{})
	if last, _ := table(t, k.l); last["bob"] != "stays" || k.l.StartOffset() != 2 || len(filesWith(t, k.fs, "data", secret)) > 0 {
		t.Errorf("the log starts at %d with %v, and the record is in %v", k.l.StartOffset(), last, filesWith(t, k.fs, "data", secret))
	}
}

func TestEraseRewritesOnlySegmentsWithTheKey(t *testing.T) {
	ctx, cfg := context.Background(), Config{SegmentBytes: 4 << 10}
	k := newKit(t, cfg)
	for i := range 10 {
		for j := range 20 {
			k.add(rec(1, fmt.Sprint(i, "-", j), fmt.Sprintf("%200d", j)))
		}
		if k.checkpoint(); i == 2 {
			k.add(rec(1, "ada", secret))
			k.add(rec(1, "ada", secret))
		}
	}
	k.add(rec(1, "ada", secret), rec(1, "bob", "stays")) // This batch is only in the journal.
	var erased record.Erasures
	end := k.l.EndOffset()
	erased.Add(end, &record.Erasure{Keys: []record.KeyDigest{record.DigestOf([]byte("ada"))}})
	everywhere := func(visit func(from, to int64)) error {
		visit(0, end)
		return nil
	}

	k.f.add(rec(1, "ada", "again"))
	k.f.wait(t, end+1)
	before := k.l.Revision()
	if err := k.l.Erase(ctx, &erased, everywhere); !errors.Is(err, ErrUnstable) {
		t.Fatalf("a segment with an uncommitted record is rewritten: %v", err)
	}
	k.l.SetHighWatermark(end + 1)
	noError(t, k.l.Erase(ctx, &erased, everywhere))
	if n := k.l.Revision().Rewrites - before.Rewrites; n != 2 {
		t.Errorf("%d segments were rewritten, want 2", n)
	}
	noError(t, k.s.Wipe(ctx))
	k.l.AdvanceErased(0, end+1, before)
	k.checkpoint()

	k.crash(1, cfg)
	if last, records := table(t, k.l); records != 202 || last["ada"] != "again" || last["bob"] != "stays" || k.l.ErasedOffset() != end+1 {
		t.Errorf("%d records, ada=%q, bob=%q, erased to %d", records, last["ada"], last["bob"], k.l.ErasedOffset())
	}
	if names := filesWith(t, k.fs, "data", secret); len(names) > 0 {
		t.Errorf("the record is still in %v", names)
	}
}
