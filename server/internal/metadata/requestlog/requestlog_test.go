package requestlog

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

func TestOldestEntriesAreEvicted(t *testing.T) {
	const stored = "\x00\x00\x01\x9b\x76\xda\xa8\x00"
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name                        string
		count, size, want, warnings int
		age                         time.Duration
	}{
		{name: "within the limits", count: maxEntries - 1, age: maxAge - time.Millisecond},
		{name: "too many", count: maxEntries, want: 1, warnings: 1},
		{name: "too large", count: 5, size: maxBytes / 4, want: 2, warnings: 1},
		{name: "too old", count: 3, age: maxAge, want: 3},
	} {
		var entries []meta.Entry
		value := append([]byte(stored), make([]byte, c.size)...)
		for i := range c.count {
			entries = append(entries, meta.Entry{Key: strconv.Itoa(i), Version: uint64(i + 1), Value: value})
		}
		var logged strings.Builder
		l := New(nil, nil, slog.New(slog.NewTextHandler(&logged, nil)), 0)
		if got := l.evictions(entries, began.Add(c.age)); len(got) != c.want || c.want > 0 && got[0].Key != strconv.Itoa(c.want-1) {
			t.Errorf("%s: evicts %v, want the oldest %d", c.name, got, c.want)
		}
		if got := strings.Count(logged.String(), "forgotten early"); got != c.warnings {
			t.Errorf("%s: %d warnings, want %d", c.name, got, c.warnings)
		}
	}
}
