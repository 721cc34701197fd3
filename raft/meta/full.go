package meta

import "strconv"

// FullSpace records the brokers that the controller drains because their disks are full. Only these stop
// draining automatically; a broker that an operator drains stays drained. The space is specific to this
// cluster and must not be included in backups.
const FullSpace = "full"

// NoteFull returns the command that records that the broker's current process is drained for a full disk.
func NoteFull(b *Broker) *SetEntry {
	return &SetEntry{Space: FullSpace, Key: fullKey(b.ID), Value: strconv.AppendUint(nil, b.Epoch, 10)}
}

// ForgetFull returns the command that deletes the record of NoteFull.
func ForgetFull(id NodeID) *SetEntry {
	return &SetEntry{Space: FullSpace, Key: fullKey(id), Delete: true}
}

// Full reports whether the broker has a NoteFull record, and whether the record is of its current process. A
// restart ends the draining, so the record of an earlier process is not valid.
func (m *Image) Full(b *Broker) (noted, valid bool) {
	e, noted := m.Entry(FullSpace, fullKey(b.ID))
	return noted, noted && string(e.Value) == strconv.FormatUint(b.Epoch, 10)
}

func fullKey(id NodeID) string { return strconv.Itoa(int(id)) }
