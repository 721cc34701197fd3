package transactions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/txn"
)

// Peer asks the coordinator of another node; *forward.Client is one.
type Peer interface {
	Transactions(ctx context.Context, request []byte) (answer []byte, err error)
}

// What a node is asked by others. The messages are JSON: members that a release
// does not know are skipped, those that it misses are zero.
const (
	opAdmit    = "admit"
	opHeld     = "held" // one admission that waits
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

// reply is the answer to a call.
type reply struct {
	Admitted []admitted    `json:",omitempty"`
	Begun    *Begun        `json:",omitempty"`
	Visible  bool          `json:",omitempty"`
	Yes      []bool        `json:",omitempty"`
	Rejected map[int]fault `json:",omitempty"` // markers, by index
	List     []Description `json:",omitempty"`
	Fault    fault         `json:",omitzero"`
}

// fault is an error that travels: what it matches, and its text.
type fault struct {
	Number uint8  `json:",omitempty"`
	Text   string `json:",omitempty"`
}

// faults are the errors that travel; numbers are never reused. Of those that an
// error matches the lowest counts.
var faults = map[uint8]error{
	1: ErrNotCoordinator, 2: ErrLoading, 3: ErrUnsupported, 4: ErrOtherRequest, 5: ErrInProgress, 6: txn.ErrFenced,
	7: txn.ErrInvalidEpoch, 8: txn.ErrUnknownProducer, 9: txn.ErrConcurrent, 10: txn.ErrInvalidState,
	11: txn.ErrAbortable, 12: txn.ErrInvalidTimeout, 13: txn.ErrUnknownID, 14: txn.ErrInvalidID,
	15: txn.ErrOldConnection, 16: txn.ErrCorrupt, 17: ErrUnavailable, 18: server.ErrUnknownTopic,
	19: server.ErrUnknownPartition, 20: partition.ErrNotEnoughReplicas, 21: server.ErrDiskFull, 22: server.ErrThrottled,
	23: server.ErrNoLeader,
}

func faultOf(err error) fault {
	if err == nil {
		return fault{}
	}
	f := fault{Number: 17, Text: err.Error()}
	for n := uint8(1); int(n) <= len(faults); n++ {
		if errors.Is(err, faults[n]) {
			f.Number = n
			break
		}
	}
	return f
}

// err is the error that a fault was made of: it matches the same sentinel.
func (f fault) err() error {
	if f == (fault{}) {
		return nil
	}
	sentinel := faults[f.Number]
	if sentinel == nil { // of a later release
		sentinel = ErrUnavailable
	}
	return &remoteError{f.Text, sentinel}
}

// remoteError is another node's.
type remoteError struct {
	text     string
	sentinel error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.sentinel }

// encode marshals what holds text, numbers and bytes only.
func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("transactions: message can't be encoded: " + err.Error())
	}
	return b
}

// ServeTransactions implements forward.Transactions.
func (c *Coordinator) ServeTransactions(ctx context.Context, b []byte) ([]byte, error) {
	var q call
	if err := json.Unmarshal(b, &q); err != nil {
		return nil, fmt.Errorf("%w: %w", forward.ErrMalformed, err)
	}
	r := c.answer(ctx, &q)
	return encode(&r), nil
}

// answer carries a call out.
func (c *Coordinator) answer(ctx context.Context, q *call) (r reply) {
	var err error
	switch {
	case q.Op == opAdmit:
		r.Admitted = c.admit(ctx, q.Admissions)
	case q.Op == opHeld && len(q.Admissions) == 1:
		r.Admitted = []admitted{c.admitHeld(ctx, &q.Admissions[0])}
	case q.Op == opBegin && q.Request != nil:
		var b Begun
		b, err = c.begin(ctx, q.Request, q.Wait)
		r.Begun = &b
	case q.Op == opFinish && q.Ending != nil:
		r.Visible, err = c.finish(ctx, q.Ending, q.Wait)
	case q.Op == opMark:
		r.Yes, r.Rejected = c.write(ctx, q.Markers, q.Wait)
	case q.Op == opKnows:
		r.Yes, err = c.knows(ctx, q.Shards, q.Open)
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
	return r
}

// at puts a call to a node. The errors of package forward tell that it was not
// reached, or that its answer was lost.
func (c *Coordinator) at(ctx context.Context, node server.NodeID, q *call) (r reply, err error) {
	if node == c.o.Node {
		r = c.answer(ctx, q)
		return r, r.Fault.err()
	}
	text, err := c.o.Peer(node).Transactions(ctx, encode(q))
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%w: %w", forward.ErrMalformed, err)
	}
	return r, r.Fault.err()
}
