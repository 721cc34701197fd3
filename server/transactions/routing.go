package transactions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/outcome"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// attemptTime is how long a node may take for an answer, beside what it was told to
// wait. By then another one may be the coordinator; each call may be repeated.
const attemptTime = 2 * time.Second

// Cluster is what a Front asks of the cluster; *server.Broker is one.
type Cluster interface {
	// AwaitLeader waits a moment for a coordinator between two leaders; false
	// when another attempt is of no use.
	AwaitLeader(ctx context.Context) bool
}

// Front takes requests about any transaction on any node: it asks the coordinator,
// here or one hop away, and waits through its failover, at most for
// server.FailoverTime. Then the error is ErrUnavailable; each request may be
// repeated.
type Front struct {
	c          *Coordinator
	cluster    Cluster
	admissions *gather[server.NodeID, txn.Admission, admitted]
}

// NewFront makes the front of a node, whose coordinator is c.
func NewFront(c *Coordinator, cluster Cluster) *Front {
	f := &Front{c: c, cluster: cluster}
	f.admissions = newGather(c.shards.Go, f.sendAdmissions)
	return f
}

// Admit asks whether a producer's batch belongs to an open transaction, or has its
// partitions join one. The answer is yes with a number: a partition that has a
// marker of the producer with a higher one has to ask again, because what was open
// has ended meanwhile. Refusals are txn.ErrInvalidEpoch, ErrUnknownProducer,
// ErrAbortable, and ErrConcurrent while the last transaction is still being ended.
func (f *Front) Admit(ctx context.Context, a txn.Admission) (record.TxnNumber, error) {
	began := f.c.clock.Steady()
	defer func() { f.c.metrics.verify.Observe(float64(f.c.clock.Steady()-began) / 1000) }()
	var number record.TxnNumber
	err := f.through(ctx, a.ID, func(ctx context.Context, node server.NodeID) error {
		r, err := f.admissions.ask(ctx, node, a)
		if err == nil && r.Held {
			r, err = f.held(ctx, node, a)
		}
		if number = r.Number; err == nil {
			err = r.Fault.err()
		}
		return err
	})
	return number, err
}

// sendAdmissions asks a node that coordinates them.
func (f *Front) sendAdmissions(node server.NodeID, list []txn.Admission) ([]admitted, error) {
	ctx, cancel := context.WithTimeout(f.c.shards.Context(), attemptTime)
	defer cancel()
	r, err := f.c.at(ctx, node, &call{Op: opAdmit, Admissions: list})
	return r.Admitted, err
}

// held asks about a batch that waits for the markers of the last transaction.
func (f *Front) held(ctx context.Context, node server.NodeID, a txn.Admission) (admitted, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTime)
	defer cancel()
	r, err := f.c.at(ctx, node, &call{Op: opHeld, Admissions: []txn.Admission{a}})
	if err == nil && len(r.Admitted) != 1 {
		err = fmt.Errorf("%w: node %d did not respond", ErrUnavailable, node)
	}
	if err != nil {
		return admitted{}, err
	}
	return r.Admitted[0], nil
}

// Begin begins a request that writes to several partitions: they are in a
// transaction when it returns. A repeat waits for the attempt that is under way, at
// most ten seconds (ErrInProgress), and then gets its answer; with another body it
// is refused (ErrOtherRequest). What was begun is aborted after ten seconds without
// Finish, or as soon as this node is gone: it holds nobody up.
func (f *Front) Begin(ctx context.Context, r Request) (Begun, error) {
	if _, err := f.c.Find(ctx, r.ID); err != nil && !passing(err) {
		return Begun{}, err
	}
	r.Attempt = newAttempt(f.c.o.Epoch())
	a, err := f.ask(ctx, r.ID, &call{Op: opBegin, Request: &r})
	if errors.Is(err, ErrInProgress) {
		a, err = f.ask(ctx, r.ID, &call{Op: opBegin, Request: &r, Wait: requestTime})
	}
	if err != nil || a.Begun == nil {
		return Begun{}, err
	}
	b := *a.Begun
	if b.Committed && !b.Visible { // it waits as the first attempt has, and is committed whatever comes
		b.Visible, _ = f.Finish(ctx, Ending{ID: r.ID, Owner: r.Owner, Producer: b.Producer, Commit: true})
	}
	return b, nil
}

// Finish commits or aborts a request, after all of its batches are committed in
// their partitions. When it returns nil for a commit, the commit is certain, and e's
// answer is that of each repeat; visible tells that readers see all of it. With
// txn.ErrFenced alone the request timed out and was aborted: begin again. Any other
// error of a commit matches partition.ErrOutcomeUnknown: Begin tells the outcome.
func (f *Front) Finish(ctx context.Context, e Ending) (visible bool, err error) {
	q := &call{Op: opFinish, Ending: &e, Wait: attemptTime / 2}
	if !e.Commit {
		_, err := f.ask(ctx, e.ID, q)
		return false, err
	}
	a, err := f.commit(ctx, q)
	if err == nil && !a.Visible {
		b, err := f.ask(ctx, e.ID, &call{Op: opFinish, Ending: &e, Wait: visibleTime - attemptTime/2})
		return err == nil && b.Visible, nil
	}
	return a.Visible, err
}

// commit sends a commit until it gets a response. "Aborted" is conclusive only if no earlier
// attempt may have arrived: the coordinator also says so of a request that it has
// committed and since forgotten.
func (f *Front) commit(ctx context.Context, q *call) (r reply, err error) {
	w, delivered := outcome.Start(ctx), 0
	err = f.through(ctx, q.Ending.ID, func(ctx context.Context, node server.NodeID) (err error) {
		ctx, cancel := context.WithTimeout(ctx, q.Wait+attemptTime)
		defer cancel()
		if r, err = f.c.at(ctx, node, q); !errors.Is(err, forward.ErrUnreachable) {
			delivered++
		}
		return err
	})
	switch {
	case err == nil:
	case errors.Is(err, txn.ErrFenced) && delivered == 1:
		w.Rejected()
	default:
		err = fmt.Errorf("%w: commit of %q: %w", partition.ErrOutcomeUnknown, q.Ending.ID, err)
	}
	return r, err
}

// Describe describes a transactional id, and the request with that id:
// txn.ErrUnknownID if there is neither.
func (f *Front) Describe(ctx context.Context, id string) (Description, error) {
	return f.LookUp(ctx, Lookup{ID: id})
}

// Abort is Coordinator.Abort at the transaction's coordinator.
func (f *Front) Abort(ctx context.Context, id string) error {
	return f.AbortSelected(ctx, Lookup{ID: id})
}

// AbortSelected is Abort for what l selects.
func (f *Front) AbortSelected(ctx context.Context, l Lookup) error {
	id := l.ID
	if _, err := f.c.o.Topics.Topic(Topic); err != nil {
		return fmt.Errorf("%w: %q", txn.ErrUnknownID, id)
	}
	attempts := 0
	err := f.through(ctx, id, func(ctx context.Context, node server.NodeID) error {
		attempts++
		ctx, cancel := context.WithTimeout(ctx, visibleTime)
		defer cancel()
		w := outcome.Start(ctx)
		_, err := f.c.at(ctx, node, &call{Op: opAbort, ID: id, Owner: l.Owner, Exact: l.Exact})
		if errors.Is(err, forward.ErrUnreachable) || errors.Is(err, ErrLoading) || errors.Is(err, txn.ErrUnknownID) ||
			errors.Is(err, txn.ErrInvalidID) || errors.Is(err, txn.ErrInvalidState) || errors.Is(err, ErrUnsupported) {
			w.Rejected()
		}
		return err
	})
	if attempts > 1 && errors.Is(err, txn.ErrInvalidState) {
		return nil // the attempt whose answer was lost has done it
	}
	return err
}

// List are the transactional ids of all nodes, by name, without their partitions.
// Without those of each node there is none: ErrUnavailable.
func (f *Front) List(ctx context.Context, l Listing) (list []Description, err error) {
	err = f.everywhere(ctx, func(ctx context.Context, node server.NodeID, _ []int32) error {
		r, err := f.c.at(ctx, node, &call{Op: opList, Listing: l})
		list = append(list, r.List...)
		return err
	}, func() { list = nil })
	if err != nil {
		return nil, err
	}
	return l.cut(list), nil
}

// Knows tells of each transaction that a partition holds open whether it has a
// coordinator that will end it. With an error nothing is known: it is no no.
func (f *Front) Knows(ctx context.Context, open []txn.Open) ([]bool, error) {
	yes := make([]bool, len(open))
	err := f.everywhere(ctx, func(ctx context.Context, node server.NodeID, shards []int32) error {
		r, err := f.c.at(ctx, node, &call{Op: opKnows, Shards: shards, Open: open})
		if err == nil && len(r.Yes) != len(open) {
			err = fmt.Errorf("%w: node %d returned %d results for %d queries", ErrUnavailable, node, len(r.Yes), len(open))
		}
		if err == nil {
			for i, known := range r.Yes {
				yes[i] = yes[i] || known
			}
		}
		return err
	}, func() {})
	if err != nil {
		return nil, err
	}
	return yes, nil
}

// passing tells that a later attempt may reach the coordinator.
func passing(err error) bool {
	return errors.Is(err, ErrNotCoordinator) || errors.Is(err, ErrLoading) || errors.Is(err, ErrUnavailable) ||
		errors.Is(err, forward.ErrUnreachable) || errors.Is(err, partition.ErrOutcomeUnknown)
}

// ask puts a call to the coordinator of an id, where it may wait.
func (f *Front) ask(ctx context.Context, id string, q *call) (r reply, err error) {
	err = f.through(ctx, id, func(ctx context.Context, node server.NodeID) (err error) {
		ctx, cancel := context.WithTimeout(ctx, q.Wait+attemptTime)
		defer cancel()
		r, err = f.c.at(ctx, node, q)
		return err
	})
	return r, err
}

// through repeats ask at an id's coordinator while there is none that answers.
func (f *Front) through(ctx context.Context, id string, ask func(context.Context, server.NodeID) error) error {
	var failed time.Time // when the attempts began to fail
	for {
		node, err := f.c.locate(id)
		if err == nil {
			err = ask(ctx, node)
		}
		if err == nil || ctx.Err() == nil && !passing(err) && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if failed.IsZero() {
			failed = f.c.o.Now()
		}
		if !f.awaitLeader(ctx, failed) {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

// awaitLeader waits a moment for another coordinator, up to FailoverTime after
// failed.
func (f *Front) awaitLeader(ctx context.Context, failed time.Time) bool {
	left := server.FailoverTime - f.c.o.Now().Sub(failed)
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	return left > 0 && f.cluster.AwaitLeader(ctx)
}

// everywhere asks each node that coordinates transactions, with the partitions that
// it leads, and begins anew while one of them can't answer.
func (f *Front) everywhere(
	ctx context.Context, ask func(context.Context, server.NodeID, []int32) error, reset func(),
) error {
	ctx, cancel := context.WithTimeout(ctx, server.FailoverTime)
	defer cancel()
	for {
		reset()
		err := f.each(ctx, ask)
		if err == nil || !passing(err) && ctx.Err() == nil {
			return err
		}
		if !f.cluster.AwaitLeader(ctx) {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

func (f *Front) each(ctx context.Context, ask func(context.Context, server.NodeID, []int32) error) error {
	t, err := f.c.o.Topics.Topic(Topic)
	if err != nil {
		return nil // no topic, no transactions
	}
	led := map[server.NodeID][]int32{}
	for p := range t.Partitions {
		node, err := f.c.leader(p)
		if err != nil {
			return err
		}
		led[node] = append(led[node], p)
	}
	for _, node := range slices.Sorted(maps.Keys(led)) {
		if err := ask(ctx, node, led[node]); err != nil {
			return fmt.Errorf("list the transactions of node %d: %w", node, err)
		}
	}
	return nil
}
