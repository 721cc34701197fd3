package meta

import (
	"strconv"
	"strings"
	"time"
)

// DownSpace records the time at which each broker was fenced. It is specific to this cluster and must
// not be included in backups.
const DownSpace = "down"

// NoteDown returns the command that records since when the broker's current process has been fenced.
func NoteDown(b *Broker, since time.Time) *SetEntry {
	value := strconv.FormatUint(b.Epoch, 10) + " " + strconv.FormatInt(since.UnixMilli(), 10)
	return &SetEntry{Space: DownSpace, Key: strconv.Itoa(int(b.ID)), Value: []byte(value)}
}

// ForgetDown returns the command that deletes the record of NoteDown.
func ForgetDown(id NodeID) *SetEntry {
	return &SetEntry{Space: DownSpace, Key: strconv.Itoa(int(id)), Delete: true}
}

// DownSince returns when the broker's current process was fenced, or zero if it is not fenced or the time was
// not recorded. noted reports whether any record exists, even one of an earlier process.
func (m *Image) DownSince(b *Broker) (since time.Time, noted bool) {
	e, noted := m.Entry(DownSpace, strconv.Itoa(int(b.ID)))
	epoch, ms, _ := strings.Cut(string(e.Value), " ")
	at, err := strconv.ParseInt(ms, 10, 64)
	if !b.Fenced || err != nil || epoch != strconv.FormatUint(b.Epoch, 10) {
		return time.Time{}, noted
	}
	return time.UnixMilli(at), noted
}
