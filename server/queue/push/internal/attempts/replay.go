package attempts

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
)

// The first byte of a record's key.
const (
	kindSucceeded = 1
	kindFailed    = 2
)

const keyLen = 1 + 16 + 2

func (e *entry) key() []byte {
	key := make([]byte, 1, keyLen)
	if key[0] = kindSucceeded; e.Failed() {
		key[0] = kindFailed
	}
	return binary.BigEndian.AppendUint16(append(key, e.Queue[:]...), e.slot)
}

// Replay rebuilds a Table from the records of its Journal, which compaction may have thinned out.
type Replay struct {
	live    map[string]replayed
	records int
}

type replayed struct {
	*entry
	order int
}

// Apply takes the next record.
func (p *Replay) Apply(key, value []byte) error {
	if len(key) != keyLen || key[0] != kindSucceeded && key[0] != kindFailed {
		return fmt.Errorf("%w: unknown kind of record; a newer release may have written it", ErrCorrupt)
	}
	if value == nil {
		delete(p.live, string(key))
		return nil
	}
	r := binread.New(value)
	e := &entry{Attempt: read(&r), slot: binary.BigEndian.Uint16(key[keyLen-2:])}
	if e.slot >= MaxPerResult || !bytes.Equal(key, e.key()) {
		r.Fail("the key does not match the attempt")
	}
	if err := r.End(ErrCorrupt); err != nil {
		return err
	}
	if p.live == nil {
		p.live = map[string]replayed{}
	}
	p.records++
	p.live[string(key)] = replayed{e, p.records}
	return nil
}

// Fill puts the attempts into an empty table.
func (p *Replay) Fill(t *Table) {
	for _, e := range slices.SortedFunc(maps.Values(p.live), func(a, b replayed) int { return cmp.Compare(a.order, b.order) }) {
		t.push(t.ensure(e.Queue), e.entry)
	}
}
