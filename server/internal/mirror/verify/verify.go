// Package verify compares the committed records of a local partition with those of its source.
package verify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// maxRestarts limits how often retention can make a comparison start over.
const maxRestarts = 5

// Log is a leader's replica.
type Log interface {
	Offsets() partition.Offsets
	ReadContext(ctx context.Context, from int64, maxBytes int, iso partition.Isolation) ([]byte, partition.Offsets, error)
}

// Target is a partition to compare.
type Target struct {
	source.Partition
	Source mirrorspec.Identity
	Log    Log
	// Range has the local offsets to compare, all of which must be committed. Those that either side has deleted are left out.
	Range mirrorspec.Range
	// Compacted compares only the latest value of each key, and the offsets that both sides still have.
	Compacted bool
	// Chronik leaves out the records that only one side has purged, if the source has their erasure marker.
	Chronik bool
	// MinEpoch excludes the source's deposed leaders, whose logs may be shorter.
	MinEpoch int32
	// MaxKeys limits the keys in memory, above which the partition is read several times. Zero selects the default.
	MaxKeys int
	// Throttles all limit the reading of the source.
	Throttles []*source.Throttle
}

// difference ends a comparison.
type difference struct {
	offset int64
	detail string
}

func (d *difference) Error() string { return d.detail }

func differs(offset int64, format string, args ...any) error {
	return &difference{offset, fmt.Sprintf(format, args...)}
}

// Partition compares one partition.
func Partition(ctx context.Context, client *source.Client, t Target) mirrorspec.Verification {
	var c *comparison
	err := errTrimmed
	for restarts := 0; errors.Is(err, errTrimmed) && restarts <= maxRestarts; restarts++ {
		c = &comparison{client: client, target: &t}
		err = c.run(ctx)
	}
	v := c.result
	v.Topic, v.Partition, v.Compacted, v.Result = t.Topic, t.Number, t.Compacted, mirrorspec.Equal
	if d, ok := errors.AsType[*difference](err); ok {
		v.Result, v.Offset, v.Detail = mirrorspec.Different, &d.offset, d.detail
	} else if err != nil {
		v.Result, v.Detail = mirrorspec.Failed, err.Error()
	}
	return v
}

type comparison struct {
	client *source.Client
	target *Target
	result mirrorspec.Verification
	erased *sourceReader // of the markers; it reads only if the sides differ
}

func (c *comparison) readers() (*localReader, *sourceReader) {
	from := c.result.From
	return &localReader{log: c.target.Log, offset: from}, &sourceReader{client: c.client, target: c.target, offset: from}
}

func (c *comparison) run(ctx context.Context) error {
	_, remote := c.readers()
	there, err := remote.offsets(ctx)
	if err != nil {
		return err
	}
	want := c.target.Range
	c.result.To = min(want.To, there.Stable)
	c.result.From = min(max(want.From, there.Start, c.target.Log.Offsets().LogStart), c.result.To)
	_, c.erased = c.readers()
	c.erased.markers = new(record.Erasures)
	if c.target.Compacted {
		err = c.compareKeys(ctx)
	} else {
		err = c.compareAll(ctx)
	}
	switch {
	case err != nil:
		return err
	case there.End < want.To:
		return differs(there.End, "the source ends at offset %d, and the local log at %d", there.End, want.To)
	case there.Stable < want.To:
		return fmt.Errorf("the source has an open transaction at offset %d; try again when it has ended", there.Stable)
	}
	var others []string
	if from := max(want.From, there.Start); from < c.result.From {
		others = append(others, fmt.Sprintf("%d to %d", from, c.result.From-1))
	}
	if from := max(want.To, there.Start); from < there.End {
		others = append(others, fmt.Sprintf("%d to %d", from, there.End-1))
	}
	if len(others) > 0 {
		c.result.Detail = "only the source has offsets " + strings.Join(others, " and ")
	}
	return nil
}

func (c *comparison) compareAll(ctx context.Context) error {
	sum := digest{hash: sha256.New()}
	local, remote := c.readers()
	err := c.merge(ctx, local, remote, func(here, there *record.Record) error {
		if here == nil || there == nil {
			if erased, err := c.isErased(ctx, cmp.Or(here, there)); erased || err != nil {
				return err
			}
		}
		switch {
		case here == nil:
			return differs(there.Offset, "the record at offset %d is missing here", there.Offset)
		case there == nil:
			return differs(here.Offset, "the source has no committed record at offset %d", here.Offset)
		case local.marker:
			return nil
		}
		c.result.Records++
		sum.add(here)
		return nil
	})
	if err == nil {
		c.result.SHA256 = hex.EncodeToString(sum.hash.Sum(nil))
	}
	return err
}

func (c *comparison) isErased(ctx context.Context, r *record.Record) (bool, error) {
	if c.erased.markers.Covers(r.Key, r.Offset) {
		return true, nil
	}
	c.erased.offset = max(c.erased.offset, r.Offset)
	err := c.erased.readMarkers(ctx)
	return c.erased.markers.Covers(r.Key, r.Offset), err
}

// merge visits the offsets at which either side has a record. If both have one, they must be equal.
func (c *comparison) merge(ctx context.Context, local, remote reader, visit func(here, there *record.Record) error) error {
	var here, there *record.Record
	var err error
	for nextHere, nextThere := true, true; ; {
		if nextHere {
			if here, err = local.next(ctx, c.result.To); err != nil {
				return err
			}
		}
		if nextThere {
			if there, err = remote.next(ctx, c.result.To); err != nil {
				return err
			}
		}
		nextHere = here != nil && (there == nil || here.Offset <= there.Offset)
		nextThere = there != nil && (here == nil || there.Offset <= here.Offset)
		switch {
		case nextHere && nextThere:
			if field := differingField(here, there); field != "" {
				return differs(here.Offset, "the records at offset %d differ in their %s", here.Offset, field)
			}
			err = visit(here, there)
		case nextHere:
			err = visit(here, nil)
		case nextThere:
			err = visit(nil, there)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func differingField(a, b *record.Record) string {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	switch {
	case !same(a.Key, b.Key):
		return "key"
	case !same(a.Value, b.Value):
		return "value"
	case a.Timestamp != b.Timestamp:
		return "timestamp"
	case !slices.EqualFunc(a.Headers, b.Headers, func(a, b record.HeaderKV) bool { return a.Key == b.Key && same(a.Value, b.Value) }):
		return "headers"
	}
	return ""
}

// digest hashes records in an unambiguous encoding.
type digest struct {
	hash hash.Hash
	buf  []byte
}

func (d *digest) add(r *record.Record) {
	field := func(b []byte) {
		if b == nil {
			d.buf = binary.AppendVarint(d.buf, -1)
		} else {
			d.buf = append(binary.AppendVarint(d.buf, int64(len(b))), b...)
		}
	}
	d.buf = binary.AppendVarint(binary.AppendVarint(d.buf[:0], r.Offset), r.Timestamp)
	field(r.Key)
	field(r.Value)
	d.buf = binary.AppendVarint(d.buf, int64(len(r.Headers)))
	for _, h := range r.Headers {
		field([]byte(h.Key))
		field(h.Value)
	}
	d.hash.Write(d.buf)
}
