package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// transactor is a producer of transactions together with its coordinator, which
// sits where the clients are and never dies: how it survives is for server/txn's
// model. Here partitions, their leaders and their logs have to do their part.
type transactor struct {
	w *world
	producerState
	nth      int
	classic  bool // the epoch changes only after a timeout
	seqs     []int32
	newest   int64 // offset of the id's newest record in the coordinator's log
	idle     bool
	fates    map[string]bool // by transaction that was decided: it is committed
	unmarked []int32         // partitions whose marker is not confirmed
}

// producerState is what the coordinator knows of a producer.
type producerState struct {
	id         int64
	epoch      int16
	open       bool
	partitions []int32 // of the open transaction
}

// maxTransaction is how long one may be open.
const maxTransaction = 4 * time.Second

func (w *world) newTransactor(i int) *transactor {
	return &transactor{
		w: w, producerState: producerState{id: int64(1_000_000 + i)}, classic: i%2 == 1,
		seqs: make([]int32, w.o.Partitions), fates: map[string]bool{},
	}
}

func (t *transactor) think() {
	t.idle = false
	t.w.after(between(t.w.rng, time.Millisecond, cmp.Or(t.w.profile.think, 2*time.Second)), t.begin)
}

func (t *transactor) name() string { return fmt.Sprintf("x%d-%d", t.id, t.nth) }

// begin writes a transaction of some batches, one after the other.
func (t *transactor) begin() {
	w := t.w
	if w.healing && w.now > w.since+2*time.Second {
		t.idle = true
		return
	}
	t.nth++
	t.open, t.partitions = true, nil
	t.newest++
	nth := t.nth
	w.after(maxTransaction, func() {
		if t.nth == nth && t.open {
			t.end(false, true)
		}
	})
	t.write(1 + w.rng.IntN(5))
}

// write sends the next of the batches that are left, and then the end.
func (t *transactor) write(left int) {
	if left == 0 {
		t.end(t.w.chance(0.7), false)
		return
	}
	p := int32(t.w.rng.IntN(t.w.o.Partitions))
	if t.classic {
		t.add(p)
	}
	b := &piece{
		t: t, nth: t.nth, epoch: t.epoch, partition: p, key: t.w.drawKey(p), seq: t.seqs[p],
		value: fmt.Sprintf("%s/%d", t.name(), left), count: 1 + int32(t.w.rng.IntN(3)), left: left,
	}
	b.attempt()
}

func (t *transactor) add(p int32) {
	if !slices.Contains(t.partitions, p) {
		t.partitions = append(t.partitions, p)
		t.newest++
	}
}

// admit answers a partition that asks whether a batch's transaction is open.
func (t *transactor) admit(b *piece) (n record.TxnNumber, ok bool) {
	if !t.open || b.epoch != t.epoch || t.classic && !slices.Contains(t.partitions, b.partition) {
		return n, false
	}
	t.add(b.partition)
	return record.TxnNumber{Epoch: 1, Offset: t.newest}, true
}

// end decides, and has each partition told until it confirms.
func (t *transactor) end(commit, late bool) {
	t.newest++
	t.open = false
	t.fates[t.name()] = commit
	m := record.Marker{
		ProducerID: t.id, ProducerEpoch: t.epoch, TransactionEpoch: t.epoch, Commit: commit,
		CoordinatorEpoch: 1, Number: record.TxnNumber{Epoch: 1, Offset: t.newest},
	}
	if late || !t.classic {
		m.ProducerEpoch++
		t.epoch++
		clear(t.seqs)
	}
	t.w.note("end", 0, t.id, int64(t.nth), b64(commit))
	t.w.say(0, "%s ends in %v: %v", t.name(), t.partitions, commit)
	t.unmarked = slices.Clone(t.partitions)
	if len(t.unmarked) == 0 {
		t.think()
		return
	}
	for _, p := range t.partitions {
		t.mark(p, t.nth, m)
	}
}

func (t *transactor) mark(p int32, nth int, m record.Marker) {
	if t.nth != nth || !slices.Contains(t.unmarked, p) {
		return
	}
	t.w.atLeader(p, func(n *node, x *part) {
		pending, err := x.replica.Mark(m)
		if err != nil {
			return // it is asked again
		}
		n.await(pending, func(_ partition.Appended, err error) {
			if err == nil {
				t.w.net.reply(n.id, func() { t.marked(p, nth) })
			}
		})
	})
	t.w.after(between(t.w.rng, 50*time.Millisecond, 500*time.Millisecond), func() { t.mark(p, nth, m) })
}

func (t *transactor) marked(p int32, nth int) {
	i := slices.Index(t.unmarked, p)
	if t.nth != nth || i < 0 {
		return
	}
	if t.unmarked = slices.Delete(t.unmarked, i, i+1); len(t.unmarked) == 0 {
		t.newest++
		if t.fates[t.name()] {
			t.w.report.Transactions++
		}
		t.think()
	}
}

// knows tells whether the end of what is open in a partition will come.
func (t *transactor) knows(p int32) bool {
	return t.open && slices.Contains(t.partitions, p) || slices.Contains(t.unmarked, p)
}

// piece is a batch of a transaction, and its repetitions.
type piece struct {
	t         *transactor
	nth       int // the transaction
	epoch     int16
	partition int32
	key       string
	value     string
	seq       int32
	count     int32
	left      int // batches, with this one
	over      bool
}

// current tells whether the transaction still waits for the batch.
func (b *piece) current() bool { return !b.over && b.t.open && b.t.nth == b.nth }

func (b *piece) attempt() {
	if !b.current() {
		return
	}
	b.t.w.atLeader(b.partition, func(n *node, x *part) { n.appendPiece(x, b, nil) })
	b.t.w.after(between(b.t.w.rng, 100*time.Millisecond, time.Second), b.attempt)
}

func (b *piece) record(i int32) string { return fmt.Sprintf("%s.%d", b.value, i) }

func (b *piece) batch() []byte {
	var key []byte
	if b.key != "" {
		key = []byte(b.key)
	}
	w := record.NewBuilder(record.CodecNone)
	w.Reset(0, 0)
	w.SetProducer(b.t.id, b.epoch, b.seq)
	w.SetTransactional()
	for i := range b.count {
		w.Append(wallBase, key, []byte(b.record(i)), nil)
	}
	return w.Build(nil)
}

// appendPiece does what the broker's lobby does: where the partition is in doubt,
// the coordinator says whether the transaction is open.
func (n *node) appendPiece(x *part, b *piece, number *record.TxnNumber) {
	batch, w := b.batch(), n.w
	h, err := record.ParseHeader(batch)
	if err != nil {
		w.fail("%v", err)
		return
	}
	pending, err := x.replica.BeginBatch(partition.BatchAppend{
		Batch: batch, Header: h, Acks: partition.AcksAll, Cond: partition.NoConditions,
		Transaction: &partition.Transaction{ID: b.t.name(), Number: number, Fresh: !b.t.classic},
	})
	switch {
	case errors.Is(err, partition.ErrUnconfirmed):
		w.net.reply(n.id, func() {
			if number, ok := b.t.admit(b); ok {
				w.net.sendOnce(0, n.id, func(n *node) {
					if x := n.leads(b.partition); x != nil {
						n.appendPiece(x, b, &number)
					}
				})
			}
		})
	case err != nil:
		w.say(n.id, "refuses %q in partition %d: %v", b.value, b.partition, err)
	default:
		n.await(pending, func(res partition.Appended, err error) {
			if err == nil {
				n.took(b, &res)
			}
		})
	}
}

// took has the producer go on.
func (n *node) took(b *piece, res *partition.Appended) {
	for i := range b.count {
		v := b.record(i)
		if b.key != "" {
			v = b.key + "=" + v
		}
		n.w.acked(n.id, b.partition, res.LeaderEpoch, res.Offset+int64(i), v)
	}
	n.w.net.reply(n.id, func() {
		if b.current() {
			b.over = true
			b.t.seqs[b.partition] = b.seq + b.count
			b.t.write(b.left - 1)
		}
	})
}

// orphans asks about what is open in the partitions that this node leads, and
// aborts what no coordinator knows.
func (n *node) orphans() {
	for _, x := range n.parts {
		if n.leads(x.number) == nil {
			continue
		}
		open, err := x.replica.OpenTransactions(100)
		if err != nil {
			continue
		}
		for _, o := range open {
			n.w.net.reply(n.id, func() {
				for _, t := range n.w.transactors {
					if t.id == o.ProducerID && !t.knows(x.number) {
						n.w.net.sendOnce(0, n.id, func(n *node) { n.abandon(x.number, o) })
					}
				}
			})
		}
	}
}

func (n *node) abandon(p int32, o partition.OpenTransaction) {
	if x := n.leads(p); x != nil {
		if pending, err := x.replica.Abandon(o.ProducerID, o.First); err == nil && pending != nil {
			n.w.note("orphan", n.id, int64(p), o.ProducerID, o.First)
		}
	}
}

// leads is a partition that this node leads, as far as it knows; nil if it does not.
func (n *node) leads(p int32) *part {
	if x := n.part(p); x != nil && x.state.Leader == n.id {
		return x
	}
	return nil
}

// atLeader sends a request to any node, which passes it to the leader that it knows.
func (w *world) atLeader(p int32, fn func(*node, *part)) {
	w.net.send(0, int32(1+w.rng.IntN(len(w.nodes))), func(n *node) {
		x := n.part(p)
		if x == nil || x.state.Leader == 0 {
			return
		}
		w.net.send(n.id, x.state.Leader, func(l *node) {
			if x := l.leads(p); x != nil {
				fn(l, x)
			}
		})
	})
}

// await calls then with the outcome, unless the node crashes before.
func (n *node) await(pending *replica.Pending, then func(partition.Appended, error)) {
	n.pending = append(n.pending, &answer{Pending: pending, n: n, then: then})
}

// undone tells whether a record, by its digest, belongs to a transaction that is
// not committed.
func (w *world) undone(digest string) bool {
	_, value, keyed := strings.Cut(digest, "=")
	if !keyed {
		value = digest
	}
	if !strings.HasPrefix(value, "x") {
		return false
	}
	name, _, _ := strings.Cut(value, "/")
	for _, t := range w.transactors {
		if t.fates[name] {
			return false
		}
	}
	return true
}

// committedByLater reports whether the commit of a later transaction may have included a record whose abort marker
// an unclean election has lost. A classic producer keeps its epoch, so nothing in the log separates its transactions.
func (w *world) committedByLater(digest string) bool {
	for _, t := range w.transactors {
		var nth int
		_, rest, found := strings.Cut(digest, fmt.Sprintf("x%d-", t.id))
		if _, err := fmt.Sscanf(rest, "%d/", &nth); !found || err != nil || !t.classic {
			continue
		}
		for later := nth + 1; later <= t.nth; later++ {
			if t.fates[fmt.Sprintf("x%d-%d", t.id, later)] {
				return true
			}
		}
	}
	return false
}

// readCommitted reads what readers of committed records get on a leader: nothing
// that is not committed, and all that is.
func (w *world) readCommitted(n *node, x *part, from int64, size int) (next int64) {
	p := x.number
	batches, offs, err := x.replica.Read(from, size, partition.ReadCommitted)
	h := &w.hist.parts[p]
	if err != nil || offs.LeaderEpoch < h.accepted {
		return from
	}
	got := map[int64]bool{}
	next = from
	err = eachRecord(batches, func(rec *record.Record, control bool) {
		v := digest(rec, control)
		// A partial copy of a shortened log does not know its open transactions.
		unknown := rec.Offset < h.doubtful && (w.policies[p] != keeps || h.trimmed > 0 || w.committedByLater(v))
		if rec.Offset >= from && !control && !unknown && w.undone(v) {
			w.fail("a reader of committed records of partition %d on node %d got %q at offset %d", p, n.id, v, rec.Offset)
		}
		got[rec.Offset] = true
	})
	for rest := batches; err == nil && len(rest) > 0; {
		var b record.Header
		if b, err = record.ParseHeader(rest); err == nil {
			next, rest = b.NextOffset(), rest[b.Size():]
		}
	}
	if err != nil {
		w.fail("a reader of committed records of partition %d on node %d: %w", p, n.id, err)
	}
	for o := max(from, h.doubtful); o < next && w.policies[p] != compacts; o++ {
		if v, ok := h.acked[o]; ok && !got[o] && !w.undone(v) {
			w.fail("a reader of committed records of partition %d on node %d missed %q at offset %d", p, n.id, v, o)
		}
	}
	return next
}

// unsettledTransactions is why transactions are not decided that could be.
func (w *world) unsettledTransactions() error {
	for _, t := range w.transactors {
		for _, p := range t.unmarked {
			if w.takesRecords(p) {
				return fmt.Errorf("%s does not end in partition %d", t.name(), p)
			}
		}
		if t.open {
			return fmt.Errorf("%s is open", t.name())
		}
	}
	for p := range int32(w.o.Partitions) {
		if s, err := w.state(p); len(w.transactors) > 0 && err == nil && w.takesRecords(p) {
			if x := w.node(s.Leader).leads(p); x != nil {
				if o := x.replica.Offsets(); o.LastStable < o.HighWatermark {
					return fmt.Errorf("readers of committed records wait in partition %d: %+v", p, o)
				}
			}
		}
	}
	return nil
}

// checkCommitted reads a partition as readers of committed records do.
func (w *world) checkCommitted(p int32, leader int32) {
	n := w.node(leader)
	x := n.leads(p)
	if x == nil || len(w.transactors) == 0 {
		return
	}
	for from := x.replica.Offsets().LogStart; w.failed == nil; {
		next := w.readCommitted(n, x, from, 1<<20)
		if next == from {
			return
		}
		from = next
	}
}
