package raft

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

type termKey struct{}

// WithTerm returns a context for the decisions that this node makes as the controller of a term. A command that is
// proposed with it enters the log in that term or never: it is not forwarded to a later controller, which knows more.
// Once the term is over, Propose fails with ErrNotController.
func WithTerm(ctx context.Context, term uint64) context.Context {
	return context.WithValue(ctx, termKey{}, term)
}

// requiredTerm returns the term of WithTerm, or 0.
func requiredTerm(ctx context.Context) uint64 {
	term, _ := ctx.Value(termKey{}).(uint64)
	return term
}

// checkTerm returns ErrNotController if ctx requires a term that this node does not control.
func checkTerm(ctx context.Context, s Status) error {
	if term := requiredTerm(ctx); term != 0 && !s.Controls(term) {
		return &NotControllerError{Leader: s.Leader}
	}
	return nil
}

// Controls reports whether this node is the controller, and term is the current term.
func (s Status) Controls(term uint64) bool { return s.Controller() && s.Term == term }

// UnconfirmedFor returns how long ago a majority of the voters last responded to this controller. A controller whose
// event loop hangs cannot step down, so only this time shows that it may have been replaced. It is 0 on other nodes,
// and on a sole voter, which cannot be replaced.
func (s Status) UnconfirmedFor() time.Duration {
	if s.confirmed.IsZero() {
		return 0
	}
	return time.Since(s.confirmed)
}

// Unconfirmed reports whether UnconfirmedFor exceeds the longest election timeout.
func (s Status) Unconfirmed() bool { return s.UnconfirmedFor() > 2*electionTicks*TickInterval }

// confirmations has the time of each voter's last response to this controller. Only the event loop uses it.
type confirmations map[uint64]time.Time

// noteResponse publishes a voter's response immediately, because on a slow disk it is old by the end of the round.
func (n *Node) noteResponse(m *pb.Message) {
	old, response := n.status.Load(), m.GetType() == pb.MsgHeartbeatResp || m.GetType() == pb.MsgAppResp
	if !response || !old.Controls(m.GetTerm()) || !slices.Contains(old.voters, m.GetFrom()) {
		return
	}
	n.confirmations[m.GetFrom()] = time.Now()
	s := *old
	s.confirmed = n.confirmations.latest(old, &s)
	n.status.Store(&s)
}

// latest returns the value of s.confirmed, given the previous status.
func (c confirmations) latest(old, s *Status) time.Time {
	if !s.Controller() || len(s.voters) < 2 {
		return time.Time{}
	}
	if old.confirmed.IsZero() || old.Term != s.Term { // a majority has just voted
		clear(c)
		return time.Now()
	}
	latest := old.confirmed
	for _, at := range c {
		count := 0
		for _, id := range s.voters {
			if id == s.RaftID || !c[id].Before(at) {
				count++
			}
		}
		if count > len(s.voters)/2 && at.After(latest) {
			latest = at
		}
	}
	return latest
}
