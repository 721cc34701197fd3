package coordinator_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/test/servertest"
)

// protocolWorld drives one group, "g", whose coordinator is replaced.
type protocolWorld struct {
	*testing.T
	ctx context.Context
	n   *servertest.Node
	c   *coordinator.Coordinator
	// agreed is set once the cluster may store mixed groups.
	agreed bool
}

// reopen has a new coordinator, which has only the log.
func (w *protocolWorld) reopen() {
	w.Helper()
	if w.c != nil {
		w.c.Close()
	}
	w.c = start(w.T, w.n, coordinator.Options{StoresMixedGroups: func() bool { return w.agreed }})
}

func (w *protocolWorld) commit(member string, generation int32, offset int64) {
	w.Helper()
	err := w.c.Commit(w.ctx, coordinator.Committer{Group: "g", MemberID: member, Generation: generation},
		map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: offset, LeaderEpoch: -1, Metadata: "kept"}})
	if err != nil {
		w.Fatal(err)
	}
}

func (w *protocolWorld) kept(want int64) {
	w.Helper()
	all, err := w.c.Offsets(w.ctx, "g")
	if got := all[group.TopicPartition{Topic: "t"}]; err != nil || got.Offset != want || got.Metadata != "kept" {
		w.Fatalf("%+v %v, want offset %d", got, err, want)
	}
}

// join has a classic member join, with its id or without.
func (w *protocolWorld) join(id string) (group.Reply, error) {
	return w.c.Join(w.ctx, "g", group.Join{
		MemberID: id, NewID: "old", ProtocolType: "consumer", Session: 20 * time.Second, Rebalance: 20 * time.Second,
		Protocols: []group.Protocol{{Name: "range", Metadata: (&group.Subscription{Topics: []string{"t"}}).Append(nil)}},
	})
}

// classic has a classic member reach its generation.
func (w *protocolWorld) classic() int32 {
	w.Helper()
	r, err := w.join("")
	if err != nil {
		w.Fatal(err)
	}
	if _, err := w.c.Sync(w.ctx, "g", group.Sync{MemberID: r.MemberID, Generation: r.Generation}); err != nil {
		w.Fatal(err)
	}
	return r.Generation
}

// Until all nodes are upgraded, a group changes its protocol only while it is empty. It keeps its
// offsets over it and over new coordinators. A classic member that comes back
// with its old id when nobody is left is sent to join anew: clients that are
// told of another protocol give up.
func TestProtocolChangesKeepOffsets(t *testing.T) {
	w := &protocolWorld{T: t, ctx: within(t, 60*time.Second), n: servertest.Start(t, servertest.Unchecked())}
	w.reopen()
	w.commit("old", w.classic(), 5)
	_, err := w.c.ConsumerHeartbeat(w.ctx, "g", consumerJoin("new", "t"))
	if !errors.Is(err, group.ErrInconsistentProtocol) || !strings.Contains(err.Error(), "until all nodes are upgraded") {
		t.Fatalf("a consumer beside a classic member: %v", err)
	}
	if _, err := w.c.Leave(w.ctx, "g", group.Leave{MemberID: "old"}); err != nil {
		t.Fatal(err)
	}
	r, err := w.c.ConsumerHeartbeat(w.ctx, "g", consumerJoin("new", "t"))
	if err != nil {
		t.Fatal(err)
	}
	w.kept(5)
	w.reopen()
	w.kept(5)
	w.commit("new", r.Generation, 7)
	if _, err := w.join("old"); !errors.Is(err, group.ErrInconsistentProtocol) {
		t.Fatalf("a classic member beside a consumer: %v", err)
	}
	leave := group.ConsumerHeartbeat{MemberID: "new", Epoch: group.LeaveEpoch, Rebalance: -1}
	if _, err := w.c.ConsumerHeartbeat(w.ctx, "g", leave); err != nil {
		t.Fatal(err)
	}
	if _, err := w.join("old"); !errors.Is(err, group.ErrUnknownMember) {
		t.Fatalf("a classic member that comes back to an empty group: %v", err)
	}
	w.kept(7)
	w.commit("old", w.classic(), 9)
	w.reopen()
	w.kept(9)
}

// A group with members is upgraded and downgraded, and a new coordinator continues after each step. Once
// the group is deleted, none of its records bring it back.
func TestLiveProtocolChangesAreReplayed(t *testing.T) {
	w := &protocolWorld{T: t, ctx: within(t, 60*time.Second), n: servertest.Start(t, servertest.Unchecked()), agreed: true}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	replayed := func(consumer bool, state group.State, members int) {
		t.Helper()
		must(nil, w.c.Commit(w.ctx, coordinator.Committer{Group: "barrier", Generation: -1}, // follows the group's writes
			map[group.TopicPartition]group.Commit{{Topic: "t"}: {}}))
		w.reopen()
		md, err := w.c.Describe(w.ctx, "g")
		if err != nil || (md.Consumer != nil) != consumer || md.State != state || len(md.Members) != members {
			t.Fatalf("%+v %v", md, err)
		}
	}
	must(w.n.Broker.CreateTopic(w.ctx, server.TopicSpec{Name: "t", Partitions: 2}))
	w.reopen()
	generation := w.classic()
	must(w.c.ConsumerHeartbeat(w.ctx, "g", consumerJoin("new", "t")))
	replayed(true, group.Reconciling, 2)
	w.commit("old", generation, 5)
	joined, err := w.join("old")
	must(nil, err)
	replayed(true, group.Stable, 2)
	synced, err := w.c.Sync(w.ctx, "g", group.Sync{MemberID: "old", Generation: joined.Generation})
	if assigned, _ := group.ParseAssignment(synced.Assignment); err != nil || len(assigned) != 1 {
		t.Fatalf("the classic member has %v: %v", assigned, err)
	}
	must(w.c.ConsumerHeartbeat(w.ctx, "g", group.ConsumerHeartbeat{MemberID: "new", Epoch: group.LeaveEpoch, Rebalance: -1}))
	replayed(false, group.Preparing, 1)
	w.kept(5)
	w.commit("old", joined.Generation, 7)
	must(w.c.Leave(w.ctx, "g", group.Leave{MemberID: "old"}))
	must(nil, w.c.Delete(w.ctx, "g"))
	w.reopen()
	if md, err := w.c.Describe(w.ctx, "g"); !errors.Is(err, group.ErrUnknownGroup) {
		t.Fatalf("%+v %v", md, err)
	}
}

// Of a group's consecutive failed writes, only the first is logged.
func TestFailedGroupWriteIsLogged(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	ctx, n := within(t, 60*time.Second), servertest.Start(t, servertest.Unchecked(), servertest.NoSync())
	c := start(t, n, coordinator.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	join := group.Join{
		NewID: "m", ProtocolType: "consumer", Session: time.Minute, Rebalance: time.Minute,
		Protocols: []group.Protocol{{Name: "range", Metadata: make([]byte, 17<<20)}},
	}
	for range 2 {
		r, err := c.Join(ctx, "g", join)
		if err != nil {
			t.Fatal(err)
		}
		join.MemberID = r.MemberID
		if _, err := c.Sync(ctx, "g", group.Sync{MemberID: r.MemberID, Generation: r.Generation}); err == nil {
			t.Fatal("a record beyond the batch limit was stored")
		}
	}
	c.Close()
	if strings.Count(log.String(), "state was not stored") != 1 {
		t.Error(log.String())
	}
}
