package servertest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/chroniklog/chronik/storage/vfs"
)

// With small memtables, a test in another module could no longer create a topic with 4,000 partitions.
func TestOtherModulesKeepProductionLimits(t *testing.T) {
	o := defaultOptions(t, false)
	WithFS(vfs.NewMem())(&o)
	if o.lean || o.memTable != 0 || o.sessionMs != 0 || o.cfg.JournalBytes != journalBytes {
		t.Errorf("another module gets %+v", o)
	}
	if o := defaultOptions(t, inChronikModule()); o.memTable != smallMemTable {
		t.Errorf("this module gets memtables of %d bytes", o.memTable)
	}
}

func TestAbandonedDirectoriesAreRemoved(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	const dirFormat = "chronik-test-7-%d-"
	parent := t.TempDir()
	kept := map[string]bool{
		fmt.Sprintf(dirFormat+"1", os.Getpid()): true,
		fmt.Sprintf(dirFormat+"1", 1<<30):       false, // above the largest process id
		"chronik-test-8-1073741824-1":           true,  // of another namespace
		"other":                                 true,
	}
	for name := range kept {
		if err := os.Mkdir(filepath.Join(parent, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	removeAbandoned(parent, dirFormat)
	for name, want := range kept {
		if _, err := os.Stat(filepath.Join(parent, name)); (err == nil) != want {
			t.Errorf("%s: %v, want kept = %v", name, err, want)
		}
	}
}
