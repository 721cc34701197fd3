package write

import (
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

func TestWhenAnUploadIsHeld(t *testing.T) {
	draining := make(chan struct{})
	for name, tc := range map[string]struct {
		then func(*Batcher)
		want bool
	}{
		"it continues":        {func(*Batcher) {}, true},
		"a line is invalid":   {func(b *Batcher) { b.endless.settle(partition.ErrInvalidAppend) }, true},
		"its body has ended":  {(*Batcher).BodyEnded, false},
		"a retry has failed":  {func(b *Batcher) { b.endless.settle(server.ErrNoLeader) }, false},
		"the node shuts down": {func(b *Batcher) { b.endless.draining = closed() }, false},
	} {
		b := new(Batcher)
		if b.BodyContinues(draining); b.endless.holds() {
			t.Error("an upload is held before it has stored a line")
		}
		b.endless.settle(nil)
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
