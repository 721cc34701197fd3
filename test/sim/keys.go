package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/partition"
)

// A tombstone's digest is its key, "=", and the value of its header, which starts
// with tombstoneMark.
const (
	tombstoneHeader = "op"
	tombstoneMark   = "deleted by "
)

func isTombstone(digest string) bool { return strings.Contains(digest, "="+tombstoneMark) }

// ownedPrefix starts the keys that one client creates, updates and deletes.
// Unlike the shared keys, they are not overwritten all the time, which would hide
// a value that came back.
const ownedPrefix = "o"

// ownedKey is such a key, and where its client believes its value to be.
type ownedKey struct {
	name   string
	offset int64
}

// chooseKey may turn an append into a write or the deletion of an owned key.
func (c *client) chooseKey(o *op) {
	w := c.w
	if w.policies[o.partition] != compacts {
		if o.kind == conditional {
			o.kind = careless
		}
		return
	}
	if o.kind != conditional && !w.chance(w.profile.owned) {
		return
	}
	keys := c.owned[o.partition]
	i := w.rng.IntN(w.profile.keys)
	if i >= len(keys) {
		i, keys = len(keys), append(keys, ownedKey{fmt.Sprintf("%s%d-%d", ownedPrefix, c.id, c.nth), partition.NoOffset})
	} else {
		o.tombstone = w.chance(0.6)
	}
	o.key = keys[i].name
	if o.kind == conditional {
		o.expect = keys[i].offset
		if w.chance(0.3) { // probably wrong
			o.expect = pick(w, partition.NoOffset, c.ends[o.partition])
		}
	}
	if o.tombstone && w.chance(0.8) { // the others are written again
		keys = slices.Delete(keys, i, i+1)
	}
	c.owned[o.partition] = keys
}

// noteKey updates where the client believes a key's value to be.
func (c *client) noteKey(o *op, res partition.Appended, err error) {
	keys := c.owned[o.partition]
	i := slices.IndexFunc(keys, func(k ownedKey) bool { return k.name == o.key })
	var failed *partition.KeyPreconditionError
	switch {
	case i < 0:
	case errors.As(err, &failed):
		keys[i].offset = failed.Current
	case err == nil && o.tombstone:
		keys[i].offset = partition.NoOffset
	case err == nil:
		keys[i].offset = res.LastOffset
	}
}

// valueAt is the offset of a key's value, NoOffset if it has none.
func (c *content) valueAt(key string) int64 {
	if o, ok := c.last[key]; ok && !isTombstone(c.stored[o]) {
		return o
	}
	return partition.NoOffset
}

// checkCopy checks the deletions of a replica that has joined the ISR. By the end
// of the round, it may have been moved again.
func (n *node) checkCopy(p *part) {
	w := n.w
	if w.policies[p.number] != compacts || w.hist.parts[p.number].accepted > 0 {
		return
	}
	c, err := w.read(p.number, p.log, p.log.StartOffset())
	if err != nil {
		return // its disk has failed; the check at the end of the round reports corruption
	}
	c.end = p.replica.Offsets().HighWatermark
	w.checkDeletions(p.number, n.id, &c)
}

// checkDeletions checks that a replica has no value of a key from before a
// committed tombstone, unless it still has the tombstone or a later record.
func (w *world) checkDeletions(p, node int32, c *content) {
	seen := w.hist.parts[p].seen
	for _, o := range sortedOffsets(seen) {
		if o >= c.end || !isTombstone(seen[o]) {
			continue
		}
		if at := c.valueAt(keyOf(seen[o])); at != partition.NoOffset && at < o {
			w.fail("partition %d: a deleted key is back on node %d: it has %q at offset %d, but not %q at %d",
				p, node, c.stored[at], at, seen[o], o)
		}
	}
}

// compareKeys checks that two replicas agree on the value of every key.
func (w *world) compareKeys(p, node int32, c *content, otherNode int32, other *content) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(c.last)), maps.Keys(other.last))
	slices.Sort(keys)
	for _, key := range keys {
		if a, b := c.valueAt(key), other.valueAt(key); a != b && max(a, b) >= w.hist.parts[p].doubtful {
			w.fail("partition %d: key %q has its value at offset %d on node %d, and at %d on node %d", p, key, a, node, b, otherNode)
		}
	}
}
