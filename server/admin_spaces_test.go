package server

import (
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

func TestSpaceOfALaterReleaseIsRestoredAndBackedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := mixedBroker(t)
		entries := []Entry{{Space: "later", Key: "k", Value: []byte("v")}, {Space: spaces.Requests, Key: "k", Value: []byte("v")}}
		if _, err := b.BeginRestore(t.Context(), "id", BackupMetadata{Entries: entries}); err != nil {
			t.Fatal(err)
		}
		if _, restored := b.meta.Entry(spaces.Requests, "k"); restored {
			t.Error("an entry that describes another cluster was restored")
		}
		m := b.KnownMetadata()
		m.RedactSecrets()
		if len(m.Entries) != 1 || m.Entries[0].Space != "later" || string(m.Entries[0].Value) != "v" {
			t.Errorf("the next backup has %+v", m.Entries)
		}
	})
}
