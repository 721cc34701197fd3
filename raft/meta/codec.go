package meta

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
)

// encoder appends fields without tags, so their order defines the format. Integers are varints.
type encoder struct {
	b       []byte
	version byte // command version; unused for stored records
}

func (e *encoder) u64(v uint64)   { e.b = binary.AppendUvarint(e.b, v) }
func (e *encoder) i64(v int64)    { e.b = binary.AppendVarint(e.b, v) }
func (e *encoder) i32(v int32)    { e.i64(int64(v)) }
func (e *encoder) byte(v byte)    { e.b = append(e.b, v) }
func (e *encoder) id(v ID)        { e.b = append(e.b, v[:]...) }
func (e *encoder) bytes(v []byte) { e.u64(uint64(len(v))); e.b = append(e.b, v...) }
func (e *encoder) str(v string)   { e.u64(uint64(len(v))); e.b = append(e.b, v...) }

func (e *encoder) bool(v bool) {
	if v {
		e.byte(1)
		return
	}
	e.byte(0)
}

func (e *encoder) nodes(v []NodeID) {
	e.u64(uint64(len(v)))
	for _, n := range v {
		e.i32(n)
	}
}

func (e *encoder) assignment(v [][]NodeID) {
	e.u64(uint64(len(v)))
	for _, n := range v {
		e.nodes(n)
	}
}

func (e *encoder) strs(v []string) {
	e.u64(uint64(len(v)))
	for _, s := range v {
		e.str(s)
	}
}

// strMap writes a map in key order, so that equal maps have equal bytes.
func (e *encoder) strMap(m map[string]string) {
	e.u64(uint64(len(m)))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		e.str(k)
		e.str(m[k])
	}
}

// decoder reads what encoder wrote. Its own methods copy, so that results do not alias the input.
type decoder struct {
	binread.Reader
	version byte // command version; unused for stored records
}

func (d *decoder) i32() int32  { return int32(d.VarintIn(math.MinInt32, math.MaxInt32)) }
func (d *decoder) u32() uint32 { return uint32(d.UvarintMax(math.MaxUint32)) }

func (d *decoder) id() (v ID) {
	d.Fill(v[:])
	return v
}

func (d *decoder) bytes() []byte { return slices.Clone(d.Bytes()) }
func (d *decoder) str() string   { return string(d.Bytes()) }

func (d *decoder) nodes() []NodeID {
	n := d.Count(1)
	if n > MaxReplicas {
		d.Fail("too many replicas")
		return nil
	}
	if n == 0 {
		return nil
	}
	v := make([]NodeID, n)
	for i := range v {
		v[i] = d.i32()
	}
	return v
}

func (d *decoder) assignment() [][]NodeID {
	n := d.Count(1)
	if n > MaxPartitions {
		d.Fail("too many partitions")
		return nil
	}
	if n == 0 {
		return nil
	}
	v := make([][]NodeID, n)
	for i := range v {
		v[i] = d.nodes()
	}
	return v
}

func (d *decoder) strs() []string {
	n := d.Count(1)
	if n == 0 {
		return nil
	}
	v := make([]string, 0, min(n, 1024))
	for range n {
		v = append(v, d.str())
	}
	return v
}

func (d *decoder) strMap() map[string]string {
	n := d.Count(1)
	if n == 0 {
		return nil
	}
	m := make(map[string]string, min(n, 1024))
	last := ""
	for i := range n {
		k := d.str()
		if i > 0 && k <= last {
			d.Fail("keys out of order")
			return nil
		}
		last = k
		m[k] = d.str()
	}
	return m
}

// end returns ErrCorrupt after a failure, and ErrVersion for unread bytes: a newer release may have added fields.
func (d *decoder) end() error {
	if d.Len() > 0 {
		return fmt.Errorf("%w: %d unexpected trailing bytes", ErrVersion, d.Len())
	}
	return d.Err(ErrCorrupt)
}
