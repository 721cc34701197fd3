package transactions

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/txn"
)

// The operations that other nodes request from a coordinator.
const (
	opAdmit    = "admit"
	opHeld     = "held" // one admission that may wait for the markers of the previous transaction
	opBegin    = "begin"
	opFinish   = "finish"
	opMark     = "mark"
	opKnows    = "knows"
	opList     = "list"
	opDescribe = "describe"
	opAbort    = "abort"
)

// call is one of the operations above.
type call struct {
	Op         string
	ID         string          `json:",omitempty"`
	Owner      string          `json:",omitempty"` // as in Lookup
	Exact      bool            `json:",omitempty"`
	Admissions []txn.Admission `json:",omitempty"`
	Request    *Request        `json:",omitempty"`
	Ending     *Ending         `json:",omitempty"`
	Markers    []Marker        `json:",omitempty"`
	Wait       time.Duration   `json:",omitempty"`
	Shards     []int32         `json:",omitempty"`
	Open       []txn.Open      `json:",omitempty"`
	Listing    Listing         `json:",omitzero"`
}

// reply is the response to a call. Errors are part of it, because the admissions and
// markers of a batch fail individually.
type reply struct {
	Admitted []admitted    `json:",omitempty"`
	Begun    *Begun        `json:",omitempty"`
	InDoubt  bool          `json:",omitempty"` // Fault is that of a commit, which may still take effect
	Visible  bool          `json:",omitempty"`
	Yes      []bool        `json:",omitempty"`
	Rejected map[int]fault `json:",omitempty"` // markers, by index
	List     []Description `json:",omitempty"`
	Complete bool          `json:",omitempty"` // List covers call.Shards
	Fault    fault         `json:",omitzero"`
}

// fault is an encoded error: a code of errorCodes and the text. The zero value is no error.
type fault struct {
	Number uint8  `json:",omitempty"`
	Text   string `json:",omitempty"`
}

// codeUnavailable is also the code of errors that are not in errorCodes.
const codeUnavailable = 17

var errorCodes = wireerr.Table{
	1: ErrNotCoordinator, 2: ErrLoading, 3: ErrUnsupported, 4: ErrOtherRequest, 5: ErrInProgress, 6: txn.ErrFenced,
	7: txn.ErrInvalidEpoch, 8: txn.ErrUnknownProducer, 9: txn.ErrConcurrent, 10: txn.ErrInvalidState,
	11: txn.ErrAbortable, 12: txn.ErrInvalidTimeout, 13: txn.ErrUnknownID, 14: txn.ErrInvalidID,
	15: txn.ErrOldConnection, 16: txn.ErrCorrupt, codeUnavailable: ErrUnavailable, 18: server.ErrUnknownTopic,
	19: server.ErrUnknownPartition, 20: partition.ErrNotEnoughReplicas, 21: server.ErrDiskFull, 22: server.ErrThrottled,
	23: server.ErrNoLeader,
}

func faultOf(err error) fault {
	if err == nil {
		return fault{}
	}
	return fault{Number: cmp.Or(errorCodes.Code(err), codeUnavailable), Text: err.Error()}
}

// err reverses faultOf. A code of a later release becomes ErrUnavailable.
func (f fault) err() error {
	if f == (fault{}) {
		return nil
	}
	return wireerr.New(f.Text, cmp.Or(errorCodes[f.Number], ErrUnavailable))
}

// ServeTransactions implements forward.Transactions.
func (c *Coordinator) ServeTransactions(ctx context.Context, b []byte) ([]byte, error) {
	return c.router.Serve(ctx, b)
}

// handle executes a call on this node. It returns errors only in reply.Fault.
func (c *Coordinator) handle(ctx context.Context, q *call) (r reply, _ error) {
	var err error
	switch {
	case q.Op == opAdmit:
		r.Admitted = c.admit(ctx, q.Admissions)
	case q.Op == opHeld && len(q.Admissions) == 1:
		r.Admitted = []admitted{c.admitHeld(ctx, &q.Admissions[0])}
	case q.Op == opBegin && q.Request != nil:
		var b Begun
		if b, err = c.begin(ctx, q.Request, q.Wait); err == nil {
			err = c.run(ctx, q.Request, &b)
			r.InDoubt = err != nil
		}
		r.Begun = &b
	case q.Op == opFinish && q.Ending != nil:
		r.Visible, err = c.finish(ctx, q.Ending, q.Wait)
	case q.Op == opMark:
		r.Yes, r.Rejected = c.write(ctx, q.Markers, q.Wait)
	case q.Op == opKnows:
		r.Yes, err = c.knows(ctx, q.Shards, q.Open)
	case q.Op == opList && len(q.Shards) > 0:
		r.List, err = c.list(ctx, q.Listing, q.Shards)
		r.Complete = true
	case q.Op == opList:
		r.List, err = c.List(ctx, q.Listing)
	case q.Op == opDescribe:
		var d Description
		d, err = c.lookUp(ctx, Lookup{q.ID, q.Owner, q.Exact})
		r.List = []Description{d}
	case q.Op == opAbort:
		err = c.abort(ctx, Lookup{q.ID, q.Owner, q.Exact})
	default:
		err = fmt.Errorf("%w: unknown operation %q", ErrUnavailable, q.Op)
	}
	r.Fault = faultOf(err)
	return r, nil
}
