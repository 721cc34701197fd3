package servertest

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/plog"
)

// The directory of testdata/make-purgeddir has metadata commands 6 and checkpoint 4.
func TestOpensPurgedOffsets(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/purgeddir-v1.tar.gz", dir)
	data := filepath.Join(dir, "data")
	n := Start(t, WithConfig(func(c *config.Config) { c.DataDir = data }))
	call(t, n, "GET /v1/topics/users/keys/kept", "").want(t, http.StatusOK)
	call(t, n, "GET /v1/topics/users/keys/erased", "").want(t, http.StatusNotFound)
	n.stop()

	store, err := plog.Open(t.Context(), plog.Options{
		Dir: filepath.Join(data, "logs"), JournalFileBytes: 1 << 20, Fatal: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Abort()
	if log, _ := store.Log(store.IDs()[0]); log.PurgedOffset() != 2 {
		t.Errorf("the purged offset is %d, want 2", log.PurgedOffset())
	}
}
