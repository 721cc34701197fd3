package format

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestEffective(t *testing.T) {
	for _, c := range []struct{ name, value, legacy, unknown string }{
		{retentionMs, "0", "-1", "-1"},
		{retentionMs, "-00", "-1", "-1"},
		{retentionMs, "1", "1", "1"},
		{retentionMs, "", "", ""},
		{retentionBytes, "+0", "-1", "-1"},
		{dirtyRatio, "0e0", "0.5", "0.5"},
		{dirtyRatio, "1.0", "0.9999999999999999", "1.0"},
		{dirtyRatio, "0.01", "0.01", "0.01"},
		{dirtyRatio, "", "", ""},
		{"delete.retention.ms", "0", "0", "0"},
	} {
		for origin, want := range map[Origin]string{Legacy: c.legacy, Unknown: c.unknown, Current: c.value} {
			if got := Effective(c.name, c.value, origin); got != want {
				t.Errorf("%s=%q of origin %d means %q, want %q", c.name, c.value, origin, got, want)
			}
		}
	}
}

// A format version must not be raised without a Feature that gates it. The table has the
// versions of 0.5.0, the last release, except for the unreleased metadata commands 9, pages of locks, checkpoints 6 and the formats of
// overlapping cycles.
func TestStoredFormatVersions(t *testing.T) {
	for _, c := range []struct{ file, constant, version string }{
		{"raft/disk.go", "recordVersion", "1"},
		{"raft/fence.go", "fenceVersion", "1"},
		{"raft/identity.go", "identityVersion", "1"},
		{"raft/snapshot.go", "snapshotVersion", "1"},
		{"raft/meta/keys.go", "recordVersion", "2"},
		{"raft/meta/keys.go", "movedVersion", "3"},
		{"raft/meta/keys.go", "eligibleVersion", "4"},
		{"raft/meta/version.go", "commandVersion", "9"},
		{"server/backup/manifest.go", "Version", "1"},
		{"server/node/datadir.go", "formatVersion", "1"},
		{"server/partition/idempotency.go", "idempotencyVersion", "1"},
		{"server/partition/snapshot.go", "snapshotVersion", "4"},
		{"server/partition/upload.go", "manifestVersion", "2"},
		{"server/queue/internal/delivery/page_locks.go", "locksVersion", "1"},
		{"server/txn/record.go", "requestVersion", "0"},
		{"storage/journal/file.go", "overlapVersion", "2"},
		{"storage/plog/checkpoint.go", "checkpointVersion", "6"},
		{"storage/plog/format.go", "formatVersion", "1"},
		{"storage/plog/format.go", "overlapFormat", "2"},
		{"storage/plog/state.go", "stateVersion", "1"},
		{"storage/record/marker.go", "markerVersion", "0"},
		{"storage/segment/header.go", "version", "1"},
		{"storage/segment/index.go", "pageVersion", "1"},
	} {
		source, err := os.ReadFile(filepath.Join("../../../..", c.file))
		if err != nil {
			t.Fatal(err)
		}
		if !regexp.MustCompile(`\b` + c.constant + ` += ` + c.version + `\b`).Match(source) {
			t.Errorf("%s: %s is no longer %s: gate the new version with a Feature above 8, which 0.5.0 has agreed on, "+
				"add a fixture, and update this table and docs/internals/ARCHITECTURE.md", c.file, c.constant, c.version)
		}
	}
}
