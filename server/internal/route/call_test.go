package route_test

import (
	"context"
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/peer/peertest"
)

type oneService struct {
	*forward.Client
	method peer.Method
}

func (s oneService) Send(ctx context.Context, _ server.NodeID, request []byte) ([]byte, error) {
	return s.Call(ctx, s.method, request)
}

func TestOnlyAMissingServiceIsAnEarlierRelease(t *testing.T) {
	fail := func(_ context.Context, text string) (int, error) { return 0, errors.New(text) }
	handler := &forward.Handler{Errors: server.ForwardedErrors(), Groups: forward.Services{ByMethod: map[peer.Method]forward.ServeFunc{
		forward.MethodMirrors: func(ctx context.Context, request []byte) ([]byte, error) {
			return route.Serve(ctx, request, forward.ErrMalformed, fail)
		},
	}}}
	client := &forward.Client{Peer: peertest.Connect(t, handler), Errors: handler.Errors}
	for _, c := range []struct {
		method             peer.Method
		request            any
		earlier, malformed bool
	}{
		{forward.MethodStoreCheck, "", true, true},
		{forward.MethodMirrors, 7, false, true},
		{forward.MethodMirrors, "the source: unknown method", false, false},
	} {
		_, err := route.Send[int](t.Context(), oneService{client, c.method}, 2, c.request)
		if err == nil || errors.Is(err, route.ErrEarlierRelease) != c.earlier || errors.Is(err, forward.ErrMalformed) != c.malformed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
