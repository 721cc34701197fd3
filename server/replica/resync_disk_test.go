package replica

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// compactedNode is a replica of a compacted partition on a real store.
type compactedNode struct {
	disk
	t       *testing.T
	m       member
	log     *plog.Log
	elapsed atomic.Int64 // nanoseconds that have passed on the store's fake clock
}

func openCompacted(t *testing.T, node int32) *compactedNode {
	n := &compactedNode{t: t, disk: disk{tb: t, fs: vfs.NewMem()}, m: member{id: node}}
	n.open()
	t.Cleanup(n.close)
	return n
}

func (n *compactedNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *compactedNode) open() {
	elapsed := func() time.Duration { return time.Duration(n.elapsed.Load()) }
	now := func() time.Time { return time.UnixMilli(1e12).Add(elapsed()) }
	var err error
	n.store, err = plog.Open(n.t.Context(), plog.Options{
		FS: n.fs, Dir: "logs", JournalFileBytes: 256 << 10, MaintenanceInterval: -1, MaintenanceRate: -1, ReserveBytes: -1,
		Now: now, Monotonic: elapsed,
	})
	n.must(err)
	n.store.PersistPurgedOffsets(true)
	id := plog.ID{Topic: [16]byte{1}}
	n.log, err = n.store.Create(id, plog.Config{SegmentBytes: 400, SegmentAge: time.Minute, Compact: true, DeleteRetention: time.Minute}, 1)
	n.must(err)
	n.r, err = OpenPlog(n.t.Context(), n.store, n.log, Options{
		Topic: "orders", ID: id, Node: n.m.id, Now: now,
		Monotonic: func() time.Duration { return 0 }, // a stopped clock, so a slow follower never exceeds copyTimeoutMs
		Config:    partition.Config{MaxMessageBytes: 1000, MinISR: 1, Compact: true},
	})
	n.must(err)
	n.m = member{id: n.m.id, r: n.r, epoch: n.m.epoch + 1}
}

func (n *compactedNode) restart() {
	n.close()
	n.open()
}

func (n *compactedNode) lead(epoch int32, followers ...*compactedNode) {
	n.r.BecomeLeader(epoch, epoch, []int32{1, 2, 3}, []int32{n.m.id})
	for _, f := range followers {
		f.r.BecomeFollower(epoch, n.m.id)
		f.m.stated = 0
	}
}

func (n *compactedNode) committed(p *Pending, err error) {
	n.t.Helper()
	n.must(err)
	_, err = p.Wait(n.t.Context())
	n.must(err)
}

func (n *compactedNode) put(key string, value []byte) {
	a := rec("")
	a.Key, a.Value = []byte(key), value
	n.committed(n.r.BeginRecord(a))
}

func (n *compactedNode) fill(prefix string) {
	for i := range 6 {
		n.put(fmt.Sprint(prefix, i), make([]byte, 150))
	}
}

// compact runs a number of compaction passes, and advances the clock past the tombstone retention before each.
func (n *compactedNode) compact(passes int) {
	for range passes {
		n.must(n.r.SaveSnapshot(n.t.Context()))
		n.must(n.store.Checkpoint(n.t.Context()))
		n.elapsed.Add(int64(time.Hour))
		n.must(n.store.Maintain(n.t.Context()))
	}
}

// copyUpTo replicates from leader until n's log reaches offset. It reports whether n had to discard
// records and copy them again.
func (n *compactedNode) copyUpTo(leader *compactedNode, offset int64) (startedOver bool) {
	n.t.Helper()
	wait.UntilState(n.t, "the follower reaches the offset", func() (bool, any) {
		for range 50 {
			before := n.log.EndOffset()
			exchange(n.t, leader.r, &n.m)
			startedOver = startedOver || n.log.EndOffset() < before
			if n.log.EndOffset() >= offset {
				break
			}
		}
		return n.log.FlushedOffset() >= offset, n.log.EndOffset()
	})
	return startedOver
}

// find reports whether the log contains text, and whether it contains any tombstone or transaction marker.
func (n *compactedNode) find(text string) (found, deletion bool) {
	var r record.Reader
	n.must(n.log.Scan(n.t.Context(), 0, func(b []byte, h record.Header) error {
		found, deletion = found || bytes.Contains(b, []byte(text)), deletion || h.Control()
		_, err := r.Reset(b, 1<<20)
		for rec := (record.Record{}); err == nil && r.Next(&rec); {
			deletion = deletion || rec.Value == nil
		}
		return err
	}))
	return found, deletion
}

// A slow follower must never end up with a deleted record but without its tombstone or abort marker.
//
// Node 2 has the record and its deletion. After them, its log has offset gaps, because it copied a compacted
// log. Node 3 copies from node 2, and stops between the record and the deletion. The leader then compacts until
// the deletion has expired. Finally, node 3 copies the rest.
func TestDeletedRecordDoesNotOutliveASlowCopy(t *testing.T) {
	const victim = "deleted value"
	deletions := map[string]func(n *compactedNode){
		"tombstone": func(n *compactedNode) {
			n.put("victim", []byte(victim))
			n.fill("a")
			n.put("victim", nil)
		},
		"abort marker": func(n *compactedNode) {
			a := batch(n.t, 0, func(b *record.Builder) {
				b.SetTransactional()
				b.SetProducer(7, 0, 0)
				b.Append(1e12, []byte("victim"), []byte(victim), nil)
			})
			a.Transaction = &partition.Transaction{ID: "writer", Number: &record.TxnNumber{}}
			n.committed(n.r.BeginBatch(a))
			n.fill("a")
			n.committed(n.r.Mark(record.Marker{ProducerID: 7, Number: record.TxnNumber{Offset: 1}}))
		},
	}
	for kind, remove := range deletions {
		for _, event := range []string{"nothing", "earlier leader restart", "leader restart", "follower restart", "leader change"} {
			t.Run(kind+"/"+event, func(t *testing.T) {
				n1, n2, n3 := openCompacted(t, 1), openCompacted(t, 2), openCompacted(t, 3)
				n1.lead(1, n2)
				remove(n1)
				n1.fill("b")
				n2.copyUpTo(n1, n1.log.EndOffset())
				n1.lead(2, n2) // the new epoch discards the pending proposal to add node 2 to the ISR
				n1.put("counter", []byte("1"))
				n1.put("counter", []byte("2"))
				n1.fill("c")
				n1.compact(3)
				end := n1.log.EndOffset()
				n2.copyUpTo(n1, end)
				if event == "earlier leader restart" {
					n2.restart()
				}

				leader := n2
				n2.lead(3, n3)
				n3.copyUpTo(n2, 2)
				if found, _ := n3.find(victim); !found {
					t.Fatal("node 3 has not copied the record")
				}
				switch event {
				case "leader restart":
					n2.restart()
					n2.lead(4, n3)
				case "follower restart":
					n3.restart()
					n3.r.BecomeFollower(3, 2)
				case "leader change":
					leader = n1
					n1.lead(4, n3)
				}
				leader.compact(3)
				startedOver := n3.copyUpTo(leader, end)
				if found, deletion := n3.find(victim); found && !deletion {
					t.Error("node 3 has the record without its deletion")
				}
				if startedOver && (event == "nothing" || event == "earlier leader restart") {
					t.Error("the copy started over although it was not interrupted")
				}
			})
		}
	}
}

// gappedLog is a fake log whose offset gaps were copied from a leader; its own compaction has removed no tombstones.
type gappedLog struct{ *cleanedLog }

func (gappedLog) LocalPurgedOffset() int64 { return 0 }

func TestOnlyGapsFromEarlierEpochsRestartAFollower(t *testing.T) {
	log := gappedLog{&cleanedLog{fakeLog: &fakeLog{}}}
	b := openBench(t, log.fakeLog, func(o *Options) { o.Log = log })
	b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1})
	for range 10 {
		b.put(rec("v"))
	}
	log.purged = 8
	if _, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 1, Offset: 5}, 1); err != nil || b.r.MissedPurge(2, 5) {
		t.Errorf("a gap that the leader appended stops the follower: %v", err)
	}
	b.r.BecomeLeader(2, 2, []int32{1, 2}, []int32{1})
	if _, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 2, Offset: 5}, 1); !errors.Is(err, partition.ErrOffsetTrimmed) {
		t.Errorf("the follower continues below a gap that may hide a tombstone: %v", err)
	}
}
