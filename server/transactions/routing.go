package transactions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// attemptTimeout limits one attempt, in addition to call.Wait. By then another node may
// be the coordinator.
const attemptTimeout = 2 * time.Second

// Cluster is what a Front needs from the cluster; *server.Broker implements it.
type Cluster interface {
	// AwaitLeader waits briefly for a change of leaders. It returns false if a retry is pointless.
	AwaitLeader(ctx context.Context) bool
}

// Peer sends requests to the coordinator on another node; *forward.Client implements it.
type Peer interface {
	Transactions(ctx context.Context, request []byte) (answer []byte, err error)
}

// peers implements route.Peers.
type peers func(server.NodeID) Peer

func (p peers) Send(ctx context.Context, node server.NodeID, request []byte) ([]byte, error) {
	return p(node).Transactions(ctx, request)
}

// interrupted reports whether an attempt timed out or its caller gave up. Both count as
// an unavailable coordinator, whatever the error is.
func interrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)
}

// Front accepts requests for any transaction on any node. It routes them to the
// coordinator, and retries them during a failover. After server.FailoverTime the error
// is ErrUnavailable. Every request is safe to retry.
type Front struct {
	c          *Coordinator
	router     *route.Router[call, reply]
	admissions *batcher[server.NodeID, txn.Admission, admitted]
}

// NewFront returns the Front of the node whose coordinator is c.
func NewFront(c *Coordinator, cluster Cluster) *Front {
	f := &Front{c: c, router: new(c.router)}
	f.router.Cluster = cluster
	f.admissions = newBatcher(c.shards.Go, f.sendAdmissions)
	return f
}

// do sends a call to the coordinator of id.
func (f *Front) do(ctx context.Context, id string, q *call) (route.Result[reply], error) {
	return f.router.Do(ctx, route.Call[call]{Key: id, Request: q, Timeout: q.Wait + attemptTimeout})
}

// Admit verifies that a producer's batch belongs to an open transaction, or adds its
// partitions to one, and returns the transaction's number. A partition that has a marker
// of the producer with a higher number must call it again, because that transaction has
// ended since. It rejects a batch with txn.ErrInvalidEpoch, ErrUnknownProducer or
// ErrAbortable, or with ErrConcurrent while the previous transaction is completing.
func (f *Front) Admit(ctx context.Context, a txn.Admission) (record.TxnNumber, error) {
	began := f.c.clock.Steady()
	defer func() { f.c.metrics.verify.Observe(float64(f.c.clock.Steady()-began) / 1000) }()
	var number record.TxnNumber
	err := f.router.DoFunc(ctx, a.ID, func(node server.NodeID) error {
		r, err := f.admissions.do(ctx, node, a)
		if err == nil && r.Held {
			r, err = f.sendHeld(ctx, node, a)
		}
		if number = r.Number; err == nil {
			err = r.Fault.err()
		}
		return err
	})
	return number, err
}

func (f *Front) sendAdmissions(node server.NodeID, list []txn.Admission) ([]admitted, error) {
	r, err := f.router.Send(f.c.shards.Context(), node, &call{Op: opAdmit, Admissions: list}, attemptTimeout)
	return r.Admitted, err
}

// sendHeld sends an admission on its own, because it must wait for the markers of the previous transaction.
func (f *Front) sendHeld(ctx context.Context, node server.NodeID, a txn.Admission) (admitted, error) {
	r, err := f.router.Send(ctx, node, &call{Op: opHeld, Admissions: []txn.Admission{a}}, attemptTimeout)
	if err == nil && len(r.Admitted) != 1 {
		err = fmt.Errorf("%w: node %d did not respond", ErrUnavailable, node)
	}
	if err != nil {
		return admitted{}, err
	}
	return r.Admitted[0], nil
}

// Begin opens the transaction of a request that writes to several partitions. A client's
// retry waits up to ten seconds for the attempt in flight (then ErrInProgress) and gets
// its response; with a different body it fails with ErrOtherRequest. The transaction is
// aborted after ten seconds without Finish, or as soon as this node is down.
//
// With r.Records, Begin may also commit the request. An error then matches
// partition.ErrOutcomeUnknown, unless nothing was applied.
func (f *Front) Begin(ctx context.Context, r Request) (Begun, error) {
	node, err := f.c.Find(ctx, r.ID)
	if err != nil && !route.Retryable(err) {
		return Begun{}, err
	}
	r.Attempt = newAttempt(f.c.o.Epoch())
	var res route.Result[reply]
	delegates, inDoubt := err == nil && r.Records != nil && node != f.c.o.Node && f.c.o.Delegates(), false
	if delegates {
		res.Response, inDoubt, err = f.delegate(ctx, node, r)
	}
	r.Records = nil
	if inDoubt { // detached as in delegate; the router limits its retries
		res, err = f.do(context.WithoutCancel(ctx), r.ID, &call{Op: opBegin, Request: &r})
	} else if !delegates || route.Retryable(err) {
		res, err = f.do(ctx, r.ID, &call{Op: opBegin, Request: &r})
	}
	if errors.Is(err, ErrInProgress) {
		res, err = f.do(ctx, r.ID, &call{Op: opBegin, Request: &r, Wait: requestTime})
	}
	if err != nil && inDoubt {
		err = fmt.Errorf("%w: commit of %q: %v", partition.ErrOutcomeUnknown, r.ID, err)
	}
	if err != nil || res.Response.Begun == nil {
		return Begun{}, err
	}
	b := *res.Response.Begun
	b.InDoubt = inDoubt
	if b.Committed && !b.Visible && !r.NoWait { // wait for the markers as Finish does; an error cannot undo the commit
		b.Visible, _ = f.Finish(ctx, Ending{ID: r.ID, Owner: r.Owner, Producer: b.Producer, Commit: true})
	}
	return b, nil
}

// Finish commits or aborts a request. Call it after all of its batches are committed in
// their partitions. If a commit returns nil, it is durable, and every retry of the request
// gets e.Answer; visible reports whether readers see all of its records. txn.ErrFenced alone
// means that the request timed out and was aborted: begin again. Any other error of a
// commit matches partition.ErrOutcomeUnknown, and Begin then reports the outcome.
func (f *Front) Finish(ctx context.Context, e Ending) (visible bool, err error) {
	q := &call{Op: opFinish, Ending: &e, Wait: attemptTimeout / 2}
	if e.NoWait {
		q.Wait = 0
	}
	if !e.Commit {
		_, err := f.do(ctx, e.ID, q)
		return false, err
	}
	w := outcome.Start(ctx)
	res, err := f.do(ctx, e.ID, q)
	switch {
	case errors.Is(err, txn.ErrFenced) && res.Delivered == 1:
		// "Aborted" is conclusive only if no earlier attempt may have arrived: the coordinator
		// says the same of a request that it has committed and since forgotten.
		w.Rejected()
		return false, err
	case err != nil:
		return false, fmt.Errorf("%w: commit of %q: %w", partition.ErrOutcomeUnknown, e.ID, err)
	case !res.Response.Visible && !e.NoWait:
		res, err = f.do(ctx, e.ID, &call{Op: opFinish, Ending: &e, Wait: visibleTime - q.Wait})
	}
	return err == nil && res.Response.Visible, nil
}

// Describe describes a transactional id and the request with that id. It fails with
// txn.ErrUnknownID if there is neither.
func (f *Front) Describe(ctx context.Context, id string) (Description, error) {
	return f.LookUp(ctx, Lookup{ID: id})
}

// LookUp is Describe for what l selects.
func (f *Front) LookUp(ctx context.Context, l Lookup) (Description, error) {
	unknown := fmt.Errorf("%w: %q", txn.ErrUnknownID, l.ID)
	if f.router.Topic.Partitions() == 0 {
		return Description{}, unknown
	}
	res, err := f.do(ctx, l.ID, &call{Op: opDescribe, ID: l.ID, Owner: l.Owner, Exact: l.Exact})
	if err != nil || len(res.Response.List) != 1 {
		return Description{}, err
	}
	d := res.Response.List[0]
	if l.Exact && (d.Request == nil || d.Request.Owner != l.Owner) { // release 0.2.0 ignores both fields
		return Description{}, unknown
	}
	return d, nil
}

// Abort is Coordinator.Abort at the transaction's coordinator.
func (f *Front) Abort(ctx context.Context, id string) error {
	return f.AbortSelected(ctx, Lookup{ID: id})
}

// AbortSelected is Abort for what l selects.
func (f *Front) AbortSelected(ctx context.Context, l Lookup) error {
	if f.router.Topic.Partitions() == 0 {
		return fmt.Errorf("%w: %q", txn.ErrUnknownID, l.ID)
	}
	res, err := f.router.Do(ctx, route.Call[call]{
		Key: l.ID, Request: &call{Op: opAbort, ID: l.ID, Owner: l.Owner, Exact: l.Exact}, Timeout: visibleTime, Rejected: abortRejected,
	})
	if res.Sent > 1 && errors.Is(err, txn.ErrInvalidState) {
		return nil // an earlier attempt succeeded, and its response was lost
	}
	return err
}

func abortRejected(_ *call, err error) bool {
	return errors.Is(err, forward.ErrUnreachable) || errors.Is(err, ErrLoading) || errors.Is(err, txn.ErrUnknownID) ||
		errors.Is(err, txn.ErrInvalidID) || errors.Is(err, txn.ErrInvalidState) || errors.Is(err, ErrUnsupported)
}

// List returns the transactional ids of all nodes, sorted, without their partitions. It
// fails with ErrUnavailable unless every coordinator responds.
func (f *Front) List(ctx context.Context, l Listing) ([]Description, error) {
	query := func(ctx context.Context, node server.NodeID, led []int32) ([]Description, error) {
		list := func() ([]Description, bool, error) {
			r, err := f.router.Send(ctx, node, &call{Op: opList, Listing: l, Shards: led}, 0)
			return r.List, r.Complete, err
		}
		return route.ListAll(list, func() error {
			for _, p := range led { // Without transactions to look for, a node checks only the first partition of a call.
				if _, err := f.router.Send(ctx, node, &call{Op: opKnows, Shards: []int32{p}}, 0); err != nil {
					return err
				}
			}
			return nil
		})
	}
	all, err := route.DoAll(ctx, *f.router, "transactions", query)
	return l.cut(all), err
}

// Knows reports, for each transaction that is open in a partition, whether a coordinator
// knows it and will end it. On error the result is unknown; do not treat it as false.
func (f *Front) Knows(ctx context.Context, open []txn.Open) ([]bool, error) {
	known := make([]bool, len(open)) // a true survives a retry, which is the safe side
	_, err := route.DoAll(ctx, *f.router, "transactions", func(ctx context.Context, node server.NodeID, led []int32) ([]bool, error) {
		r, err := f.router.Send(ctx, node, &call{Op: opKnows, Shards: led, Open: open}, 0)
		if err != nil {
			return nil, err
		}
		if len(r.Yes) != len(open) {
			return nil, fmt.Errorf("%w: node %d returned %d results for %d queries", ErrUnavailable, node, len(r.Yes), len(open))
		}
		for i, yes := range r.Yes {
			known[i] = known[i] || yes
		}
		return nil, nil
	})
	if err != nil {
		return nil, err
	}
	return known, nil
}
