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

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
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

// openVerified opens the full backup at a location, or else a restore point. The source returns
// only what was verified. r is nil unless it is for a restore.
func openVerified(ctx context.Context, location string, o Options, r *restoring) (src source, m *Manifest, err error) {
	var notFull error
	var target *client.Client
	if r != nil {
		target = r.c
	}
	attach := o.Attach && r != nil
	if o.At.IsZero() && o.Cluster == "" && !attach {
		if src, err = openSource(ctx, location); err != nil {
			return nil, nil, err
		}
		src = newStableSource(src)
		if m, err = verify(ctx, src, o); err == nil {
			return src, m, nil
		}
		src.close()
		if notFull = fmt.Errorf("%s: %w", src, err); !errors.Is(err, ErrForeign) && !errors.Is(err, ErrUnfinished) {
			return nil, nil, notFull
		}
	}
	point, err := openPoint(ctx, location, &o, target)
	if err != nil {
		if errors.Is(err, errNoPoints) || !storeurl.IsURL(location) && errors.Is(err, fs.ErrPermission) {
			err = cmp.Or(notFull, err)
		}
		return nil, nil, err
	}
	src = newStableSource(point)
	if m, err = readPointManifest(src); err == nil && attach {
		err = r.planAttach(ctx, point, m)
	}
	if err == nil {
		err = verifyPoint(ctx, point, src, m, o)
	}
	if err != nil {
		src.close()
		return nil, nil, fmt.Errorf("%s: %w", src, err)
	}
	return src, m, nil
}

func verify(ctx context.Context, src source, o Options) (*Manifest, error) {
	sums, err := readSums(src)
	if err != nil {
		return nil, err
	}
	text, err := readSmall(src, manifestFile)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if err != nil {
		return nil, err
	}
	// A newer release may sum up differently: its version comes first.
	m, err := parseManifest(text)
	if errors.Is(err, ErrNewer) || errors.Is(err, ErrForeign) {
		return nil, err
	}
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != sums[manifestFile] {
		return nil, fmt.Errorf("%w: %s does not match its checksum", ErrCorrupt, manifestFile)
	}
	if err == nil {
		err = complete(src, m, sums)
	}
	if err != nil {
		return nil, err
	}
	return m, verifyLogs(ctx, src, m, o, func(ctx context.Context, l *Log, meter *meter) error { return verifyLog(ctx, src, l, sums, meter) })
}

func verifyLogs(ctx context.Context, src source, m *Manifest, o Options, check func(context.Context, *Log, *meter) error) error {
	meter := newMeter(&o, len(m.Logs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(o.Parallel)
	for i := range m.Logs {
		g.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			defer meter.add(1, 0, 0)
			return m.locate(&m.Logs[i], check(ctx, &m.Logs[i], meter))
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return verifyQueueState(src, m)
}

// locate adds the partition and offsets of a log to an error about a corrupt or missing file.
func (m *Manifest) locate(l *Log, err error) error {
	if !errors.Is(err, ErrCorrupt) && !errors.Is(err, errChanged) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	topic := m.Cluster.Topics[slices.IndexFunc(m.Cluster.Topics, func(t client.TopicBackup) bool { return t.ID == l.TopicID })]
	offsets := "no records"
	if l.End > l.Start {
		offsets = fmt.Sprintf("offsets %d to %d", l.Start, l.End-1)
	}
	return fmt.Errorf("%w (topic %q, partition %d, %s)", err, topic.Name, l.Partition, offsets)
}

// complete holds the files that are there against the manifest and the sums.
func complete(src source, m *Manifest, sums map[string]string) error {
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
			return fmt.Errorf("%w: %s is not part of the backup", ErrCorrupt, strings.Trim(strconv.Quote(name), `"`))
		}
	}
	for _, l := range m.Logs {
		for _, name := range []string{l.file(), l.stateFile()} {
			if _, found := slices.BinarySearch(have, name); !found && sums[name] != "" {
				return m.locate(&l, fmt.Errorf("%w: %s is missing", ErrCorrupt, name))
			}
		}
	}
	return nil
}

// scanLog checks the order of a log's batches, and returns l with the First, Records and Bytes that it found.
func scanLog(ctx context.Context, src source, l *Log, sum io.Writer, meter *meter) (Log, error) {
	seen, next := *l, l.First
	seen.First, seen.Records, seen.Bytes = l.Start, 0, 0
	err := eachBatch(src, l.file(), sum, func(b []byte, h record.Header) error {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case h.BaseOffset < next || h.BaseOffset >= l.End || h.NextOffset() <= h.BaseOffset || h.NextOffset() > l.End:
			return fmt.Errorf("%w: %s: a batch of offsets %d to %d after %d", ErrCorrupt, l.file(), h.BaseOffset, h.NextOffset(), next)
		case h.LeaderEpoch > l.LeaderEpoch:
			return fmt.Errorf("%w: %s: a batch of leader epoch %d", ErrCorrupt, l.file(), h.LeaderEpoch)
		}
		seen.First, next = min(seen.First, h.BaseOffset), h.NextOffset()
		seen.Records += int64(h.Count)
		seen.Bytes += int64(len(b))
		meter.add(0, int64(h.Count), int64(len(b)))
		return nil
	})
	return seen, err
}

// verifyLog reads a partition's files through.
func verifyLog(ctx context.Context, src source, l *Log, sums map[string]string, meter *meter) (err error) {
	var seen Log
	if l.Bytes > 0 {
		sum := sha256.New()
		seen, err = scanLog(ctx, src, l, sum, meter)
		if err := cmp.Or(err, checkSum(l.file(), sum.Sum(nil), sums)); err != nil {
			return err
		}
	}
	if seen.Records != l.Records || seen.Bytes != l.Bytes {
		return fmt.Errorf("%w: %s has %d records in %d bytes, not %d in %d", ErrCorrupt, l.file(),
			seen.Records, seen.Bytes, l.Records, l.Bytes)
	}
	if l.StateBytes > 0 {
		state, err := readState(src, l)
		sum := sha256.Sum256(state)
		if err := cmp.Or(err, checkSum(l.stateFile(), sum[:], sums)); err != nil {
			return err
		}
	}
	return nil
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
