package raft

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
)

// The first byte of a request between nodes selects the method. Only the controller serves methods other than
// methodHello. Other nodes respond with outcomeNotLeader instead of forwarding. The comments show "request → response".
const (
	methodHello   = 'h' // JSON helloRequest → JSON helloResponse
	methodPropose = 'p' // encoded command → outcome, meta.Result
	methodAdmin   = 'a' // JSON adminRequest → outcome
	methodQuorum  = 'q' // nothing → outcome, JSON Quorum
)

// The outcome is a status code. It is the first byte of the response to every method except methodHello.
const (
	outcomeOK byte = iota
	outcomeNotLeader
	outcomeDropped
	outcomeUncertain
	outcomeBusy
	outcomeDiskFull
	outcomeUnknownNode
	outcomeLastVoter
	outcomeFailed
	outcomeNodeIDTaken
)

var outcomes = map[byte]error{
	outcomeNotLeader:   errNotLeader,
	outcomeDropped:     errDropped,
	outcomeUncertain:   errUncertain,
	outcomeBusy:        ErrBusy,
	outcomeDiskFull:    ErrDiskFull,
	outcomeUnknownNode: ErrUnknownNode,
	outcomeLastVoter:   ErrLastVoter,
	outcomeNodeIDTaken: ErrNodeIDTaken,
}

// errControllerFailed wraps the text of a controller's error that has no outcome code of its own.
var errControllerFailed = errors.New("controller refused")

// encodeResponse encodes an outcome, followed by payload on success or by the error text on failure.
func encodeResponse(payload []byte, err error) []byte {
	if err == nil {
		return append([]byte{outcomeOK}, payload...)
	}
	for code, sentinel := range outcomes {
		if errors.Is(err, sentinel) {
			return append([]byte{code}, err.Error()...)
		}
	}
	if errors.Is(err, ErrClosed) {
		return []byte{outcomeNotLeader}
	}
	return append([]byte{outcomeFailed}, err.Error()...)
}

// decodeResponse reverses encodeResponse. Its arguments are the results of Transport.Call.
func decodeResponse(b []byte, err error) ([]byte, error) {
	switch {
	case errors.Is(err, wire.ErrUnreachable):
		return nil, fmt.Errorf("%w: %w", errNotLeader, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errUncertain, err)
	case len(b) == 0:
		return nil, fmt.Errorf("%w: empty response", errUncertain)
	case b[0] == outcomeOK:
		return b[1:], nil
	}
	if sentinel := outcomes[b[0]]; sentinel != nil {
		detail, _ := strings.CutPrefix(string(b[1:]), sentinel.Error())
		if !strings.HasPrefix(detail, ": ") {
			detail = ""
		}
		return nil, fmt.Errorf("at the controller: %w%s", sentinel, detail)
	}
	return nil, fmt.Errorf("%w: %s", errControllerFailed, b[1:])
}

// Answer implements Handler.
func (n *Node) Answer(ctx context.Context, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return nil, errors.New("empty request")
	}
	body := request[1:]
	switch request[0] {
	case methodHello:
		var g helloRequest
		if err := json.Unmarshal(body, &g); err != nil {
			return nil, err
		}
		return json.Marshal(n.handleHello(g))
	case methodPropose:
		r, err := n.proposeForwarded(ctx, body)
		return encodeResponse(meta.AppendResult(nil, r), err), nil
	case methodAdmin:
		var a adminRequest
		if err := json.Unmarshal(body, &a); err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		return encodeResponse(nil, n.handleAdmin(ctx, a)), nil
	case methodQuorum:
		q, err := n.quorum()
		if err != nil {
			return encodeResponse(nil, err), nil
		}
		b, err := json.Marshal(q)
		return encodeResponse(b, err), nil
	}
	return nil, fmt.Errorf("unknown method %q; upgrade this node", request[0])
}

// proposeForwarded proposes a command that another node forwarded. It fails unless this node is the controller.
func (n *Node) proposeForwarded(ctx context.Context, raw []byte) (meta.Result, error) {
	if _, _, err := meta.Decode(raw); err != nil {
		return meta.Result{}, err
	}
	if !n.Status().Controller() {
		return meta.Result{}, errNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.ProposeTimeout)
	defer cancel()
	return n.proposeLocal(ctx, meta.RequestID(raw), raw)
}

// forward sends a command to the controller and waits for the result.
func (n *Node) forward(ctx context.Context, leader uint64, raw []byte) (meta.Result, error) {
	addr := n.addr(leader)
	if addr == "" {
		return meta.Result{}, errNotLeader
	}
	b, err := decodeResponse(n.opts.Transport.Call(ctx, addr, append([]byte{methodPropose}, raw...)))
	if err != nil {
		return meta.Result{}, err
	}
	r, err := meta.ParseResult(b)
	if err != nil {
		return r, fmt.Errorf("%w: %w", errUncertain, err)
	}
	return r, nil
}

func (n *Node) addr(raftID uint64) string {
	var addr string
	n.View(func(m *meta.Image) {
		p, _ := m.Member(raftID)
		addr = p.Addr
	})
	return addr
}
