package storecheck

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
)

type failingPeers struct{ err error }

func (p failingPeers) Send(context.Context, domain.NodeID, []byte) ([]byte, error) { return nil, p.err }

func TestPeerErrorsNameTheCause(t *testing.T) {
	for want, err := range map[string]error{
		"the node runs an earlier release: upgrade it": fmt.Errorf("%w: unknown method", forward.ErrMalformed),
		"the node is unreachable: refused":             fmt.Errorf("%w: %w", forward.ErrUnreachable, errors.New("refused")),
	} {
		if got := New(1, nil, failingPeers{err}).Check(t.Context(), []domain.NodeInfo{{ID: 2, Alive: true}}); got[0].Error != want {
			t.Errorf("%+v, want %q", got, want)
		}
	}
}
