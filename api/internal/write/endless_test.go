package write

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// A retry of an older batch would not get its offset.
func TestOwnProducersKeepFewBatchesInFlight(t *testing.T) {
	_, q := script(nil)
	q.endless = new(endlessBody)
	var ops []*appendOp
	var resolvers []func(partition.Appended, error)
	for range 3 * maxInFlight {
		op := &appendOp{ownProducer: true, idempotent: true, send: func(partition.Pin, partition.Link) (*replica.Pending, error) {
			pending, resolve := replica.NewRelayed()
			resolvers = append(resolvers, resolve)
			return pending, nil
		}}
		q.add(op)
		ops = append(ops, op)
	}
	for i, op := range ops {
		if inFlight := len(resolvers) - i; inFlight > maxInFlight || i%maxInFlight == 0 && inFlight != maxInFlight {
			t.Fatalf("%d batches are in flight after %d", inFlight, i)
		}
		resolvers[i](partition.Appended{Offset: int64(i), Duplicate: true}, nil)
		if op.wait(t.Context()); op.err != nil || op.appended.Duplicate {
			t.Fatalf("batch %d: %+v, %v", i, op.appended, op.err)
		}
	}
}

func TestWhenAnUploadIsHeld(t *testing.T) {
	draining := make(chan struct{})
	for name, tc := range map[string]struct {
		then func(*Batcher)
		want bool
	}{
		"it continues":        {func(*Batcher) {}, true},
		"a line is invalid":   {func(b *Batcher) { _ = b.endless.settle(&appendOp{}, partition.ErrInvalidAppend) }, true},
		"its body has ended":  {(*Batcher).BodyEnded, false},
		"a retry has failed":  {func(b *Batcher) { _ = b.endless.settle(&appendOp{}, server.ErrNoLeader) }, false},
		"the node shuts down": {func(b *Batcher) { b.endless.draining = closed() }, false},
		"its sequence has a gap": {func(b *Batcher) {
			if err := b.endless.settle(&appendOp{ownProducer: true}, partition.ErrSequenceGap); !errors.Is(err, errAfterRejection) {
				t.Errorf("the gap is reported as %v", err)
			}
		}, false},
	} {
		b := new(Batcher)
		if b.BodyContinues(draining); b.endless.holds() {
			t.Error("an upload is held before it has stored a line")
		}
		_ = b.endless.settle(&appendOp{}, nil)
		if tc.then(b); b.endless.holds() != tc.want {
			t.Errorf("%s: held is %t", name, !tc.want)
		}
	}
}

func closed() <-chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}
