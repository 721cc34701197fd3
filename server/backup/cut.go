package backup

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// errNoCut means that one attempt failed. The next one starts from later points.
var errNoCut = errors.New("compaction is too fast for the backup to find a consistent end; retry when the write rate is lower")

// cut is one attempt to find ends at which every transaction is complete or absent.
// See the package comment.
type cut struct {
	t *taking
	// commits are the transactions that were decided but not complete at the points of
	// the transaction log, and those decided in its tails.
	commits map[decision]*commit
	active  map[int64]int64 // logTaking.watch for every producer that may be in a tail
	tails   map[*logTaking]*tail
	pending []*commit // included, but their partitions are not extended yet
}

// commit is a committed transaction that the cut may include.
type commit struct {
	*txn.Txn
	log      *tail   // of its coordinator
	previous *commit // in that log
	included bool
}

// tail is what follows a partition's point. It is kept in a temporary file.
type tail struct {
	*logTaking
	cut     int64                      // the backup has the batches that begin below it
	commits map[int64]record.TxnNumber // included transactions, by producer; the last one counts
	parts   map[decision]*part         // those with records, and a commit marker in the tail
	open    map[int64]*part            // those without a marker, by producer
	ended   []*part                    // one for each commit marker, in log order
	passed  int                        // how many of them have their marker below the cut
	scanned int64                      // the highest offset that a transaction has consumed
	trimmed []*commit                  // those whose markers were deleted before the tail was read
}

// part is what one transaction has written to one partition.
type part struct {
	decision
	epoch      int16
	first, end int64 // first offset, and the end of its last batch in the tail
	marker     int64
	consumed   []client.GroupOffset // the group offsets that it commits
}

// findCut sets every log's point and, where transactions need it, a tail.
func (t *taking) findCut(ctx context.Context) error {
	if err := t.refresh(ctx); err != nil {
		return err
	}
	if err := t.findKey(ctx); err != nil {
		return err
	}
	if err := t.each(ctx, t.logsOf(allTopics), func(ctx context.Context, l *logTaking) error { return l.uploadBacklog(ctx) }); err != nil {
		return err
	}
	if t.point != nil && t.point.Pack != nil {
		t.point.Pack(ctx)
	}
	// Most of the compacted logs is read first, so that all points are close together.
	err := t.each(ctx, t.logsOf(allTopics), func(ctx context.Context, l *logTaking) error {
		if !l.compacted {
			return nil
		}
		return l.catchUp(ctx)
	})
	if err != nil {
		return err
	}
	for range endings {
		c := &cut{t: t, commits: map[decision]*commit{}, active: map[int64]int64{}, tails: map[*logTaking]*tail{}}
		if err = c.find(ctx); err == nil {
			for l, tl := range c.tails {
				l.tail = tl
			}
			return nil
		}
		for _, tl := range c.tails {
			if err := tl.discard(); err != nil {
				return err
			}
		}
		if !errors.Is(err, errNoCut) {
			break
		}
	}
	return err
}

func (c *cut) find(ctx context.Context) error {
	t := c.t
	for _, phase := range phases() {
		// A partition that is found later than its phase is cut from its beginning.
		if err := t.refresh(ctx); err != nil {
			return err
		}
		err := t.each(ctx, t.logsOf(phase), func(ctx context.Context, l *logTaking) error { return l.pin(ctx) })
		if err != nil {
			return err
		}
	}
	if err := t.refreshPinned(ctx); err != nil || t.byName[transactionsTopic] == nil {
		return err
	}
	if err := c.readDecisions(ctx); err != nil {
		return err
	}
	if err := t.refreshPinned(ctx); err != nil { // now it has every partition of those transactions
		return err
	}
	for _, x := range c.commits {
		if x.Number.Offset <= x.log.cut || c.markedAtPoint(x) {
			c.include(x)
		}
	}
	for len(c.pending) > 0 {
		if err := c.extend(ctx); err != nil {
			return err
		}
	}
	return nil
}

// refreshPinned is refresh after the ends were chosen. A new topic was empty then, but one whose restore has just
// completed never was, so it needs another attempt. Its leader epoch tells them apart.
func (t *taking) refreshPinned(ctx context.Context) error {
	known, earlier := len(t.topics), t.m.Cluster.Entries
	if err := t.refresh(ctx); err != nil {
		return err
	}
	t.m.Cluster.Entries = withSchedulesOf(earlier, t.m.Cluster.Entries)
	var logs []*logTaking
	for _, topic := range t.topics[known:] {
		if !topic.internal {
			logs = append(logs, topic.logs[0])
		}
	}
	return t.each(ctx, logs, func(ctx context.Context, l *logTaking) error {
		return again(ctx, func() error {
			at, err := t.c.BackupPoint(ctx, l.topic, 0)
			if err == nil && at.LeaderEpoch > 1 {
				return wireerr.New("topics were restored throughout the backup; retry when that has ended", errNoCut)
			}
			return err
		})
	})
}

// withSchedulesOf returns the later entries with the earlier schedules. A later state could have a run whose record is
// beyond the chosen end, and that record would never be written. In the opposite case, a restored schedule finds its record.
func withSchedulesOf(earlier, later []client.EntryBackup) []client.EntryBackup {
	isSchedule := func(e client.EntryBackup) bool { return e.Space == spaces.Schedules || e.Space == spaces.ScheduleState }
	entries := slices.DeleteFunc(slices.Clone(later), isSchedule)
	for _, e := range earlier {
		if isSchedule(e) {
			entries = append(entries, e)
		}
	}
	return entries
}

// phases select the topics in the order in which their ends must be taken.
func phases() []func(*topicTaking) bool {
	return []func(*topicTaking) bool{
		func(t *topicTaking) bool { return t.Name == transactionsTopic },
		func(t *topicTaking) bool { return t.Name == offsetsTopic || t.Name == queueStateTopic },
		func(t *topicTaking) bool { return !t.internal },
	}
}

// readDecisions reads the tails of the transaction log.
func (c *cut) readDecisions(ctx context.Context) error {
	logs := c.t.byName[transactionsTopic].logs
	if err := c.readTails(ctx, logs); err != nil {
		return err
	}
	for _, l := range logs {
		var last *commit
		note := func(t *txn.Txn) {
			c.active[t.Producer.ID] = 0
			if t.State == txn.PrepareCommit {
				last = &commit{Txn: t, log: c.tails[l], previous: last}
				c.commits[decisionOf(t)] = last
			}
		}
		for _, t := range slices.SortedFunc(maps.Values(l.unfinished), func(a, b *txn.Txn) int { return a.Number.Compare(b.Number) }) {
			note(t)
		}
		err := c.tails[l].scan(func(batch []byte, h *record.Header) error {
			return eachEntry(batch, h, func(e *txn.Entry, _ *record.Record) {
				if e.Txn != nil {
					note(e.Txn)
				}
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// markedAtPoint reports whether some partition had the transaction's marker at its point.
func (c *cut) markedAtPoint(x *commit) bool {
	return slices.ContainsFunc(x.Partitions, func(p txn.Partition) bool {
		l := c.t.log(p.Topic, p.Partition)
		return l != nil && l.producers[x.Producer.ID].number.Compare(x.Number) >= 0
	})
}

// include adds a transaction, and the earlier ones of its coordinator.
func (c *cut) include(x *commit) {
	for ; x != nil && !x.included; x = x.previous {
		x.included, x.log.cut = true, max(x.log.cut, x.Number.Offset)
		c.pending = append(c.pending, x)
	}
}

// extend moves the cut behind everything that the pending transactions wrote and consumed.
func (c *cut) extend(ctx context.Context) error {
	pending := c.pending
	c.pending = nil
	var logs []*logTaking
	for _, x := range pending {
		for _, p := range x.Partitions {
			logs = append(logs, c.t.log(p.Topic, p.Partition))
		}
	}
	if err := c.readTails(ctx, logs); err != nil {
		return err
	}
	var consumed []client.GroupOffset
	for _, x := range pending {
		for _, p := range x.Partitions {
			tl := c.tails[c.t.log(p.Topic, p.Partition)]
			if written := tl.partOf(x); written != nil {
				consumed = append(consumed, written.consumed...)
				if x.Number.Compare(tl.commits[x.Producer.ID]) > 0 {
					tl.commits[x.Producer.ID] = x.Number
				}
				if err := c.advance(tl, written.end); err != nil {
					return err
				}
			} else if tl != nil && tl.holes { // its records were trimmed, and their offsets must not be used again
				if err := c.advance(tl, tl.log.Start); err != nil {
					return err
				}
			}
		}
	}
	return c.coverConsumed(ctx, consumed)
}

// coverConsumed includes the records that transactions have consumed, and the
// transactions that wrote them. Otherwise those would be written and consumed again.
func (c *cut) coverConsumed(ctx context.Context, consumed []client.GroupOffset) error {
	logs := make([]*logTaking, len(consumed))
	for i, o := range consumed {
		logs[i] = c.t.log(o.Topic, o.Partition)
	}
	if err := c.readTails(ctx, logs); err != nil {
		return err
	}
	for i, o := range consumed {
		tl := c.tails[logs[i]]
		if tl == nil || o.Offset > tl.log.End || o.Offset <= tl.scanned { // a client may commit any number
			continue
		}
		tl.scanned = o.Offset
		if err := c.advance(tl, o.Offset); err != nil {
			return err
		}
		for _, p := range tl.ended[tl.passed:] {
			if p.first < o.Offset {
				c.include(c.commits[p.decision]) // unknown only if it was read uncommitted
			}
		}
	}
	return nil
}

// advance moves a partition's cut, and includes the transactions whose markers it passes.
func (c *cut) advance(tl *tail, to int64) error {
	tl.cut = max(tl.cut, to)
	for _, x := range tl.trimmed {
		c.include(x)
	}
	tl.trimmed = nil
	for ; tl.passed < len(tl.ended) && tl.ended[tl.passed].marker < tl.cut; tl.passed++ {
		x := c.commits[tl.ended[tl.passed].decision]
		if x == nil { // decided after the transaction log was read
			return errNoCut
		}
		c.include(x)
	}
	return nil
}

// partOf returns nil if the transaction has nothing here that is undecided at the point or follows it.
func (tl *tail) partOf(x *commit) *part {
	if tl == nil {
		return nil
	}
	if p := tl.parts[decisionOf(x.Txn)]; p != nil {
		return p
	}
	// Without its marker, what is open is this transaction: the next one can't begin before.
	p := tl.open[x.Producer.ID]
	if p != nil && tl.producers[x.Producer.ID].number.Compare(x.Number) < 0 && p.epoch == x.Marker().TransactionEpoch {
		return p
	}
	return nil
}

// readTails reads the tails that are still missing, up to the current ends. logs may contain nil.
func (c *cut) readTails(ctx context.Context, logs []*logTaking) error {
	var missing []*logTaking
	for _, l := range logs {
		if l != nil && c.tails[l] == nil {
			c.tails[l] = c.newTail(l)
			missing = append(missing, l)
		}
	}
	return c.t.each(ctx, missing, func(ctx context.Context, l *logTaking) error {
		tl := c.tails[l]
		at, err := l.askPoint(ctx)
		if err == nil {
			tl.log.End, tl.log.LeaderEpoch = at.End, at.LeaderEpoch
			err = tl.read(ctx, at.End)
		}
		switch {
		case err != nil || !tl.holes:
		case l.compacted:
			err = errNoCut
		default:
			err = c.reindexTrimmed(tl, at.State)
		}
		return errors.Join(err, tl.out.suspend())
	})
}

// reindexTrimmed indexes what a trim or retention has left of a tail. Everything before it
// is deleted too, so no transaction needs it. state is the partition's at the tail's end.
func (c *cut) reindexTrimmed(tl *tail, state []byte) (err error) {
	tl.parts, tl.open, tl.ended = map[decision]*part{}, map[int64]*part{}, nil
	if err := tl.scan(tl.index); err != nil {
		return err
	}
	if tl.producers, _, err = producersOf(state); err != nil {
		return err
	}
	kept := map[decision]bool{}
	for _, p := range tl.ended {
		kept[p.decision] = true
	}
	here := txn.Partition{Topic: tl.topic, Partition: tl.log.Partition}
	for d, x := range c.commits {
		if !kept[d] && slices.Contains(x.Partitions, here) && tl.producers[x.Producer.ID].number.Compare(x.Number) >= 0 {
			tl.trimmed = append(tl.trimmed, x)
		}
	}
	return nil
}

func (c *cut) newTail(l *logTaking) *tail {
	log := &Log{TopicID: l.log.TopicID, Partition: l.log.Partition, Start: l.log.End, End: l.log.End}
	tl := &tail{
		logTaking: &logTaking{
			t: l.t, topic: l.topic, log: log, next: log.End, temp: log.name("tail"), quiet: true, producers: producers{},
			transactional: true,
		},
		cut: log.End, commits: map[int64]record.TxnNumber{}, parts: map[decision]*part{}, open: map[int64]*part{},
	}
	maps.Copy(tl.producers, l.producers)
	for id, p := range l.producers {
		if p.open {
			tl.open[id] = &part{epoch: p.epoch, first: p.first}
		}
	}
	if l.compacted {
		tl.watch = c.active
	}
	tl.observe = tl.index
	return tl
}

// index sorts a batch into its transaction's part.
func (tl *tail) index(batch []byte, h *record.Header) error {
	if !h.Transactional() {
		return nil
	}
	if err := tl.producers.apply(batch, h); err != nil {
		return err
	}
	p := tl.open[h.ProducerID]
	if p == nil {
		p = &part{epoch: h.ProducerEpoch, first: h.BaseOffset}
		tl.open[h.ProducerID] = p
	}
	if m, marker, _ := record.ParseMarker(batch); marker { // apply has parsed it
		delete(tl.open, h.ProducerID)
		if m.Commit {
			p.decision, p.marker = decision{m.ProducerID, m.Number}, h.BaseOffset
			tl.ended = append(tl.ended, p)
			if p.first < p.marker {
				tl.parts[p.decision] = p
			}
		}
		return nil
	}
	p.end = h.NextOffset()
	if tl.topic != offsetsTopic {
		return nil
	}
	return eachOffset(batch, func(o *offsetRecord) {
		if !o.deleted {
			p.consumed = append(p.consumed, o.GroupOffset)
		}
	})
}

// appendTail appends the tail up to the cut, and commits the included transactions
// that are open there. A restore aborts the others.
func (l *logTaking) appendTail() error {
	tl := l.tail
	if tl == nil {
		return nil
	}
	l.log.LeaderEpoch = max(l.log.LeaderEpoch, tl.log.LeaderEpoch)
	err := tl.scan(func(batch []byte, h *record.Header) error {
		if h.BaseOffset >= tl.cut {
			return nil
		}
		l.log.End = h.NextOffset()
		return errors.Join(l.producers.apply(batch, h), l.write(batch, l.log.End))
	})
	if err != nil {
		return err
	}
	l.log.End = max(l.log.End, min(tl.cut, tl.log.Start)) // a group may have consumed what was trimmed
	// If its marker is below the cut, what is open is the producer's next transaction.
	maps.DeleteFunc(tl.commits, func(id int64, n record.TxnNumber) bool { return l.producers[id].number.Compare(n) >= 0 })
	return l.commit(tl.commits)
}
