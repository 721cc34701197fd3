package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/spec/loss"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// chunk is about how many bytes one request reads.
	chunk = 8 << 20
	// endings is how often the end of a compacted partition is taken anew.
	endings = 20
)

var errCompaction = errors.New("compaction removes records faster than the backup reads them; retry when the write rate is lower")

// logTaking is one partition.
type logTaking struct {
	t         *taking
	topic     string
	compacted bool
	log       *Log

	out  *sumWriter // nil until there is a batch
	next int64
	// holes is set if compaction may have removed records from the range that was last read. A mirror's gaps do not count.
	holes bool
	// from is the node whose own copy is read; nil: the partition's leader.
	from *client.Client
	copy replicaCopy

	temp  string // the file, if it is not part of the backup
	quiet bool   // it does not count as progress
	begun bool   // log.Start is known
	gap   int64  // no offset from here on is missing

	lastEpoch int32       // of the last batch
	lost      loss.Losses // see passDamage
	// transactional is set if a transaction may have begun below next, so that a later marker may decide it.
	transactional bool

	// readEpoch is the leader epoch before the first record was read. A later leader may have removed a tombstone
	// or marker whose records that one still returned, because replicas compact at different times.
	readEpoch int32

	// pinned: the point, pinnedAt, was taken. producers are those at that offset, and
	// tail is nil if the log ends there.
	pinned    bool
	pinnedAt  int64
	producers producers
	tail      *tail
	// watch has the producers whose batches, from an offset on, must be transactional.
	// Compaction clears that flag after a commit, which counts as a hole.
	watch      map[int64]int64
	unfinished unfinished                         // in the transaction log
	observe    func([]byte, *record.Header) error // is given each batch; may be nil

	// In a restore point, the records below boundary are in the uploaded objects.
	uploaded   restorepoint.Uploaded
	uploadedAt time.Time
	boundary   int64
	// unavailable is why the partition is skipped, until it is repeated from the previous point and so stale.
	unavailable error
	stale       bool
}

func (l *logTaking) file() string {
	if l.temp != "" {
		return l.temp
	}
	return l.log.file()
}

func (l *logTaking) progress(done, records, bytes int64) {
	if !l.quiet {
		l.t.meter.add(done, records, bytes)
	}
}

// scan reads the batches that were written.
func (l *logTaking) scan(fn func([]byte, *record.Header) error) error {
	if err := l.out.suspend(); err != nil || l.out == nil {
		return err
	}
	root, err := os.OpenRoot(l.t.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return eachBatch(dirSource{root}, l.file(), io.Discard, func(b []byte, h record.Header) error { return fn(b, &h) })
}

// discard removes the file.
func (l *logTaking) discard() error {
	err := l.out.suspend()
	l.out = nil
	return errors.Join(err, removeFile(l.t.dir, l.file()))
}

// fetch reads batches from l.next on.
func (l *logTaking) fetch(ctx context.Context) (client.Fetched, error) {
	if l.from == nil {
		return l.t.c.Fetch(ctx, client.FetchRequest{
			Topic: l.topic, TopicID: l.log.TopicID, Partition: l.log.Partition, Offset: l.next, MaxBytes: chunk, Uncommitted: true,
			Linearizable: l.compacted, // behind a load balancer, a leader from before readEpoch could respond
		})
	}
	c, err := l.from.Copy(ctx, l.topic, l.log.Partition, l.next)
	return client.Fetched{Batches: c.Batches, HighWatermark: c.End, LogStart: c.Start}, err
}

// start asks where the log begins.
func (l *logTaking) start(ctx context.Context) (start int64, err error) {
	if l.from == nil {
		start, _, err = l.t.c.Offsets(ctx, l.topic, l.log.Partition)
		return start, err
	}
	c, err := l.from.Copy(ctx, l.topic, l.log.Partition, -1)
	return c.Start, err
}

func (l *logTaking) askPoint(ctx context.Context) (at client.BackupPoint, err error) {
	err = again(ctx, func() (err error) {
		at, err = l.t.c.BackupPoint(ctx, l.topic, l.log.Partition)
		return err
	})
	return at, err
}

// point takes the partition's end and what its leader remembers there.
func (l *logTaking) point(ctx context.Context) error {
	at, err := l.askPoint(ctx)
	if err != nil {
		return err
	}
	if !l.begun {
		l.log.Start, l.next, l.readEpoch, l.begun = at.Start, at.Start, at.LeaderEpoch, true
	} else if l.inObjects() { // the objects may begin before the log
		l.log.Start = min(max(l.log.Start, at.Start), at.End)
		l.next = max(l.next, l.log.Start)
	} else if at.LeaderEpoch != l.readEpoch { // even without gaps: after an unclean election, the log has other records
		l.log.Start, l.readEpoch = at.Start, at.LeaderEpoch
		if err := l.restart(); err != nil {
			return err
		}
	}
	l.log.End, l.log.LeaderEpoch, l.log.StateBytes = at.End, at.LeaderEpoch, int64(len(at.State))
	l.pinned, l.pinnedAt = true, at.End
	if l.producers, _, err = producersOf(at.State); err != nil || l.temp != "" {
		return err
	}
	return l.writeState(at.State)
}

// writeState replaces the state file, or removes it if state is empty.
func (l *logTaking) writeState(state []byte) error {
	name := l.log.stateFile()
	l.t.summed(name, "")
	if err := removeFile(l.t.dir, name); err != nil || len(state) == 0 {
		return err
	}
	return l.t.writeFile(name, state)
}

// pin takes a new point. A compacted log is read up to it at once.
func (l *logTaking) pin(ctx context.Context) error {
	if l.compacted && l.inObjects() {
		return l.pinCompacted(ctx)
	}
	if l.compacted {
		return l.takeCompacted(ctx)
	}
	return l.point(ctx)
}

// take reads the remaining records and completes the file.
func (l *logTaking) take(ctx context.Context) (err error) {
	if u := l.t.uploader; u != nil && l.out == nil && l.temp == "" {
		l.out = &sumWriter{object: u.create(ctx, l.file()), sum: sha256.New()}
		defer l.out.object.Abort()
	}
	if !l.pinned {
		err = l.pin(ctx)
	}
	if err == nil && l.inObjects() && !l.compacted {
		err = l.uploadPinned(ctx)
	}
	if err == nil {
		err = l.readRest(ctx)
	}
	if err == nil {
		err = l.appendTail()
	}
	err = l.finish(err)
	if tl := l.tail; tl != nil && tl.holes { // it was trimmed beyond its point
		l.log.Start = max(l.log.Start, min(tl.log.Start, l.log.End))
	}
	return err
}

// readRest reads a log that is not compacted up to its point. A gap shows that it once was
// compacted, so it then starts over and takes all records from one leader.
func (l *logTaking) readRest(ctx context.Context) error {
	from := l.next
	contiguous := func() bool { return l.inObjects() || l.gap <= max(from, l.log.Start) }
	if err := l.readWhile(ctx, l.log.End, contiguous); err != nil || contiguous() {
		return err
	}
	l.compacted = true
	for range endings {
		before, err := l.leaderEpoch(ctx)
		if err != nil {
			return err
		}
		if err := l.restart(); err != nil {
			return err
		}
		if err := l.read(ctx, l.log.End); err != nil {
			return err
		}
		if after, err := l.leaderEpoch(ctx); err != nil || after == before {
			return err
		}
	}
	return errors.New("its leader keeps changing; retry when the cluster is stable")
}

func (l *logTaking) leaderEpoch(ctx context.Context) (epoch int32, err error) {
	err = again(ctx, func() (err error) {
		epoch, err = l.t.c.LeaderEpoch(ctx, l.topic, l.log.Partition)
		return err
	})
	return epoch, err
}

// finish makes the file durable, unless it is temporary or an error is given.
func (l *logTaking) finish(err error) error {
	if err != nil || l.temp != "" {
		return errors.Join(err, l.out.suspend())
	}
	if l.out == nil || l.out.n == 0 {
		l.log.First = l.log.Start
		err = l.discard()
	} else if sum, ferr := l.out.finish(); ferr != nil {
		err = ferr
	} else {
		l.t.summed(l.file(), sum)
	}
	if err == nil {
		l.progress(1, 0, 0)
	}
	return err
}

// catchUp reads to the end as it is.
func (l *logTaking) catchUp(ctx context.Context) error {
	if l.inObjects() {
		return l.uploadCompacted(ctx)
	}
	var start, end int64
	err := again(ctx, func() (err error) {
		if start, end, err = l.t.c.Offsets(ctx, l.topic, l.log.Partition); err == nil {
			l.readEpoch, err = l.t.c.LeaderEpoch(ctx, l.topic, l.log.Partition)
		}
		return err
	})
	if err != nil {
		return err
	}
	if !l.begun {
		l.log.Start, l.next, l.begun = start, start, true
	}
	return l.read(ctx, end)
}

// takeCompacted takes the end until nothing is missing between it and what was
// read before.
func (l *logTaking) takeCompacted(ctx context.Context) error {
	for range endings {
		if err := l.point(ctx); err != nil {
			return err
		}
		if err := l.readWatched(ctx); err != nil || !l.holes {
			return err
		}
	}
	return errCompaction
}

// readWatched reads up to the point, and sets holes if compaction has changed that range.
func (l *logTaking) readWatched(ctx context.Context) error {
	l.holes, l.watch = false, map[int64]int64{}
	for id, p := range l.producers {
		if p.open {
			l.watch[id] = p.first
		}
	}
	return l.read(ctx, l.log.End)
}

// read reads up to an offset where a batch ends.
func (l *logTaking) read(ctx context.Context, end int64) error {
	return l.readWhile(ctx, end, func() bool { return true })
}

func (l *logTaking) readWhile(ctx context.Context, end int64, more func() bool) error {
	// A node of 0.2.0 may send no batches with a watermark that it learned after the
	// read, so an empty response counts only if it is repeated.
	empty, waited := false, time.Duration(0)
	for l.next < end && more() {
		var f client.Fetched
		err := again(ctx, func() (err error) {
			f, err = l.fetch(ctx)
			return err
		})
		if code(err) == "corrupt_log" {
			f.Batches, err = l.passDamage(ctx, err)
		}
		if code(err) == "offset_trimmed" {
			if err := l.trimmed(ctx, end); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			return err
		}
		before := l.next
		if err := l.write(f.Batches, end); err != nil {
			return err
		}
		switch {
		case l.next > before:
			empty = false
		case f.HighWatermark >= end && !empty:
			empty = true
		case f.HighWatermark >= end: // nothing is left of it
			l.next, l.gap, l.holes = end, end, true
		case waited > retryTimeout:
			return fmt.Errorf("the log ends at %d instead of %d, as after an unclean election", f.HighWatermark, end)
		default: // a new leader that has yet to learn how far it may tell
			empty, waited = false, waited+pause
			if !retry.Sleep(ctx, pause) {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

// write keeps the batches below end.
func (l *logTaking) write(batches []byte, end int64) error {
	for rest := batches; len(rest) > 0 && l.next < end; {
		batch, after, err := record.Split(rest)
		if err != nil {
			return fmt.Errorf("read the batch at %d: %w", l.next, err)
		}
		rest = after
		h, err := record.ParseHeader(batch)
		if err == nil {
			err = record.CheckCRC(batch)
		}
		if err == nil {
			batch = logobject.ClipGap(batch, &h, l.next, end)
		}
		switch {
		case err != nil:
			return fmt.Errorf("batch at %d: %w", l.next, err)
		case h.NextOffset() <= l.next:
			continue
		case h.BaseOffset >= end, h.Count == 0 && !h.Control() && h.NextOffset() > end: // nothing is left up to the end
			l.next, l.gap, l.holes = end, end, true
			return nil
		case h.NextOffset() > end:
			return fmt.Errorf("the batch at %d ends at %d, beyond the end at %d", h.BaseOffset, h.NextOffset(), end)
		}
		if err := l.open(); err != nil {
			return err
		}
		if l.out.n == 0 {
			l.log.First = min(l.log.Start, h.BaseOffset)
		}
		if h.BaseOffset > l.next || h.CompactionGaps() {
			l.gap, l.holes = h.NextOffset(), true
		}
		if first, ok := l.watch[h.ProducerID]; ok && h.BaseOffset >= first && !h.Transactional() {
			l.holes = true
		}
		l.next, l.lastEpoch = h.NextOffset(), h.LeaderEpoch
		l.transactional = l.transactional || h.Transactional()
		if l.observe != nil {
			if err := l.observe(batch, &h); err != nil {
				return err
			}
		}
		if _, err := l.out.Write(batch); err != nil {
			return err
		}
		l.log.Records += int64(h.Count)
		l.log.Bytes += int64(len(batch))
		l.progress(0, int64(h.Count), int64(len(batch)))
	}
	return nil
}

func (l *logTaking) open() (err error) {
	if l.out == nil {
		l.out, err = l.t.createFile(l.file())
	}
	return err
}

// trimmed begins anew where the log starts now.
func (l *logTaking) trimmed(ctx context.Context, end int64) error {
	var start int64
	err := again(ctx, func() (err error) {
		start, err = l.start(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if warn := l.t.o.Warn; warn != nil && start >= end && !l.quiet {
		l.t.mu.Lock()
		warn(fmt.Sprintf("%s/%d: retention or a trim deleted the records below offset %d before the backup had read them",
			l.topic, l.log.Partition, end))
		l.t.mu.Unlock()
	}
	l.log.Start = min(max(start, l.log.Start), end)
	return l.restart()
}

// restart discards the records that were read.
func (l *logTaking) restart() error {
	l.progress(0, -l.log.Records, -l.log.Bytes)
	l.log.Records, l.log.Bytes = 0, 0
	l.next, l.gap, l.holes = l.log.Start, l.log.Start, true
	clear(l.unfinished)
	if l.out != nil {
		return l.out.restart()
	}
	return nil
}
