package schemasync_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/servertest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got %v, want an error with %q", err, part)
		}
	}
}

func mustSync(t *testing.T, i *schemasync.Importer) schemasync.Result {
	t.Helper()
	result, err := i.Sync(t.Context())
	check(t, err)
	return result
}

func request(subject, text string) schema.Request {
	return schema.Request{Subject: subject, Definition: schema.Definition{Text: text}}
}

func register(t *testing.T, r *schema.Registry, q schema.Request) int32 {
	t.Helper()
	result, err := r.Register(t.Context(), q)
	check(t, err)
	return result.Schema.ID
}

// versions lists a registry as SUBJECT/VERSION=ID, with "-" after a soft-deleted one.
func versions(t *testing.T, r *schema.Registry) (list []string) {
	t.Helper()
	check(t, r.View(func(c *schema.Catalog) error {
		for _, name := range c.Subjects("", true) {
			all, _ := c.Versions(name, true)
			for _, v := range all {
				list = append(list, fmt.Sprintf("%s/%d=%d%s", name, v.Number, v.ID, map[bool]string{true: "-"}[v.Deleted]))
			}
		}
		return nil
	}))
	return list
}

func wantVersions(t *testing.T, r *schema.Registry, want string) {
	t.Helper()
	if got := strings.Join(versions(t, r), " "); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func settings(t *testing.T, r *schema.Registry, subject string) (s schema.Settings) {
	t.Helper()
	check(t, r.View(func(c *schema.Catalog) error { s = c.Settings(subject); return nil }))
	return s
}

func TestMirrorAndFailBackBetweenNodes(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	first, second := servertest.Start(t), servertest.Start(t)
	a, b := first.Node().Schemas(), second.Node().Schemas()
	plain := &http.Client{Transport: new(http.Transport)}
	defer plain.CloseIdleConnections()
	sourceOf := func(n *servertest.Node) schemasync.Source {
		return schemasync.Source{URL: n.URL + "/registry", Client: plain}
	}
	wantSame := func() {
		t.Helper()
		content := func(r *schema.Registry) (all []any) {
			for id := range int32(6) {
				var s *schema.Schema
				if r.View(func(c *schema.Catalog) (err error) { s, err = c.Schema(id); return err }) == nil {
					d, err := r.Definition(s)
					all = append(all, s.GUID, s.Fingerprint, d, err)
				}
			}
			return append(all, versions(t, r), settings(t, r, "orders").Config, settings(t, r, "a").Config)
		}
		if diff := cmp.Diff(content(a), content(b)); diff != "" {
			t.Fatalf("-first +second:\n%s", diff)
		}
	}
	common := request("z/common.proto", `syntax = "proto3"; message Money { map<string, string> m = 1; message Inner {} }`)
	invoice := request("a", `syntax = "proto3"; import "common.proto"; message Invoice { Money total = 1; }`)
	common.Type, invoice.Type = schema.Protobuf, schema.Protobuf
	invoice.References = []schema.Reference{{Name: "common.proto", Subject: common.Subject, Version: 1}}
	invoice.Metadata = []byte(`{"properties":{"owner":"<billing>"}}`)
	for _, q := range []schema.Request{common, invoice, request("orders", `"int"`)} {
		register(t, a, q)
	}
	check(t, a.SetConfig(ctx, schema.Global, schema.Config{Level: "FULL"}))
	check(t, a.SetConfig(ctx, "orders", schema.Config{Level: "NONE", Normalize: new(true)}))
	check(t, schemasync.Check(ctx, sourceOf(first)))
	wantError(t, schemasync.Check(ctx, schemasync.Source{URL: first.URL, Client: plain}), "404", "/registry")
	importer := schemasync.New(b, sourceOf(first))
	if result := mustSync(t, importer); result.Versions != 3 || result.Skipped != nil {
		t.Fatalf("%+v", result)
	}
	wantSame()

	// A serializer with auto.register.schemas gets the id of an imported schema, but no new one.
	api, err := client.New(second.URL)
	check(t, err)
	defer api.Close()
	found, err := api.Registry().Register(ctx, client.SchemaVersion{Subject: "orders", Schema: client.Schema{Text: `"int"`}}, false)
	if err != nil || found.ID != 3 {
		t.Fatalf("an imported schema got id %d, %v", found.ID, err)
	}
	_, err = api.Registry().Register(ctx, client.SchemaVersion{Subject: "orders", Schema: client.Schema{Text: `"long"`}}, false)
	wantError(t, err, "42205", "mirror")

	register(t, a, request("orders", `"long"`))
	_, err = a.DeleteConfig(ctx, "orders")
	check(t, err)
	for _, subject := range []string{invoice.Subject, common.Subject} {
		_, err = a.DeleteSubject(ctx, subject, false)
		check(t, err)
	}
	mustSync(t, importer)
	wantSame()
	revision := b.Revision()
	mustSync(t, importer)
	if result, err := importer.SyncAll(ctx, everySubject); err != nil || result.Versions != 4 || b.Revision() != revision {
		t.Fatalf("%+v, %v, %d writes", result, err, b.Revision()-revision)
	}

	// The second node is still in IMPORT mode when the first begins to follow it.
	back := schemasync.New(a, sourceOf(second))
	mustSync(t, back)
	check(t, schemasync.Release(ctx, b, 10_000))
	second.Restart()
	b = second.Node().Schemas()
	if id := register(t, b, request("new", `"string"`)); id != 10_005 {
		t.Fatalf("the first id after a forced promotion is %d", id)
	}
	_, err = schemasync.New(a, sourceOf(second)).SyncAll(ctx, everySubject)
	check(t, err)
	wantSame()
	check(t, schemasync.Release(ctx, a, 0))
	if id := register(t, a, request("new2", `"bytes"`)); id != 10_006 {
		t.Fatalf("the first id after the failback is %d", id)
	}
}

func TestNoClientTakesAnID(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	local, store := newLocal()
	check(t, local.SetMode(ctx, "open", schema.ReadWrite, false))
	check(t, local.SetMode(ctx, "locked", "READONLY", false))
	m := newMock(confluent)
	m.add("locked", 1)
	m.failFrom = 1
	importer := schemasync.New(local, m.source())

	store.old = true
	if _, err := importer.Sync(ctx); !errors.Is(err, server.ErrUnavailable) {
		t.Fatalf("with an older node: %v", err)
	}
	store.old = false
	_, err := importer.Sync(ctx)
	wantError(t, err, "401", "schemas_user")
	check(t, local.SetMode(ctx, "later", schema.ReadWrite, false))
	check(t, local.SetConfig(ctx, schema.Global, schema.Config{Level: "NONE"}))
	withID := request("other", `"int"`)
	withID.ID = 1
	for _, r := range []*schema.Registry{local, store.restored(t)} {
		for _, q := range []schema.Request{request("open", `"int"`), request("later", `"int"`), request("other", `"int"`), withID} {
			_, err := r.Register(ctx, q)
			wantError(t, err, "a mirror copies its schemas")
		}
		wantError(t, r.SetMode(ctx, schema.Global, schema.ReadWrite, false), "force=true")
		_, err = r.DeleteMode(ctx, schema.Global)
		wantError(t, err, "force=true")
	}
	orphan := store.restored(t)
	check(t, orphan.SetMode(ctx, schema.Global, schema.ReadWrite, true))
	register(t, orphan, request("other", `"int"`))

	m.failFrom = 0
	mustSync(t, importer)
	wantVersions(t, local, "locked/1=1")
	check(t, schemasync.Release(ctx, local, 0))
	if mode := settings(t, local, "locked").Mode; mode != "READONLY" {
		t.Errorf("the subject's own mode has become %s", mode)
	}
}

func TestReleaseSkipsOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		synced     bool
		skip, next int32
	}{{true, 0, 8}, {true, 10_000, 10_008}, {false, 0, 1}, {false, 10_000, 10_001}} {
		local, store := newLocal()
		m := newMock(confluent)
		m.add("a", 1)
		m.lastID = 7 // permanently deleted
		if c.synced {
			mustSync(t, schemasync.New(local, m.source()))
		}
		check(t, schemasync.Release(t.Context(), local, c.skip))
		writes := store.writes
		check(t, schemasync.Release(t.Context(), local, c.skip))
		if id := register(t, store.restored(t), request("new", `"int"`)); id != c.next || store.writes != writes {
			t.Errorf("%+v: the next id is %d, and the repetition wrote %d times", c, id, store.writes-writes)
		}
	}
}

func TestConflictsOverwriteNothing(t *testing.T) {
	t.Parallel()
	for subject, conflict := range map[string]string{
		"mine": "b version 1 has id 2, which is another schema in Chronik (mine version 1)",
		"c":    "c version 1 has id 3 in the source, but id 2 in Chronik",
	} {
		ctx := t.Context()
		local, _ := newLocal()
		register(t, local, request("a", `{"size":1,"name":"F","type":"fixed"}`)) // only formatted differently
		register(t, local, request(subject, `"int"`))
		m := newMock(confluent)
		m.add("a", 1)
		m.add("b", 2)
		m.add("c", 3)
		importer := schemasync.New(local, m.source())
		for range 2 {
			_, err := importer.Sync(ctx)
			wantError(t, err, conflict, "--permanent")
		}
		if _, err := importer.SyncAll(ctx, everySubject); !errors.Is(err, schemasync.ErrConflict) {
			t.Fatal(err)
		}
		wantVersions(t, local, "a/1=1 "+subject+"/1=2")
		for _, permanent := range []bool{false, true} {
			_, err := local.DeleteSubject(ctx, subject, permanent)
			check(t, err)
		}
		mustSync(t, importer)
		wantVersions(t, local, "a/1=1 b/1=2 c/1=3")
	}
}

func TestDeletionsKeepRecordsReadable(t *testing.T) {
	t.Parallel()
	local, _ := newLocal()
	m := newMock(confluent)
	for id, subject := range []string{"a", "a", "a", "b"} {
		m.add(subject, int32(id+1))
	}
	importer := schemasync.New(local, m.source())
	mustSync(t, importer)
	m.subjects["a"] = m.subjects["a"][:2]
	m.subjects["a"][0].Deleted = true
	delete(m.subjects, "b")
	_, err := local.DeleteVersion(t.Context(), "a", 2, false)
	check(t, err)
	mustSync(t, importer)
	wantVersions(t, local, "a/1=1- a/2=2 a/3=3- b/1=4")

	delete(m.subjects, "a")
	m.add("a", 5)
	_, err = importer.Sync(t.Context())
	wantError(t, err, "a version 1 has id 5 in the source, but id 1 in Chronik")
}

func TestWhatCannotBeStoredKeepsItsID(t *testing.T) {
	t.Parallel()
	for want, add := range map[string]func(*mock){
		"bad version 1 (id 9): ":    func(m *mock) { m.addSchema("bad", 9, client.Schema{Text: "{"}) },
		"Invalid schema type":       func(m *mock) { m.addSchema("bad", 9, client.Schema{Type: "THRIFT", Text: "x"}) },
		`"x\ny" version 1`:          func(m *mock) { m.add("x\ny", 9) },
		"does not support contexts": func(m *mock) { m.add(":.eu:a", 9) },
	} {
		local, store := newLocal()
		m := newMock(confluent)
		add(m)
		m.add("good", 1)
		importer := schemasync.New(local, m.source())
		mustSync(t, importer)
		writes := store.writes
		if r := mustSync(t, importer); r.Versions != 1 || len(r.Skipped) != 1 || !strings.Contains(r.Skipped[0], want) {
			t.Errorf("got %+v, want %s", r, want)
		}
		if _, err := importer.SyncAll(t.Context(), everySubject); !errors.Is(err, schemasync.ErrIncomplete) || store.writes != writes {
			t.Errorf("%s: %v after %d writes", want, err, store.writes-writes)
		}
		check(t, schemasync.Release(t.Context(), local, 0))
		if id := register(t, local, request("new", `"int"`)); id != 10 {
			t.Errorf("%s: the next id is %d", want, id)
		}
	}
}

// The sources have more subjects than the rounds of this test read in turn.
func TestChangesArriveFromEveryProduct(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]product{"all routes": confluent, "no highest id": {usesOfID: true}, "no optional route": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			local, _ := newLocal()
			m := newMock(p)
			for id := int32(100); id < 200; id++ {
				m.add(fmt.Sprint("s", id), id)
			}
			importer := schemasync.New(local, m.source())
			arrives := func(rounds int, want ...string) {
				t.Helper()
				for range rounds {
					if r := mustSync(t, importer); r.Skipped != nil {
						t.Fatal(r.Skipped)
					}
				}
				for _, v := range want {
					if got := versions(t, local); !slices.Contains(got, v) {
						t.Fatalf("%s is not in %v", v, got)
					}
				}
			}
			arrives(1, "s199/1=199")
			m.add("s199", 202)
			m.add("new", 100)
			m.subjects["s198"][0].Deleted = true
			arrives(1, "s199/2=202", "new/1=100", "s198/1=198-")
			m.add("s197", 201) // as a source in IMPORT mode may
			arrives(1, "s197/2=201")
			m.add("s196", 101)
			m.addSchema("s195", 203, client.Schema{Text: `["F"]`, References: []client.SchemaReference{{Name: "F", Subject: ":.:s196", Version: 2}}})
			arrives(1, "s196/2=101", "s195/2=203")
			if !p.contexts {
				m.byID[204] = client.Schema{Text: `"int"`}
				arrives(1, "imported-without-subject/204=204-")
			}

			m.add("s194", 102)
			m.subjects["s199"][0].Deleted, m.levels["s193"] = true, "NONE"
			arrives(11, "s194/2=102", "s199/1=199-")
			if level := settings(t, local, "s193").Config.Level; level != "NONE" {
				t.Errorf("the level is %s", level)
			}

			m.subjects["s199"][0].Schema = client.Schema{Text: `"long"`} // which only a full read can see
			_, err := importer.SyncAll(t.Context(), everySubject)
			wantError(t, err, "s199 version 1 has id 199, which is another schema")
		})
	}
}

//test:norace
func TestLargeSource(t *testing.T) {
	t.Parallel()
	local, store := newLocal()
	m := newMock(confluent)
	size := long.Size(1000, 10_000)
	for n := range size {
		m.add(fmt.Sprint("s", n/10), int32(n+1))
	}
	importer := schemasync.New(local, m.source())
	m.failFrom = size
	_, err := importer.Sync(t.Context())
	wantError(t, err, "401")
	m.failFrom, m.requests = 0, 0
	if r := mustSync(t, importer); r.Versions != size || m.requests > size*8/10 {
		t.Fatalf("the resumed round: %+v with %d requests", r, m.requests)
	}
	writes := store.writes
	for range 3 {
		m.requests = 0
		if r := mustSync(t, importer); r.Versions != size || m.requests > 70 || store.writes != writes {
			t.Fatalf("an idle round: %+v with %d requests and %d writes", r, m.requests, store.writes-writes)
		}
	}
}
