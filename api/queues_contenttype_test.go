package api

import (
	"testing"

	"github.com/chroniklog/chronik/server/queue"
)

type fixedContentTypeGate bool

func (g fixedContentTypeGate) AllowsContentType() bool { return bool(g) }

func TestContentTypeIsDescribedOnlyIfEveryNodeAcceptsIt(t *testing.T) {
	for upgraded, want := range map[fixedContentTypeGate]string{false: "", true: "record"} {
		if got := pushContentType(&queue.Push{}, upgraded); got != want {
			t.Errorf("upgraded: %t: %q, want %q", upgraded, got, want)
		}
	}
}
