package backup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
	"github.com/chroniklog/chronik/storage/record"
)

// maxBatch bounds a batch in a backup: larger than any that a node takes.
const maxBatch = 64 << 20

// Verify checks a full backup or a restore point, in a directory or under a URL, without a cluster:
// it has all of the manifest's files, each matches its checksum, and each log matches the manifest.
// Errors: ErrForeign, ErrUnfinished, ErrNewer, ErrCorrupt.
func Verify(ctx context.Context, dir string, o Options) (*Manifest, error) {
	src, m, err := openVerified(ctx, dir, o, nil)
	if err != nil {
		return nil, err
	}
	src.close()
	return m.withoutInternal(), nil
}

// reader is an open backup. After verify, it returns only what was verified, and m describes that as a full backup.
type reader struct {
	*stableSource
	salvaged *salvageSource // below stableSource
	m        *Manifest
	point    *pointSource      // nil for a full backup
	sums     map[string]string // of a full backup
	strict   bool              // verify stops at the first damage
	partial  bool              // topics were left out
	gaps     []Gap

	hasStreams atomic.Bool // verify has found a batch with logobject.HasStreams
}

func newReader(ctx context.Context, src source) *reader {
	salvaged := &salvageSource{source: src, ctx: ctx, logs: map[string]*damagedLog{}}
	point, _ := src.(*pointSource)
	return &reader{stableSource: newStableSource(salvaged), salvaged: salvaged, point: point}
}

// openBackup opens the full backup at a location, or else the restore point that selectPoint returns.
func openBackup(ctx context.Context, location string, o *Options, selectPoint func(*objstore.Store) (*pointSource, error)) (*reader, error) {
	var notFull error
	if o.At.IsZero() && o.Cluster == "" && !o.Attach {
		src, err := openSource(ctx, location)
		if err != nil {
			return nil, err
		}
		b := newReader(ctx, src)
		if err = b.readFullManifest(); err == nil {
			return b, nil
		}
		b.close()
		notFull = fmt.Errorf("%s: %w", b, err)
		if !errors.Is(err, ErrForeign) && !errors.Is(err, ErrUnfinished) {
			return nil, notFull
		}
	}
	b, err := openPoint(ctx, location, selectPoint)
	if errors.Is(err, errNoPoints) || !storeurl.IsURL(location) && errors.Is(err, fs.ErrPermission) {
		err = cmp.Or(notFull, err)
	}
	return b, err
}

// openVerified opens and verifies the backup of a cluster. r is nil unless it is for a restore.
func openVerified(ctx context.Context, location string, o Options, r *restoring) (*reader, *Manifest, error) {
	var target *client.Client
	if r != nil {
		target = r.c
	}
	o.Attach = o.Attach && r != nil
	b, err := openBackup(ctx, location, &o, func(store *objstore.Store) (*pointSource, error) { return selectPoint(ctx, store, &o, target) })
	if err != nil {
		return nil, nil, err
	}
	if r != nil {
		b.keepDownloads(location, &o)
	}
	err = b.selectTopics(&o)
	if err == nil && o.Attach {
		err = r.planAttach(ctx, b.point, b.m)
	}
	if err == nil {
		err = b.verify(ctx, o)
	}
	if err == nil {
		err = b.checkGaps(&o, clusterRemedy)
	}
	if err != nil {
		b.close()
		return nil, nil, fmt.Errorf("%s: %w", b, err)
	}
	return b, b.m, nil
}

func (b *reader) readFullManifest() (err error) {
	if b.sums, err = readSums(b); err != nil {
		return err
	}
	text, err := readSmall(b, manifestFile)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if err != nil {
		return err
	}
	// A newer release may use other checksums, so its version is checked first.
	b.m, err = parseManifest(text)
	if errors.Is(err, ErrNewer) || errors.Is(err, ErrForeign) {
		return err
	}
	sum := sha256.Sum256(text)
	if err := cmp.Or(checkSum(manifestFile, sum[:], b.sums), err); err != nil {
		return err
	}
	return checkNames(b, b.m, b.sums)
}

// verify reads every log, and collects the gaps.
func (b *reader) verify(ctx context.Context, o Options) error {
	m := b.m
	if b.point != nil {
		for _, l := range m.withoutInternal().Logs {
			if err := b.point.include(&l); err != nil {
				return m.locate(&l, err)
			}
		}
	}
	meter, gaps := newMeter(&o, len(m.Logs)), make([][]Gap, len(m.Logs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(o.Parallel)
	for i := range m.Logs {
		g.Go(func() (err error) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			defer meter.add(1, 0, 0)
			gaps[i], err = b.verifyLog(ctx, &m.Logs[i], meter)
			return m.locate(&m.Logs[i], err)
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	b.gaps = slices.Concat(gaps...)
	return verifyQueueState(b, m)
}

func (m *Manifest) topicOf(l *Log) *client.TopicBackup {
	return &m.Cluster.Topics[slices.IndexFunc(m.Cluster.Topics, func(t client.TopicBackup) bool { return t.ID == l.TopicID })]
}

// locate adds the partition and offsets of a log to an error about a corrupt or missing file.
func (m *Manifest) locate(l *Log, err error) error {
	if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrChanged) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	offsets := "no records"
	if l.End > l.Start {
		offsets = fmt.Sprintf("offsets %d to %d", l.Start, l.End-1)
	}
	return fmt.Errorf("%w (topic %q, partition %d, %s)", err, m.topicOf(l).Name, l.Partition, offsets)
}

// checkNames compares the files with the manifest and the sums. A missing one is the damage of its log.
func checkNames(src source, m *Manifest, sums map[string]string) error {
	want := append(m.files(), manifestFile)
	for _, name := range want {
		if sums[name] == "" {
			return fmt.Errorf("%w: %s does not list %s", ErrCorrupt, sumsFile, name)
		}
	}
	if len(sums) != len(want) {
		return fmt.Errorf("%w: %s lists %d files, but the backup has %d", ErrCorrupt, sumsFile, len(sums), len(want))
	}
	have, err := src.list(len(want) + maxTransient)
	if err != nil {
		return err
	}
	slices.Sort(have)
	for _, name := range have { // sums has what is wanted, and nothing else
		if name != sumsFile && name != logsDir && !transient(name) && sums[name] == "" {
			return fmt.Errorf("%w: %s is not part of the backup: move it elsewhere", ErrCorrupt, strings.Trim(strconv.Quote(name), `"`))
		}
	}
	return nil
}

// scanLog checks the order of a log's batches, and returns l with the First, Records and Bytes that it found.
func (b *reader) scanLog(ctx context.Context, l *Log, sum io.Writer, meter *meter) (Log, error) {
	seen, next := *l, l.First
	seen.First, seen.Records, seen.Bytes = l.Start, 0, 0
	err := eachBatch(b, l.file(), sum, func(batch []byte, h record.Header) error {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case h.BaseOffset < next || h.BaseOffset >= l.End || h.NextOffset() <= h.BaseOffset || h.NextOffset() > l.End:
			return fmt.Errorf("%w: %s: a batch of offsets %d to %d after %d", ErrCorrupt, l.file(), h.BaseOffset, h.NextOffset(), next)
		case h.LeaderEpoch > l.LeaderEpoch:
			return fmt.Errorf("%w: %s: a batch of leader epoch %d", ErrCorrupt, l.file(), h.LeaderEpoch)
		}
		seen.First, next = min(seen.First, h.BaseOffset), h.NextOffset()
		if logobject.HasStreams(batch, &h) {
			b.hasStreams.Store(true)
		}
		seen.Records += int64(h.Count)
		seen.Bytes += int64(len(batch))
		meter.add(0, int64(h.Count), int64(len(batch)))
		return nil
	})
	return seen, err
}

// verifyLog changes l to describe what can be restored.
func (b *reader) verifyLog(ctx context.Context, l *Log, meter *meter) (gaps []Gap, _ error) {
	state, err := readState(b, l)
	if sum := sha256.Sum256(state); err == nil && state != nil && b.point == nil {
		err = checkSum(l.stateFile(), sum[:], b.sums)
	}
	if lost(err) && !b.strict {
		state, l.StateBytes = nil, 0
		gaps = append(gaps, Gap{Reason: reasonOf(err) + ", so producers, idempotency keys and the fence are rebuilt from the records"})
	} else if err != nil {
		return nil, err
	}
	err = b.verifyBatches(ctx, l, meter)
	if lost(err) && !b.strict {
		var more []Gap
		more, err = b.salvage(ctx, l, state, err)
		gaps = append(gaps, more...)
	}
	for i := range gaps {
		gaps[i].Topic, gaps[i].Partition = b.m.topicOf(l).Name, l.Partition
	}
	return gaps, err
}

func (b *reader) verifyBatches(ctx context.Context, l *Log, meter *meter) (err error) {
	if b.point != nil {
		if l.Bytes == 0 && b.point.dirs[l.file()] == "" {
			return nil
		}
		return b.measure(ctx, l, meter)
	}
	var seen Log
	if l.Bytes > 0 {
		sum := sha256.New()
		seen, err = b.scanLog(ctx, l, sum, meter)
		if err := cmp.Or(err, checkSum(l.file(), sum.Sum(nil), b.sums)); err != nil {
			return err
		}
	}
	if seen.Records != l.Records || seen.Bytes != l.Bytes {
		return fmt.Errorf("%w: %s has %d records in %d bytes, not %d in %d", ErrCorrupt, l.file(),
			seen.Records, seen.Bytes, l.Records, l.Bytes)
	}
	return nil
}

// measure is scanLog for a file that the manifest does not describe. It changes l unless it fails.
func (b *reader) measure(ctx context.Context, l *Log, meter *meter) error {
	unknown := *l
	unknown.First = 0
	seen, err := b.scanLog(ctx, &unknown, io.Discard, meter)
	if err == nil {
		*l = seen
	}
	return err
}

// readState reads what a partition's leader remembered, nil if that is nothing.
func readState(src source, l *Log) ([]byte, error) {
	if l.StateBytes == 0 {
		return nil, nil
	}
	state, err := readSmall(src, l.stateFile())
	if err == nil && int64(len(state)) != l.StateBytes {
		err = fmt.Errorf("%w: %s has %d bytes, not %d", ErrCorrupt, l.stateFile(), len(state), l.StateBytes)
	}
	return state, err
}

func checkSum(name string, sum []byte, sums map[string]string) error {
	if hex.EncodeToString(sum) != sums[name] {
		return fmt.Errorf("%w: %s does not match its checksum", ErrCorrupt, name)
	}
	return nil
}

// eachBatch reads a log's batches one after the other, checks their CRC, and
// adds all bytes to sum. The batch is read-only and valid until fn returns.
func eachBatch(src source, name string, sum io.Writer, fn func(batch []byte, h record.Header) error) error {
	f, err := src.open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	r := bufio.NewReaderSize(io.TeeReader(f, sum), 1<<20)
	var buf []byte
	for at := int64(0); ; at += int64(len(buf)) {
		head, err := r.Peek(record.HeaderLen)
		if len(head) == 0 && errors.Is(err, io.EOF) {
			return nil
		}
		corrupt := func(err error) error {
			return fmt.Errorf("%w: %s: the batch at byte %d: %w", ErrCorrupt, name, at, err)
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		h, err := record.ParseHeader(head)
		if err == nil && h.Size() > maxBatch {
			err = record.ErrLength
		}
		if err != nil {
			return corrupt(err)
		}
		buf = slices.Grow(buf[:0], h.Size())[:h.Size()]
		if _, err = io.ReadFull(r, buf); err == nil {
			err = record.CheckCRC(buf)
		} else if !errors.Is(err, io.ErrUnexpectedEOF) { // a failed read says nothing about the file
			return err
		}
		if err != nil {
			return corrupt(err)
		}
		if err := fn(buf, h); err != nil {
			return err
		}
	}
}
