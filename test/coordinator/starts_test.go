package coordinator_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// startingGroup is group "g" on topic "t", which is created with one partition.
type startingGroup struct {
	*testing.T
	clocks
	n     *servertest.Node
	c     *coordinator.Coordinator
	mixed atomic.Bool // the cluster has a node of 0.4.0
}

func newStartingGroup(t *testing.T) *startingGroup {
	t.Helper()
	g := &startingGroup{T: t}
	g.n = servertest.Start(t, servertest.Unchecked(), servertest.NoSync(), servertest.WithClock(g.now))
	createTopic(t, g.n, "t", 1)
	g.failOver()
	return g
}

func (g *startingGroup) failOver() {
	if g.c != nil {
		g.c.Close()
	}
	g.c = start(g.T, g.n, coordinator.Options{
		Now: g.now, Monotonic: g.monotonic, OffsetRetention: time.Hour, StoresKnownPartitions: func() bool { return !g.mixed.Load() },
	})
}

func (g *startingGroup) must(_ any, err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g *startingGroup) grow(total int32) {
	g.Helper()
	g.must(g.n.Broker.AddPartitions(g.Context(), "t", server.Growth{Total: total}))
}

func (g *startingGroup) commit(p int32, offset int64) {
	g.Helper()
	offsets := map[group.TopicPartition]group.Commit{{Topic: "t", Partition: p}: {Offset: offset}}
	g.must(nil, g.c.Commit(g.Context(), coordinator.Committer{Group: "g", Generation: -1}, offsets))
}

// expectStarts checks the offsets that a new member gets. The member then leaves.
func (g *startingGroup) expectStarts(member string, want ...int64) {
	g.Helper()
	var got []int64
	wait.Until(g.T, "the member has all partitions", func() bool {
		seat, err := g.c.Attend(g.Context(), coordinator.Attendance{
			Group: "g", SkipsHistory: true, Attend: group.Attend{MemberID: member, Session: time.Minute, Topics: []string{"t"}},
		})
		g.must(seat, err)
		got = nil
		for _, a := range seat.Assigned {
			got = append(got, a.Offset)
		}
		return len(got) == len(want)
	})
	if !slices.Equal(got, want) {
		g.Errorf("the offsets are %v, want %v", got, want)
	}
	g.must(g.c.Leave(g.Context(), "g", group.Leave{MemberID: member}))
}

// expectSeat checks the Starts of the first member, which stays in the group.
func (g *startingGroup) expectSeat(skipsHistory bool, want ...int64) (seat coordinator.Seat) {
	g.Helper()
	wait.Until(g.T, "the member has all partitions", func() bool {
		var err error
		seat, err = g.c.Attend(g.Context(), coordinator.Attendance{
			Group: "g", SkipsHistory: skipsHistory, Attend: group.Attend{MemberID: hosted(1), Session: time.Minute, Topics: []string{"t"}},
		})
		g.must(seat, err)
		return len(seat.Assigned) == len(want)
	})
	if !slices.Equal(seat.Starts, want) {
		g.Errorf("the starts are %v, want %v", seat.Starts, want)
	}
	return seat
}

// recordLogStart commits a log start as the first member does.
func (g *startingGroup) recordLogStart(seat coordinator.Seat, p int32, start int64) {
	g.Helper()
	topic, err := g.n.Broker.Topic("t")
	g.must(topic, err)
	f := coordinator.Front{Coordinator: g.c, Cluster: g.n.Broker}
	g.must(nil, f.Commit(g.Context(), coordinator.Committer{Group: "g", MemberID: hosted(1), Generation: seat.Generation},
		[]coordinator.Committed{{TopicPartition: group.TopicPartition{Topic: "t", Partition: p}, Commit: coordinator.LogStart(topic.ID, start)}}))
}

// expectStored checks all offset records in the log, each as "PARTITION:OFFSET:METADATA".
func (g *startingGroup) expectStored(want ...string) {
	g.Helper()
	res, err := g.n.Broker.Read(g.Context(), server.ReadRequest{Topic: coordinator.Topic, MaxBytes: 1 << 20})
	g.must(res, err)
	var got []string
	for rest := res.Batches; len(rest) > 0; {
		var batch []byte
		var reader record.Reader
		batch, rest, err = record.Split(rest)
		g.must(batch, err)
		g.must(reader.Reset(batch, 0))
		for r := new(record.Record); reader.Next(r); {
			e, _, err := group.Parse(r.Key, r.Value)
			if g.must(e, err); e.Commit != nil {
				got = append(got, fmt.Sprintf("%d:%d:%s", e.Partition.Partition, e.Commit.Offset, e.Commit.Metadata))
			}
		}
	}
	if !slices.Equal(got, want) {
		g.Errorf("the log has %q, want %q", got, want)
	}
}

func (g *startingGroup) expectListed(want int) {
	g.Helper()
	if all, err := g.c.Offsets(g.Context(), "g"); err != nil || len(all) != want {
		g.Errorf("clients see %v, %v; want %d offsets", all, err, want)
	}
}

func TestOnlyPartitionsAddedAfterTheFirstCommitStartAtZero(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	g.grow(3)
	g.commit(0, 5)
	g.grow(5)
	g.commit(0, 6)
	g.commit(4, 7)
	g.expectListed(2)
	g.failOver()
	g.expectStarts(hosted(1), 6, -1, -1, 0, 7)
}

func TestExpiredOffsetDoesNotMakeAPartitionNew(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	g.commit(0, 5)
	g.grow(3)
	g.commit(1, 5)
	g.pass(40 * time.Minute)
	g.commit(0, 6)
	g.pass(40 * time.Minute)
	g.c.Expire()
	g.expectStarts(hosted(1), 6, -1, 0)
}

func TestStartMarkersAreHiddenAndExpire(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	g.expectStarts(hosted(1), -1)
	g.expectListed(0)
	g.pass(2 * time.Hour)
	wait.Until(t, "the group has expired", func() bool {
		g.c.Expire()
		_, err := g.c.Describe(t.Context(), "g")
		return errors.Is(err, group.ErrUnknownGroup)
	})
	g.commit(0, -1) // which Kafka lists
	g.expectListed(1)
}

func TestDeletingOffsetsDeletesStartMarkers(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	g.grow(2)
	g.expectStarts(hosted(1), -1, -1)
	g.commit(0, 5)
	g.must(g.c.DeleteOffsets(t.Context(), "g", []group.TopicPartition{{Topic: "t"}}))
	g.grow(3)
	g.expectStarts(hosted(2), -1, -1, -1)
}

func TestStartMarkersDoNotStopAMirror(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	since := g.now()
	g.expectStarts(hosted(1), -1)
	if skipped := mirrorOffset(t, g.n, g.c, "g", since, 3); skipped != "" {
		t.Error(skipped)
	}
}

// The next coordinator tells a partition whose start was never looked up from one that was added.
func TestAddedPartitionsStartAtZeroAfterAFailover(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	g.grow(2)
	g.expectStarts(hosted(1), -1, -1)
	g.grow(4)
	g.failOver()
	g.expectStarts(hosted(2), -1, -1, 0, 0)
}

func TestGroupRecordsALogStartOnce(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	since := g.now()
	g.grow(3)
	g.commit(0, 5)
	topic, err := g.n.Broker.Topic("t")
	g.must(topic, err)
	by := coordinator.Committer{Group: "g", MemberID: hosted(1)}
	by.Generation = g.expectSeat(false, 0, coordinator.UnknownStart, coordinator.UnknownStart).Generation
	for _, start := range []int64{7, 9} {
		commit := coordinator.LogStart(topic.ID, start)
		g.must(nil, g.c.Commit(t.Context(), by, map[group.TopicPartition]group.Commit{{Topic: "t"}: commit, {Topic: "t", Partition: 1}: commit}))
	}
	g.grow(4)
	g.failOver()
	g.expectSeat(false, 0, 7, coordinator.UnknownStart, 0)
	g.expectListed(1)
	g.expectStarts(hosted(1), 5, -1, -1, 0) // the markers do not change where a member that skips history starts

	markers := map[group.TopicPartition]group.Commit{{Topic: "t"}: coordinator.LogStart(topic.ID, 2)}
	g.must(nil, g.c.Commit(t.Context(), coordinator.Committer{Group: "mirrored", Generation: -1}, markers))
	if skipped := mirrorOffset(t, g.n, g.c, "mirrored", since, 3); skipped != "" {
		t.Error(skipped)
	}
}

// These strings are released.
func TestGroupStoresItsStartMarkers(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	seat := g.expectSeat(false, coordinator.UnknownStart)
	g.recordLogStart(seat, 0, 7)
	by := coordinator.Committer{Group: "g", MemberID: hosted(1), Generation: seat.Generation}
	g.must(nil, g.c.Commit(t.Context(), by, map[group.TopicPartition]group.Commit{{Topic: "t"}: {Offset: 8}}))
	g.grow(2)
	g.expectSeat(false, 0, 0)
	g.expectStored("0:-1:chronik-start", "0:-1:chronik-start=7", "0:8:", "1:-1:chronik-start-added")
}

// Offsets without KnownPartitions do not tell whether the topic grew before or after the group started.
func TestGroupOfUnknownAgeRecordsLogStarts(t *testing.T) {
	t.Parallel()
	for skipsHistory, want := range map[bool][]string{
		false: {"0:5:", "0:6:", "1:-1:chronik-start=7"},
		true:  {"0:5:", "0:6:", "1:0:chronik-start", "1:0:chronik-start=7"},
	} {
		g := newStartingGroup(t)
		g.grow(2)
		g.mixed.Store(true)
		g.commit(0, 5)
		g.mixed.Store(false)
		g.commit(0, 6)
		g.recordLogStart(g.expectSeat(skipsHistory, 0, coordinator.UnknownStart), 1, 7)
		g.expectSeat(skipsHistory, 0, 7)
		g.expectStored(want...)
	}
}

// rejectingLogs fails the writes of start markers.
type rejectingLogs struct{ *server.LedLogs }

func (l rejectingLogs) BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error) {
	if bytes.Contains(r.Batch, []byte("chronik-start")) {
		return nil, partition.ErrNotEnoughReplicas
	}
	return l.LedLogs.BeginBatch(ctx, topic, p, r)
}

// With UnknownStart, the member would record the log start, and never report what was deleted before it.
func TestAddedPartitionCountsFromZeroWithoutItsMarker(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	g.c.Close()
	g.c = start(t, g.n, coordinator.Options{Now: g.now, Logs: rejectingLogs{g.n.Broker.LedLogs()}})
	g.grow(2)
	g.commit(0, 5)
	g.grow(3)
	g.expectSeat(false, 0, coordinator.UnknownStart, 0)
	g.expectStored("0:5:")
}

// A source whose coordinator is of 0.4.0 lists the metadata of a marker with offset 0.
func TestLogStartDoesNotReplaceAMirroredOffset(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	since := g.now()
	f := coordinator.Front{Coordinator: g.c, Cluster: g.n.Broker}
	copied := []coordinator.Committed{{TopicPartition: group.TopicPartition{Topic: "t"}, Commit: group.Commit{Metadata: "chronik-start"}}}
	f.Mirror(t.Context(), map[string]int64{"t": since.UnixMilli()}, []coordinator.MirroredGroup{{Group: "g", Offsets: copied}})
	g.expectListed(1)
	g.recordLogStart(g.expectSeat(false, coordinator.UnknownStart), 0, 7)
	g.must(g.c.Leave(t.Context(), "g", group.Leave{MemberID: hosted(1)}))
	if skipped := mirrorOffset(t, g.n, g.c, "g", since, 9); skipped != "" {
		t.Error(skipped)
	}
}

// A coordinator of 0.4.0 would let a marker replace an offset, or stop a mirror.
func TestGroupStoresNoMarkersInAMixedCluster(t *testing.T) {
	t.Parallel()
	g := newStartingGroup(t)
	g.mixed.Store(true)
	g.recordLogStart(g.expectSeat(false, coordinator.UnknownStart), 0, 7)
	g.expectStored()
}

func TestGroupKeepsMetadataThatResemblesAMarker(t *testing.T) {
	t.Parallel()
	g, tp := newStartingGroup(t), group.TopicPartition{Topic: "t"}
	for _, metadata := range []string{"chronik-startup v2", "chronik-start=", "chronik-start=07", "chronik-start=-1", "chronik-start-added2"} {
		for _, offset := range []int64{-1, 0, 2} {
			offsets := map[group.TopicPartition]group.Commit{tp: {Offset: offset, Metadata: metadata}}
			g.must(nil, g.c.Commit(t.Context(), coordinator.Committer{Group: "g", Generation: -1}, offsets))
			if all, err := g.c.Offsets(t.Context(), "g"); err != nil || all[tp].Metadata != metadata {
				t.Errorf("offset %d with %q is listed as %v, %v", offset, metadata, all, err)
			}
		}
	}
}
