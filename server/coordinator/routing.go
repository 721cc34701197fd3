package coordinator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/partition"
)

// attemptTimeout limits one attempt, in addition to the time that a poll may wait.
const attemptTimeout = server.FailoverTime

// Cluster is what a Front needs from the cluster; *server.Broker implements it.
type Cluster interface {
	// AwaitLeader waits briefly for a change of leaders. It returns false if a retry is pointless.
	AwaitLeader(ctx context.Context) bool
	// Secret returns the cluster's key for signing tokens.
	Secret() []byte
}

// Peer sends requests to the coordinator on another node; *forward.Client implements it.
type Peer interface {
	Groups(ctx context.Context, request []byte) (answer []byte, err error)
}

// peers implements route.Peers.
type peers func(server.NodeID) Peer

func (p peers) Send(ctx context.Context, node server.NodeID, request []byte) ([]byte, error) {
	return p(node).Groups(ctx, request)
}

// Front accepts requests for any group on any node. It routes them to the group's
// coordinator, and retries them during a failover.
type Front struct {
	Coordinator *Coordinator // of this node
	Cluster     Cluster
	Peer        func(node server.NodeID) Peer
}

func (f *Front) router() route.Router[request, response] {
	r := f.Coordinator.router
	r.Cluster, r.Peers = f.Cluster, peers(f.Peer)
	return r
}

// do sends a request to the coordinator of its group.
func (f *Front) do(ctx context.Context, q *request) (res route.Result[response], err error) {
	r := f.router()
	if q.Group == "" {
		return res, group.ErrInvalidGroup
	}
	if createsGroup := q.Op == opAttend || q.Op == opReset || q.Op == opCommit || q.Op == opMirror; !createsGroup && r.Topic.Partitions() == 0 {
		return res, fmt.Errorf("%w: %q", group.ErrUnknownGroup, q.Group)
	}
	c := route.Call[request]{Key: q.Group, Request: q, Timeout: attemptTimeout, Wait: &q.Wait, Write: q.isWrite()}
	if q.Attend != nil {
		c.Wait = &q.Attend.Wait
	}
	if c.Write && q.Op != opCommitIn { // only the transaction's commit applies those offsets
		c.Rejected = (*request).rejectedBy
	}
	return r.Do(ctx, c)
}

// isWrite reports whether the request changes stored state. A poll does so only if it has acks.
func (q *request) isWrite() bool {
	return q.Op != opWatch && q.Op != opDescribe && (q.Attend == nil || len(q.Attend.Acks) > 0)
}

// rejectedBy reports whether err proves that an attempt changed nothing.
func (q *request) rejectedBy(err error) bool {
	switch {
	case errors.Is(err, partition.ErrOutcomeUnknown), errors.Is(err, ErrUnavailable),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded), errors.Is(err, forward.ErrMalformed):
		return false
	case errors.Is(err, ErrNotCoordinator):
		return q.Op != opLeave // the member may have been removed before the coordinator moved
	}
	return true
}

// Attend is Coordinator.Attend at the group's coordinator.
func (f *Front) Attend(ctx context.Context, a Attendance) (Seat, error) {
	r, err := f.do(ctx, &request{Op: opAttend, Group: a.Group, Attend: &a, Packed: true, local: true})
	if err != nil || r.Response.Seat == nil {
		return Seat{}, err
	}
	seat := *r.Response.Seat
	if len(r.Response.Assigned) > 0 {
		seat.Assigned, err = unpackAssigned(r.Response.Assigned)
	}
	return seat, err
}

// Watch is Coordinator.Watch at the group's coordinator.
func (f *Front) Watch(ctx context.Context, id string, h group.Heartbeat, wait time.Duration) error {
	_, err := f.do(ctx, &request{Op: opWatch, Group: id, Heartbeat: &h, Wait: wait})
	return err
}

// Commit is Coordinator.Commit at the group's coordinator. The commits of LogStart need a call of their own.
func (f *Front) Commit(ctx context.Context, who Committer, offsets []Committed) error {
	// An older coordinator may have taken over since the member got its seat. It would replace offsets with log starts.
	if group.Hosted(who.MemberID) && len(offsets) > 0 && isStartMarker(&offsets[0].Commit) && !f.Coordinator.isFinalized() {
		return nil
	}
	_, err := f.do(ctx, &request{Op: opCommit, Group: who.Group, Committer: &who, Offsets: offsets})
	return err
}

// Reset sets the offsets of a group, and creates the group if necessary. It fails with
// group.ErrNotEmpty if the group has members.
func (f *Front) Reset(ctx context.Context, id string, offsets []Committed) error {
	_, err := f.do(ctx, &request{Op: opReset, Group: id, Offsets: offsets})
	return err
}

// Leave removes a member of either protocol from its group.
func (f *Front) Leave(ctx context.Context, id, memberID string) error {
	r, err := f.do(ctx, &request{Op: opLeave, Group: id, Leave: &group.Leave{MemberID: memberID}})
	if r.MaybeApplied && errors.Is(err, group.ErrUnknownMember) {
		return nil // an earlier attempt succeeded, and its response was lost
	}
	return err
}

// Delete deletes a group that has no members, with its offsets.
func (f *Front) Delete(ctx context.Context, id string) error {
	r, err := f.do(ctx, &request{Op: opDelete, Group: id})
	if r.MaybeApplied && errors.Is(err, group.ErrUnknownGroup) {
		return nil // as in Leave
	}
	return err
}

// Description is a group's current state and its committed offsets, sorted by topic and partition.
type Description struct {
	Metadata    *group.Metadata
	Offsets     []Committed
	Coordinator server.NodeID
	Copied      []group.TopicPartition // whose offsets are from a mirror, in no order

	partitions map[string]int32 // the partition count of each topic that the group reads
}

// Describe returns the description of a group, or group.ErrUnknownGroup.
func (f *Front) Describe(ctx context.Context, id string) (Description, error) {
	r, err := f.do(ctx, &request{Op: opDescribe, Group: id})
	if err != nil {
		return Description{}, err
	}
	if len(r.Response.Groups) != 1 {
		return Description{}, fmt.Errorf("%w: %q", group.ErrUnknownGroup, id)
	}
	return f.Coordinator.description(r.Node, &r.Response), nil
}

// List returns the groups of all nodes, sorted by name, without their members.
func (f *Front) List(ctx context.Context) ([]*group.Metadata, error) { return f.Page(ctx, Listing{}) }

// Page returns the part of List that l selects. It fails with ErrUnavailable unless every
// coordinator responds.
func (f *Front) Page(ctx context.Context, l Listing) ([]*group.Metadata, error) {
	all, err := route.DoAll(ctx, f.router(), "groups", func(ctx context.Context, node server.NodeID, led []int32) ([]*group.Metadata, error) {
		list := func() ([]*group.Metadata, bool, error) {
			r, err := f.router().Send(ctx, node, &request{Op: opList, Listing: &l, Shards: led}, 0)
			return r.Groups, r.Complete, err
		}
		return route.ListAll(list, func() error { return f.checkCoordinator(ctx, node, led) })
	})
	return l.Cut(all), err // an older release ignores l
}

// checkCoordinator fails unless a node coordinates the groups of all partitions. Every release reveals that when it is asked
// to describe a group of each partition.
func (f *Front) checkCoordinator(ctx context.Context, node server.NodeID, partitions []int32) error {
	r, unchecked := f.router(), slices.Clone(partitions)
	count := max(r.Topic.Partitions(), slices.Max(partitions)+1)
	for len(unchecked) > 0 {
		name := "probe-" + rand.Text() // Consecutive numbers would not reach every partition of some counts.
		i := slices.Index(unchecked, PartitionOf(name, count))
		if i < 0 {
			continue
		}
		unchecked = slices.Delete(unchecked, i, i+1)
		if _, err := r.Send(ctx, node, &request{Op: opDescribe, Group: name}, 0); err != nil && !errors.Is(err, group.ErrUnknownGroup) {
			return err
		}
	}
	return nil
}

// upgradeReporter is the optional method of Cluster. Without it, OrderedAcks is false.
type upgradeReporter interface{ Upgraded() bool }

var _ upgradeReporter = (*server.Broker)(nil)

// OrderedAcks reports whether every node can read acks that include the order of records.
// The previous release cannot.
func (f *Front) OrderedAcks() bool {
	c, ok := f.Cluster.(upgradeReporter)
	return ok && c.Upgraded()
}

// Secret returns the key that signs ack tokens.
func (f *Front) Secret() []byte { return f.Cluster.Secret() }
