package plog

import (
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

// killedBeforeSyncDir simulates a process kill just before a directory sync: SyncDir fails if the name of the
// directory's first file ends in suffix.
type killedBeforeSyncDir struct {
	vfs.FS
	suffix string
	killed bool
}

var errKilled = errors.New("killed")

func (d *killedBeforeSyncDir) SyncDir(dir string) error {
	if infos, _ := d.ReadDir(dir); len(infos) > 0 && strings.HasSuffix(infos[0].Name, d.suffix) {
		d.killed = true
		return errKilled
	}
	return d.FS.SyncDir(dir)
}

func (d *killedBeforeSyncDir) Remove(name string) error {
	if d.killed {
		return errKilled
	}
	return d.FS.Remove(name)
}

func TestJournalFileOfAKilledProcessSurvivesPowerLoss(t *testing.T) {
	disk := vfs.NewMem()
	o := testOptions(t, &killedBeforeSyncDir{FS: disk, suffix: ".journal"})
	if _, err := Open(t.Context(), o); !errors.Is(err, errKilled) {
		t.Fatalf("the first start ended with %v", err)
	}
	openStepper(t, disk, -1).commit(rec(1, "", "acknowledged"))
	if end := openStepper(t, disk.CrashLosingAll(), -1).f.l.EndOffset(); end != 1 {
		t.Fatalf("the log ends at %d after a power loss, want 1", end)
	}
}
