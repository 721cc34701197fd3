package schemasync_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/schema"
)

func everySubject(string) bool { return true }

func TestFinalCopyReadsOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	local, _ := newLocal()
	m := newMock(confluent)
	for n := range int32(300) {
		m.add(fmt.Sprint("s", n/3), n+1)
	}
	importer := schemasync.New(local, m.source())
	mustSync(t, importer)
	importer = schemasync.Continue(importer, local, m.source())
	m.requests = 0
	_, err := importer.SyncAll(t.Context(), func(subject string) bool { return subject == "s1" })
	if err != nil || m.requests > 25 {
		t.Fatalf("%d requests: %v", m.requests, err)
	}

	m.add("s99", 1)
	m.subjects["s98"][0].Deleted, m.subjects["s97"], m.levels["s96"] = true, m.subjects["s97"][:2], "NONE"
	_, err = importer.SyncAll(t.Context(), everySubject)
	check(t, err)
	for _, want := range []string{"s99/4=1", "s98/1=295-", "s97/3=294-"} {
		if !slices.Contains(versions(t, local), want) {
			t.Errorf("%s is missing", want)
		}
	}
	if level := settings(t, local, "s96").Config.Level; level != "NONE" {
		t.Errorf("the level is %s", level)
	}
}

func TestOpenSubjectsShareTheRegistryWithTheImport(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	local, store := newLocal()
	m := newMock(confluent)
	m.add("moved", 1)
	m.add("stays", 2)
	m.add("record", 3)
	importer := schemasync.New(local, m.source())
	mustSync(t, importer)
	check(t, local.OpenSubjects(ctx, func(subject string) bool { return subject == "moved" }))
	check(t, local.SetMode(ctx, "record", schema.ReadWrite, false))
	for _, subject := range []string{"moved", "record", "new"} {
		check(t, local.SetConfig(ctx, subject, schema.Config{Level: "NONE"}))
		register(t, local, request(subject, `"int"`))
	}
	_, err := store.restored(t).Register(ctx, request("stays", `"int"`))
	wantError(t, err, "promote the subject's topic")

	// The source uses the same version number, and another team refers to that version.
	m.add("moved", 4)
	m.addSchema("stays", 5, client.Schema{Text: `["F"]`, References: []client.SchemaReference{{Name: "F", Subject: "moved", Version: 2}}})
	m.add("later", 6)
	for _, importer := range []*schemasync.Importer{importer, schemasync.New(local, m.source())} {
		if r, err := importer.SyncAll(ctx, everySubject); err != nil || len(r.Skipped) != 1 {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	wantVersions(t, local, "imported-without-subject/4=4 later/1=6 moved/1=1 moved/2=100000004 new/1=100000004 "+
		"record/1=3 record/2=100000004 stays/1=2 stays/2=5")
	check(t, schemasync.Release(ctx, local, 0))
	if id := register(t, local, request("moved", `"string"`)); id != 100_000_005 {
		t.Errorf("the next id is %d", id)
	}
	check(t, local.StartMirroring(ctx, 0))
	_, err = local.Register(ctx, request("moved", `"bytes"`))
	wantError(t, err, "a mirror copies its schemas")
}

func TestConfigsOfALargeRegistryFollowThePromotion(t *testing.T) {
	t.Parallel()
	local, _ := newLocal()
	m := newMock(confluent)
	for id := int32(100); id < 400; id++ {
		m.add(fmt.Sprint("s", id), id-99)
	}
	importer := schemasync.New(local, m.source())
	mustSync(t, importer)
	m.requests, m.levels["s398"], m.levels["s399"] = 0, "NONE", "NONE"
	if r, err := importer.SyncAll(t.Context(), everySubject); err != nil || r.Deferred != 200 || m.requests > 125 {
		t.Fatalf("%+v after %d requests: %v", r, m.requests, err)
	}
	check(t, schemasync.Release(t.Context(), local, 0))
	check(t, local.SetConfig(t.Context(), "s398", schema.Config{Level: "FULL"}))
	check(t, importer.SyncDeferred(t.Context()))
	if own, copied := settings(t, local, "s398").Config.Level, settings(t, local, "s399").Config.Level; own != "FULL" || copied != "NONE" {
		t.Errorf("the levels are %s and %s", own, copied)
	}
}
