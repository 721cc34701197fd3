package meta

import "slices"

// maxTrims limits the length of Partition.Trims. Beyond it, the oldest trim is dropped.
const maxTrims = 8

// Trim deletes the records below Offset whose leader epoch is at most Epoch. The epoch protects the records
// of a later leader that had a shorter log and reused those offsets.
type Trim struct {
	Offset int64 // 0 means no trim
	Epoch  int32
}

func (t Trim) includes(other Trim) bool { return t.Offset >= other.Offset && t.Epoch >= other.Epoch }

// HasTrim reports whether t is empty or already covered by one of the partition's trims.
func (p *Partition) HasTrim(t Trim) bool {
	return t.Offset <= 0 || slices.ContainsFunc(p.Trims, func(stored Trim) bool { return stored.includes(t) })
}

func (p *Partition) addTrim(t Trim) {
	if !p.HasTrim(t) {
		trims := append(slices.DeleteFunc(slices.Clone(p.Trims), t.includes), t)
		p.Trims = trims[max(len(trims)-maxTrims, 0):]
	}
}

func (e *encoder) trim(t Trim) {
	e.i64(t.Offset)
	e.i32(t.Epoch)
}

func (d *decoder) trim() Trim { return Trim{Offset: d.Varint(), Epoch: d.i32()} }
