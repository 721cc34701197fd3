package plog

import (
	"maps"
	"path"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

func TestShutdownRecordVouchesForUnchangedLogsOfOneProcess(t *testing.T) {
	k := newKit(t, Config{})
	process, written, unused := [16]byte{1}, k.l.id, ID{Topic: [16]byte{9}, Partition: 3}
	want := func(when string, process [16]byte, want map[ID]bool) {
		t.Helper()
		if got, err := k.s.UnchangedSinceShutdown(process); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: %v, %v; want %v", when, got, err, want)
		}
	}
	k.add(record.Record{Value: []byte("a")})
	want("without a record", process, nil)
	if err := k.s.RecordShutdown(process, []ID{written, unused}); err != nil {
		t.Fatal(err)
	}
	k.crash(1, Config{})
	want("after a restart", process, map[ID]bool{written: true, unused: true})
	want("for another process", [16]byte{2}, nil)
	if err := k.l.Reset(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	want("after a log lost its records", process, map[ID]bool{unused: true})

	for _, damaged := range []string{``, `{"process":`, `{"process":"01000000000000000000000000000000","ends":{"09":{"0":0}}}`} {
		if err := vfs.WriteFile(k.s.opts.FS, path.Join(k.s.opts.Dir, shutdownName), []byte(damaged)); err != nil {
			t.Fatal(err)
		}
		if got, err := k.s.UnchangedSinceShutdown(process); err == nil || len(got) > 0 {
			t.Errorf("%q: %v, %v", damaged, got, err)
		}
	}
}
