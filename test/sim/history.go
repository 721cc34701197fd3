package sim

import (
	"maps"
	"strings"

	"github.com/chroniklog/chronik/storage/record"
	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// history is what clients were told and saw.
type history struct {
	parts []partHistory
	led   map[place]int32 // who led, by partition and epoch
	acks  map[place]int32 // who acknowledged
}

// place is a partition, and an epoch or an offset of it.
type place struct {
	partition int32
	at        int64
}

// partHistory is one partition's.
type partHistory struct {
	acked  map[int64]string // acknowledged with acks=all
	seen   map[int64]string // by readers
	cited  int64            // the highest end that an answer told of
	values map[string]int64 // of operations that are repeated: their offset
	// deleted is the highest offset that a leader gave to a tombstone of each
	// key, whether or not that was committed.
	deleted   map[string]int64
	committed committedLog
	// trimmed is up to where records were deleted on demand.
	trimmed int64
	// accepted is the leader epoch of the last election that accepted a loss:
	// what was said in older ones counts no more. weighed: its leader has
	// begun, and what it lacks is forgotten.
	accepted int32
	weighed  bool
	// doubtful is the highest log end of such a leader. Below it, replicas may have
	// compacted records in favor of later ones that were lost, and transactions
	// may have lost their markers.
	doubtful int64
	// copied is the end of the records that had enough synced copies before a stale disk destroyed one.
	copied int64
}

func newHistory(partitions int) *history {
	h := &history{led: map[place]int32{}, acks: map[place]int32{}}
	for range partitions {
		h.parts = append(h.parts, partHistory{
			acked: map[int64]string{}, seen: map[int64]string{}, values: map[string]int64{}, weighed: true,
			deleted: map[string]int64{}, committed: committedLog{writes: map[string][]keyWrite{}},
		})
	}
	return h
}

// leads notes that a node took the leadership of an epoch.
func (h *history) leads(n *node, p int32, epoch int32) {
	k := place{p, int64(epoch)}
	if other, ok := h.led[k]; ok && other != n.id {
		n.w.fail("nodes %d and %d lead partition %d in epoch %d", other, n.id, p, epoch)
	}
	h.led[k] = n.id
	if x := &h.parts[p]; !x.weighed && epoch >= x.accepted {
		x.weighed = true
		n.w.forget(n, p)
	}
}

// acceptedLoss notes that a replica which was not in sync was elected.
func (h *history) acceptedLoss(p int32, epoch int32) {
	if x := &h.parts[p]; epoch > x.accepted {
		x.accepted, x.weighed = epoch, false
	}
}

// forget drops from history what a leader lacks that was elected in spite of
// that, or may lose yet.
func (w *world) forget(n *node, p int32) {
	h, log := &w.hist.parts[p], n.parts[p].log
	start, end := log.StartOffset(), log.FlushedOffset()
	b, err := readAll(log, start)
	has := map[int64]string{}
	if err == nil {
		err = eachRecord(b, func(rec *record.Record, control bool) { has[rec.Offset] = digest(rec, control) })
	}
	if n.disk.dead { // a read may write an index
		h.weighed = false
		return
	}
	if err != nil {
		w.fail("node %d: partition %d: %w", n.id, p, err)
	}
	lost := func(o int64, v string) bool { return o >= end || o >= start && has[o] != v }
	maps.DeleteFunc(h.acked, lost)
	maps.DeleteFunc(h.seen, lost)
	maps.DeleteFunc(h.values, func(v string, o int64) bool { return lost(o, v) })
	h.cited, h.doubtful = 0, max(h.doubtful, log.EndOffset())
	w.say(n.id, "leads partition %d in spite of what it lacks, from %d to %d on", p, start, end)
}

// newest tells whether a node leads in the newest epoch that anybody led in.
func (h *history) newest(n *node, p int32) bool {
	epoch := n.parts[p].state.LeaderEpoch
	if n.parts[p].state.Leader != n.id {
		return false
	}
	for k := range h.led {
		if k.partition == p && k.at > int64(epoch) {
			return false
		}
	}
	return true
}

// acked notes an acknowledgement with acks=all of a value.
func (w *world) acked(from int32, p int32, epoch int32, offset int64, value string) {
	h := &w.hist.parts[p]
	if epoch < h.accepted {
		return
	}
	w.note("ack", from, int64(p), offset)
	w.say(from, "acknowledged %q at %d/%d", value, p, offset)
	k := place{p, int64(epoch)}
	if other, ok := w.hist.acks[k]; ok && other != from {
		w.fail("nodes %d and %d acknowledge in partition %d, epoch %d", other, from, p, epoch)
	}
	w.hist.acks[k] = from
	if other, ok := h.acked[offset]; ok && other != value {
		w.fail("offset %d of partition %d was acknowledged for %q and for %q", offset, p, other, value)
	}
	if first, ok := h.values[value]; ok && first != offset {
		w.fail("%q was acknowledged at %d and at %d of partition %d", value, first, offset, p)
	}
	if _, ok := h.values[value]; !ok {
		w.report.Acked++
		if n := w.copies(p, offset); n < w.profile.minISR && offset >= h.copied {
			w.fail("%q was acknowledged at %d of partition %d with %d synced copies", value, offset, p, n)
		}
	}
	h.acked[offset], h.values[value] = value, offset
}

// noteCopies precedes the loss of a disk, after which the retry of a committed record is still acknowledged.
func (w *world) noteCopies() {
	for p := range int32(w.o.Partitions) {
		h := &w.hist.parts[p]
		for _, n := range w.nodes {
			if end := n.syncedTo(p); end > h.copied && w.copies(p, end-1) >= w.profile.minISR {
				h.copied = end
			}
		}
	}
}

// copies is on how many nodes a record is synced to disk.
func (w *world) copies(p int32, offset int64) (n int) {
	for _, node := range w.nodes {
		if node.syncedTo(p) > offset {
			n++
		}
	}
	return n
}

// saw notes batches that a reader got, from offset from on.
func (w *world) saw(node, p, epoch int32, from int64, batches []byte) (next int64) {
	h := &w.hist.parts[p]
	next = from
	err := eachRecord(batches, func(rec *record.Record, control bool) {
		if rec.Offset < from {
			return
		}
		if rec.Offset != next && w.policies[p] != compacts {
			w.fail("a reader of partition %d on node %d got offset %d after %d", p, node, rec.Offset, next-1)
		}
		next = rec.Offset + 1
		v := digest(rec, control)
		if epoch < h.accepted {
			return
		}
		if was, ok := h.seen[rec.Offset]; ok && was != v {
			w.fail("a reader of partition %d on node %d got %q at offset %d; another got %q", p, node, v, rec.Offset, was)
		}
		h.seen[rec.Offset] = v
		w.report.Reads++
	})
	if err != nil {
		w.fail("a reader of partition %d on node %d: %w", p, node, err)
	}
	for rest := batches; len(rest) > 0; { // the last one may have no records
		h, err := record.ParseHeader(rest)
		if err != nil {
			break // as above
		}
		next, rest = max(next, h.NextOffset()), rest[h.Size():]
	}
	return next
}

const controlDigest = "control "

func isControl(digest string) bool { return strings.HasPrefix(digest, controlDigest) }

// digest is what must not change of a record.
func digest(rec *record.Record, control bool) string {
	if control {
		return controlDigest + string(rec.Key) + string(rec.Value)
	}
	value, _, _ := strings.Cut(string(rec.Value), " ")
	for _, h := range rec.Headers {
		if h.Key == tombstoneHeader {
			value = string(h.Value)
		}
	}
	if rec.Key != nil {
		return string(rec.Key) + "=" + value
	}
	return value
}

// eachRecord calls fn with the records of batches.
func eachRecord(batches []byte, fn func(rec *record.Record, control bool)) error {
	var r record.Reader
	for rest := batches; len(rest) > 0; {
		batch, after, err := record.Split(rest)
		if err != nil {
			return err
		}
		if err := record.CheckCRC(batch); err != nil {
			return err
		}
		h, err := r.Reset(batch, 1<<20)
		if err != nil {
			return err
		}
		var rec record.Record
		for r.Next(&rec) {
			fn(&rec, h.Control())
		}
		if err := r.Err(); err != nil {
			return err
		}
		rest = after
	}
	return nil
}

// raftHistory is what raft's members promised and did.
type raftHistory struct {
	led     map[uint64]int32     // by term
	votes   map[[2]uint64]uint64 // of a member in a term
	applied map[uint64]raftStep  // by index
}

// raftStep is an entry as some member applied it.
type raftStep struct{ term uint64 }

func newRaftHistory() raftHistory {
	return raftHistory{led: map[uint64]int32{}, votes: map[[2]uint64]uint64{}, applied: map[uint64]raftStep{}}
}

// processed looks at a member after a round.
func (h *raftHistory) processed(n *node) {
	st := n.core.State()
	if st.Role == etcd.StateLeader {
		if other, ok := h.led[st.Term]; ok && other != n.id {
			n.w.fail("nodes %d and %d lead raft in term %d", other, n.id, st.Term)
		}
		h.led[st.Term] = n.id
	}
	if was, ok := h.applied[st.Applied.Index]; ok && was.term != st.Applied.Term {
		n.w.fail("node %d applied entry %d of term %d; another of term %d", n.id, st.Applied.Index, st.Applied.Term, was.term)
	}
	h.applied[st.Applied.Index] = raftStep{term: st.Applied.Term}
	if st.Applied.Index%8 != 0 || st.Applied.Index == n.compared {
		return // images that differ stay so
	}
	n.compared = st.Applied.Index
	for _, other := range n.w.nodes {
		if other != n && other.up && other.core.State().Applied == st.Applied &&
			!other.core.Image().Equal(n.core.Image()) {
			n.w.fail("nodes %d and %d have different images at index %d", n.id, other.id, st.Applied.Index)
		}
	}
}

// sent looks at a message: nobody votes twice in a term.
func (h *raftHistory) sent(n *node, m *pb.Message) {
	var forID uint64
	switch {
	case m.GetType() == pb.MsgVote:
		forID = m.GetFrom()
	case m.GetType() == pb.MsgVoteResp && !m.GetReject():
		forID = m.GetTo()
	default:
		return
	}
	k := [2]uint64{m.GetFrom(), m.GetTerm()}
	if was, ok := h.votes[k]; ok && was != forID {
		n.w.fail("node %d votes for %d and %d in term %d", n.id, nodeOf(was), nodeOf(forID), m.GetTerm())
	}
	h.votes[k] = forID
	if m.GetType() == pb.MsgVoteResp {
		n.w.strikeVoter(n)
	}
}
