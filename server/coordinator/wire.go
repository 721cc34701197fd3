package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/txn"
)

// The operations that other nodes request from a coordinator.
const (
	opAttend    = "attend"
	opWatch     = "watch"
	opCommit    = "commit"
	opCommitIn  = "commit in transaction"
	opReset     = "reset"
	opLeave     = "leave"
	opDelete    = "delete"
	opDescribe  = "describe"
	opList      = "list"
	opOverviews = "overviews"
	opMirror    = "mirror"
)

// request is one of the operations above.
type request struct {
	Op        string
	Group     string
	Attend    *Attendance      `json:",omitempty"`
	Heartbeat *group.Heartbeat `json:",omitempty"`
	Wait      time.Duration    `json:",omitempty"`
	Committer *Committer       `json:",omitempty"`
	In        *transactional   `json:",omitempty"`
	Offsets   []Committed      `json:",omitempty"`
	Leave     *group.Leave     `json:",omitempty"`
	Listing   *Listing         `json:",omitempty"` // nil from older releases, which means all groups
	Shards    []int32          `json:",omitempty"` // for opList: the partitions to list; older releases ignore it
	Groups    []string         `json:",omitempty"` // for opOverviews
	Mirror    *mirrorRequest   `json:",omitempty"`
	Packed    bool             `json:",omitempty"` // for opAttend: the sender reads response.Assigned; older releases ignore it

	local bool // the request was not decoded, so its response will not be encoded
}

type response struct {
	Seat      *Seat                  `json:",omitempty"`
	Assigned  []byte                 `json:",omitempty"` // replaces Seat.Assigned, see packAssigned
	Groups    []*group.Metadata      `json:",omitempty"`
	Offsets   []Committed            `json:",omitempty"`
	Overviews []Overview             `json:",omitempty"`
	Copied    []group.TopicPartition `json:",omitempty"`
	Started   []string               `json:",omitempty"` // see offsetsView
	Mirrored  []MirrorResult         `json:",omitempty"`
	Complete  bool                   `json:",omitempty"` // Groups covers request.Shards
}

// Committed is a committed offset with its partition.
type Committed struct {
	group.TopicPartition
	group.Commit
}

// Serve implements forward.Groups.
func (c *Coordinator) Serve(ctx context.Context, b []byte) ([]byte, error) {
	return c.router.Serve(ctx, b)
}

// handle executes a request on this node.
func (c *Coordinator) handle(ctx context.Context, q *request) (r response, err error) {
	switch {
	case q.Op == opAttend && q.Attend != nil:
		var seat Seat
		seat, err = c.Attend(ctx, *q.Attend)
		if r.Seat = &seat; q.Packed && !q.local {
			r.Assigned, seat.Assigned = packAssigned(seat.Assigned), nil
		}
	case q.Op == opWatch && q.Heartbeat != nil:
		err = c.Watch(ctx, q.Group, *q.Heartbeat, q.Wait)
	case q.Op == opCommit && q.Committer != nil:
		err = c.Commit(ctx, *q.Committer, byPartition(q.Offsets))
	case q.Op == opReset:
		err = c.Commit(ctx, Committer{Group: q.Group, Generation: -1}, byPartition(q.Offsets))
		if errors.Is(err, group.ErrUnknownMember) {
			err = fmt.Errorf("%w: stop them first", group.ErrNotEmpty)
		}
	case q.Op == opLeave && q.Leave != nil:
		_, err = c.Leave(ctx, q.Group, *q.Leave)
	case q.Op == opCommitIn && q.Committer != nil && q.In != nil:
		err = c.CommitIn(ctx, *q.Committer, q.In.of(), byPartition(q.Offsets))
	case q.Op == opDelete:
		err = c.Delete(ctx, q.Group)
	case q.Op == opDescribe:
		r, err = c.describe(ctx, q.Group)
	case q.Op == opList:
		r.Groups, err = c.page(ctx, *cmp.Or(q.Listing, &Listing{}), q.Shards)
		r.Complete = len(q.Shards) > 0
	case q.Op == opOverviews:
		r.Overviews = c.overviews(ctx, q.Groups)
	case q.Op == opMirror && q.Mirror != nil:
		r.Mirrored, err = c.mirror(ctx, q.Group, q.Mirror)
	default:
		err = fmt.Errorf("%w: unknown operation %q", forward.ErrMalformed, q.Op)
	}
	return r, err
}

// describe returns a group with its offsets, sorted by partition.
func (c *Coordinator) describe(ctx context.Context, id string) (r response, err error) {
	md, err := c.Describe(ctx, id)
	if err != nil {
		return r, err
	}
	view, err := c.offsetsFor(ctx, Committer{Group: id, Generation: -1})
	r.Groups, r.Copied, r.Started = []*group.Metadata{md}, view.copied, slices.Sorted(maps.Keys(view.started))
	for tp, o := range view.commits {
		r.Offsets = append(r.Offsets, Committed{TopicPartition: tp, Commit: o})
	}
	slices.SortFunc(r.Offsets, func(a, b Committed) int { return a.Compare(b.TopicPartition) })
	return r, err
}

func byPartition(list []Committed) map[group.TopicPartition]group.Commit {
	m := make(map[group.TopicPartition]group.Commit, len(list))
	for i := range list {
		m[list[i].TopicPartition] = list[i].Commit
	}
	return m
}

// ForwardedErrors returns the errors of a group coordinator that other nodes recognize,
// in addition to server.ForwardedErrors. A code is never reused.
func ForwardedErrors() forward.Errors {
	return forward.Errors{
		64: ErrNotCoordinator, 65: ErrLoading, 66: ErrUnavailable,
		67: group.ErrUnknownMember, 68: group.ErrMemberIDRequired, 69: group.ErrIllegalGeneration,
		70: group.ErrRebalance, 71: group.ErrInconsistentProtocol, 72: group.ErrFencedInstance,
		73: group.ErrInvalidSession, 74: group.ErrFull, 75: group.ErrNotEmpty, 76: group.ErrSubscribed,
		77: group.ErrUnknownGroup, 78: group.ErrInvalidGroup, 79: group.ErrMetadataTooLarge, 80: group.ErrCorrupt,
		81: group.ErrFencedEpoch, 82: group.ErrStaleEpoch, 83: group.ErrUnreleasedInstance,
		84: group.ErrUnsupportedAssignor, 85: group.ErrInvalidRegex, 86: group.ErrOldRequest, 87: ErrAcknowledged,
		88: txn.ErrUnknownProducer, 89: txn.ErrInvalidEpoch, 90: txn.ErrAbortable, 91: txn.ErrConcurrent, 92: ErrQueueName,
	}
}
