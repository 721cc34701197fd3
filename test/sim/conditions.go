package sim

import (
	"bytes"
	"errors"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// committedLog is what the leaders of a partition have committed, as far as
// conditions depend on it. Streams fill it.
type committedLog struct {
	end    int64
	writes map[string][]keyWrite // of the owned keys, in order
	// incomplete: records were removed before a stream could read them.
	incomplete bool
}

type keyWrite struct {
	offset int64
	live   bool
}

// commit adds a record to the committed log.
func (w *world) commit(c *committedLog, rec *record.Record, control bool) {
	c.incomplete = c.incomplete || rec.Offset != c.end
	c.end = rec.Offset + 1
	if !control && bytes.HasPrefix(rec.Key, []byte(ownedPrefix)) {
		c.writes[string(rec.Key)] = append(c.writes[string(rec.Key)], keyWrite{rec.Offset, rec.Value != nil})
		w.report.Tombstones += int(b64(rec.Value == nil))
	}
}

// valuesBetween lists the offsets that a key's value had while the log's end grew
// from one offset to another. NoOffset means that it had none.
func (c *committedLog) valuesBetween(key string, from, to int64) []int64 {
	values := []int64{partition.NoOffset}
	for _, x := range c.writes[key] {
		value := partition.NoOffset
		if x.live {
			value = x.offset
		}
		if x.offset < from {
			values[0] = value
		} else if x.offset < to {
			values = append(values, value)
		}
	}
	return values
}

// basis is the state of a partition when an append arrived at a replica.
type basis struct {
	end int64 // of the committed log
	// newest: no later leader existed. A replaced leader decides on an old state,
	// and the broker, which the simulator does not run, withholds its rejections.
	newest bool
}

func (n *node) basis(p *part) basis {
	return basis{end: n.w.hist.parts[p.number].committed.end, newest: n.w.hist.newest(n, p.number)}
}

// exact reports whether the committed log is known record by record.
func (h *partHistory) exact() bool { return h.accepted == 0 && !h.committed.incomplete }

// mayHaveHad reports whether a key's value may have been at an offset at some
// time while the log's end grew from one offset to another.
func (h *partHistory) mayHaveHad(key string, value, from, to int64) bool {
	return slices.ContainsFunc(h.committed.valuesBetween(key, from, to), func(o int64) bool {
		return o == value || o < h.trimmed && value == partition.NoOffset
	})
}

// checkRejection checks that a failed condition reports a committed state from the
// time of the request, and that this state violates the condition.
func (n *node) checkRejection(o *op, from basis, err error) {
	h := &n.w.hist.parts[o.partition]
	if !from.newest || !h.exact() {
		return
	}
	var conflict *partition.OffsetConflictError
	var failed *partition.KeyPreconditionError
	var valid bool
	switch end := h.committed.end; {
	case errors.As(err, &conflict):
		valid = conflict.Current != o.expect && from.end <= conflict.Current && conflict.Current <= end
	case errors.As(err, &failed):
		valid = failed.Current != o.expect && h.mayHaveHad(o.key, failed.Current, from.end, end)
	default:
		return
	}
	n.w.report.Rejections++
	if !valid {
		n.w.fail("%v rejects %q in partition %d, which expects %d: %w; the committed end went from %d to %d, the key has %v",
			n, o.digest(0), o.partition, o.expect, err, from.end, h.committed.end, h.committed.writes[o.key])
	}
}

// checkAccepted checks that an append's condition on its key held, and that a
// duplicate names the committed record of an earlier attempt.
func (n *node) checkAccepted(o *op, res *partition.Appended) {
	h := &n.w.hist.parts[o.partition]
	switch {
	case !h.exact():
	case o.kind == conditional && !h.mayHaveHad(o.key, o.expect, res.Offset, res.Offset):
		n.w.fail("%v accepts %q at offset %d of partition %d, which expects its key at %d; the key has %v",
			n, o.digest(0), res.Offset, o.partition, o.expect, h.committed.writes[o.key])
	case res.Duplicate && h.seen[res.Offset] != o.digest(0):
		n.w.fail("%v calls %q a duplicate of offset %d of partition %d, where %q is committed",
			n, o.digest(0), res.Offset, o.partition, h.seen[res.Offset])
	}
}
