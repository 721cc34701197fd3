package raft

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// proposal is a command that is submitted to this node's core.
type proposal struct {
	id   meta.ID
	cmd  []byte
	term uint64     // the only term in which it may enter the log; 0: any
	done chan reply // buffered
}

type reply struct {
	result meta.Result
	err    error
}

// waiters tracks the proposals that await a result. Concurrent attempts of the same request share one result.
type waiters struct {
	mu      sync.Mutex
	pending map[meta.ID][]*proposal

	applied  uint64 // used only by the event loop
	advanced broadcast
}

func (w *waiters) init() {
	w.pending = map[meta.ID][]*proposal{}
	w.advanced.init()
}

// setApplied wakes the callers of Await. It must be called after Status shows the applied index.
func (w *waiters) setApplied(applied uint64) {
	if applied != w.applied {
		w.applied = applied
		w.advanced.signal()
	}
}

func (w *waiters) add(p *proposal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending[p.id] = append(w.pending[p.id], p)
}

func (w *waiters) remove(p *proposal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	list := w.pending[p.id]
	if i := slices.Index(list, p); i >= 0 {
		list = append(list[:i:i], list[i+1:]...)
	}
	if len(list) == 0 {
		delete(w.pending, p.id)
		return
	}
	w.pending[p.id] = list
}

func (w *waiters) take(id meta.ID) []*proposal {
	w.mu.Lock()
	defer w.mu.Unlock()
	list := w.pending[id]
	delete(w.pending, id)
	return list
}

// resolve delivers an applied command's result to every proposal with that request id.
func (w *waiters) resolve(id meta.ID, r meta.Result) {
	for _, p := range w.take(id) {
		p.done <- reply{result: r}
	}
}

// reject fails one proposal with err.
func (w *waiters) reject(p *proposal, err error) {
	w.remove(p)
	select {
	case p.done <- reply{err: err}:
	default: // the proposal already has a result
	}
}

// failAll fails all pending proposals with err.
func (w *waiters) failAll(err error) {
	w.mu.Lock()
	all := w.pending
	w.pending = map[meta.ID][]*proposal{}
	w.mu.Unlock()
	for _, list := range all {
		for _, p := range list {
			p.done <- reply{err: err}
		}
	}
}

// Propose submits a command to the controller, and can be called on any node. It returns the result once the
// controller has applied the command durably. Use Await to wait until this node has applied it too. Propose
// retries with the same request id until ctx is done or Options.ProposeTimeout expires.
//
// If the state machine rejects the command, the error wraps a sentinel of package meta. After ErrNoController,
// ErrBusy, ErrDiskFull, ErrClosed or meta.ErrNotAgreed, the command was not applied. After ErrOutcomeUnknown, it
// may have been applied, or may still be applied later. A controller proposes its own decisions with WithTerm.
func (n *Node) Propose(ctx context.Context, cmd meta.Command) (meta.Result, error) {
	req := meta.Request{TimeMs: n.opts.Now().UnixMilli()}
	if _, err := rand.Read(req.ID[:]); err != nil {
		return meta.Result{}, fmt.Errorf("propose: %w", err)
	}
	if _, _, err := meta.Decode(meta.Encode(req, cmd)); err != nil {
		return meta.Result{}, fmt.Errorf("propose %T: %w: %w", cmd, meta.ErrInvalidCommand, err)
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.ProposeTimeout)
	defer cancel()
	defer context.AfterFunc(n.calls.join(), cancel)()
	began := time.Now()
	r, err := n.proposeWithRetry(ctx, req, cmd)
	took, expired := time.Since(began), errors.Is(err, meta.ErrRequestExpired)
	decided := err == nil || r.Code != 0 && !expired
	n.opts.Metrics.Proposed(took, decided)
	if expired || !decided && took >= slowFailure {
		n.progress.noteFailure(time.Now())
	}
	if err != nil && r.Code != 0 {
		return r, err // the state machine's error already has enough context
	}
	if err != nil {
		return r, fmt.Errorf("propose %T: %w", cmd, err)
	}
	return r, nil
}

// Await waits until this node has applied the entry at index (see meta.Result.Index), so that View shows it.
// It fails with ErrClosed or the context's error. A node with a full disk does not catch up.
func (n *Node) Await(ctx context.Context, index uint64) error {
	stalled := n.calls.join().Done()
	for {
		moved := n.waiters.advanced.wait()
		if n.Status().Applied >= index {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("await metadata up to %d: %w", index, ctx.Err())
		case <-stalled:
			return ErrClosed
		case <-n.ctx.Done():
			return ErrClosed
		}
	}
}

// retryPause is the wait between attempts. A change of the controller cuts it short.
const retryPause = 50 * time.Millisecond

// leaderlessTimeout is how long a proposal that was never sent waits for a controller. It spans several
// elections, so when it expires a majority of the voters is probably down.
const leaderlessTimeout = 5 * time.Second

// awaitRetry waits until changed is closed or retryPause has passed. It fails if ctx is done or the node has stopped.
func (n *Node) awaitRetry(ctx context.Context, changed <-chan struct{}) error {
	select {
	case <-time.After(retryPause):
	case <-changed:
	case <-ctx.Done():
	case <-n.ctx.Done():
	}
	return n.stopErr(ctx)
}

// proposeWithRetry proposes cmd until it gets a result or an error that cannot be retried.
func (n *Node) proposeWithRetry(ctx context.Context, req meta.Request, cmd meta.Command) (meta.Result, error) {
	var raw []byte
	sent := false
	leaderSeen := time.Now()
	for {
		changed := n.leaderChanged.wait()
		s := n.Status()
		if s.leader != 0 {
			leaderSeen = time.Now()
		} else if !sent && time.Since(leaderSeen) > leaderlessTimeout {
			return meta.Result{}, n.noController()
		}
		if raw == nil && s.leader != 0 {
			// Seq shows how old the request is, and a request that is too old to deduplicate is rejected. So set
			// Seq only once a leader is known. Before that, the local value may be far behind.
			n.View(func(m *meta.Image) { req.Seq, req.Version = m.Seq(), m.Version() })
			if req.Version < meta.Needs(cmd) {
				return meta.Result{}, meta.ErrNotAgreed
			}
			raw = meta.Encode(req, cmd)
		}
		r, err := n.proposeOnce(ctx, s, req.ID, raw)
		if err == nil {
			err = r.Err()
		}
		switch {
		case err == nil:
			return r, nil
		case errors.Is(err, errUncertain):
			sent = true
		case !errors.Is(err, errNotLeader) && !errors.Is(err, errDropped):
			// If an earlier attempt had been applied, deduplication would have returned its result. So a
			// rejection by the state machine is definite, unless the request is too old to deduplicate.
			if sent && (r.Code == 0 || errors.Is(err, meta.ErrRequestExpired)) {
				return r, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
			}
			return r, err
		}
		if cause := n.awaitRetry(ctx, changed); cause != nil {
			if sent {
				return r, fmt.Errorf("%w: %w", ErrOutcomeUnknown, cause)
			}
			if errors.Is(cause, ErrClosed) {
				return r, cause
			}
			return r, fmt.Errorf("%w: %w", n.noController(), cause)
		}
	}
}

func (n *Node) stopErr(ctx context.Context) error {
	if n.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// noController returns the error for a request that no controller accepted.
func (n *Node) noController() error {
	if s := n.Status(); s.Leader != 0 && s.Leader != n.opts.NodeID {
		return errors.Join(ErrNoController, &NotControllerError{Leader: s.Leader})
	}
	return ErrNoController
}

// errUncertain means that an attempt failed after the command was sent, so it may have been applied.
var errUncertain = errors.New("no answer")

// proposeOnce proposes locally if this node is the controller, and otherwise forwards to the controller.
func (n *Node) proposeOnce(ctx context.Context, s Status, id meta.ID, raw []byte) (meta.Result, error) {
	if err := checkTerm(ctx, s); err != nil {
		return meta.Result{}, err
	}
	switch {
	case s.Controller():
		return n.proposeLocal(ctx, id, raw)
	case s.leader == 0 || n.opts.Transport == nil:
		return meta.Result{}, errNotLeader
	}
	return n.forward(ctx, s.leader, raw)
}

// proposeLocal submits a command to this node's core and waits for the result.
func (n *Node) proposeLocal(ctx context.Context, id meta.ID, raw []byte) (meta.Result, error) {
	p := &proposal{id: id, cmd: raw, term: requiredTerm(ctx), done: make(chan reply, 1)}
	n.waiters.add(p)
	select {
	case n.proposals <- p:
	case <-n.ctx.Done():
		n.waiters.remove(p)
		return meta.Result{}, ErrClosed
	default:
		n.waiters.remove(p)
		return meta.Result{}, ErrBusy
	}
	select {
	case r := <-p.done:
		if errors.Is(r.err, errLeadershipLost) {
			return r.result, fmt.Errorf("%w: %w", errUncertain, r.err)
		}
		return r.result, r.err
	case <-ctx.Done():
	case <-n.ctx.Done():
	}
	n.waiters.remove(p)
	return meta.Result{}, errUncertain
}
