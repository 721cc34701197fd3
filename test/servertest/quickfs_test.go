package servertest

import (
	"testing"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/vfs"
)

// Every node in every test would otherwise write a whole journal file.
func TestQuickFSSkipsTheZerosOfAJournalFile(t *testing.T) {
	parallel(t)
	disk := vfs.NewFault(vfs.OS())
	j, _, err := journal.Open(t.Context(), journal.Options{FS: quickFS{disk}, Dir: TempDir(t), FileBytes: journalBytes}, journal.Start{Seq: 1, LSN: 1}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	files, writes := disk.Count(vfs.OpCreate, ""), disk.Count(vfs.OpWrite, "")
	if err := j.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	files, writes = disk.Count(vfs.OpCreate, "")-files, disk.Count(vfs.OpWrite, "")-writes
	if files != 1 || writes != 0 {
		t.Errorf("created %d files with %d writes, want one file and no writes", files, writes)
	}
}
