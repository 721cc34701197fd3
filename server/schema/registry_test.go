package schema_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
)

// laggingStore is one node's view of a shared log. It learns of other nodes' changes only in Sync.
type laggingStore struct {
	log            *[][]meta.EntryChange
	applied, taken int
	syncs          int
	down           bool
	beforeCommit   func()
}

func (s *laggingStore) Revision() uint64 { return uint64(s.applied) }

func (s *laggingStore) Changes() (entries []meta.Entry, all bool) {
	for ; s.taken < s.applied; s.taken++ {
		for _, c := range (*s.log)[s.taken] {
			entries = append(entries, meta.Entry{Space: server.SchemaSpace, Key: c.Key, Value: c.Value, Version: uint64(s.taken + 1)})
		}
	}
	return entries, false
}

func (s *laggingStore) Sync(context.Context) error {
	if s.syncs++; s.down {
		return errors.New("no controller")
	}
	s.applied = len(*s.log)
	return nil
}

func (s *laggingStore) Commit(ctx context.Context, version uint64, changes []meta.EntryChange) error {
	if before := s.beforeCommit; before != nil {
		s.beforeCommit = nil
		before()
	}
	if version != uint64(len(*s.log)) {
		return meta.ErrOvertaken
	}
	*s.log = append(*s.log, changes)
	return s.Sync(ctx)
}

func twoNodes() (first, second *schema.Registry, ofFirst *laggingStore) {
	ofFirst = &laggingStore{log: new([][]meta.EntryChange)}
	return schema.New(ofFirst), schema.New(&laggingStore{log: ofFirst.log}), ofFirst
}

func requestFor(subject string, t schema.Type, text string, refs ...schema.Reference) schema.Request {
	return schema.Request{Subject: subject, Definition: schema.Definition{Type: t, Text: text, References: refs}}
}

func mustRegister(t *testing.T, r *schema.Registry, q schema.Request) schema.Registered {
	t.Helper()
	result, err := r.Register(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func hasCode(err error, code schema.Code) bool {
	e, ok := errors.AsType[*schema.Error](err)
	return ok && e.Code == code
}

func TestLevels(t *testing.T) {
	// Wide reads the data of narrow, but not the reverse.
	for typ, texts := range map[schema.Type]struct{ narrow, wide, wideCopy, narrowCopy string }{
		schema.Avro: {`"int"`, `"long"`, `{"type":"long","x":1}`, `{"type":"int","x":1}`},
		schema.JSON: {`{"type":"integer"}`, `{"type":"number"}`, `{"type":"number","title":"x"}`, `{"type":"integer","title":"x"}`},
		schema.Protobuf: {
			`message A {}`, `message A {} message B {}`, `message A { optional int32 x = 1; } message B {}`, `message A { optional int32 x = 1; }`,
		},
	} {
		histories := [][]string{
			{texts.narrow, texts.wide}, {texts.wide, texts.narrow},
			{texts.narrow, texts.wide, texts.wideCopy}, {texts.wide, texts.narrow, texts.narrowCopy},
		}
		for level, accepted := range map[schema.Level]string{
			"NONE": "++++", "BACKWARD": "+-++", "FORWARD": "-+++", "FULL": "--++",
			"BACKWARD_TRANSITIVE": "+-+-", "FORWARD_TRANSITIVE": "-+-+", "FULL_TRANSITIVE": "----",
		} {
			r, _, _ := twoNodes()
			_ = r.SetConfig(t.Context(), schema.Global, schema.Config{Level: "NONE"})
			for i, history := range histories {
				subject, last := fmt.Sprint(i), len(history)-1
				for _, text := range history[:last] {
					mustRegister(t, r, requestFor(subject, typ, text))
				}
				_ = r.SetConfig(t.Context(), subject, schema.Config{Level: level})
				q, want := requestFor(subject, typ, history[last]), accepted[i] == '+'
				if reasons, err := r.Check(t.Context(), q, schema.AllVersions); err != nil || (len(reasons) == 0) != want {
					t.Errorf("check %s %q: %q, %v", level, history, reasons, err)
				}
				if got, err := r.Register(t.Context(), q); want && (err != nil || !got.Created) || !want && !hasCode(err, schema.Incompatible) {
					t.Errorf("register %s %q: %v", level, history, err)
				}
			}
		}
	}
}

func TestConcurrentRegistrationIsCheckedAgain(t *testing.T) {
	for other, want := range map[string]string{`"int"`: "{s 2 2 false}", `"long"`: "{s 1 1 false}", `"string"`: "incompatible"} {
		first, second, store := twoNodes()
		store.beforeCommit = func() { mustRegister(t, second, requestFor("s", schema.Avro, other)) }
		got, err := first.Register(t.Context(), requestFor("s", schema.Avro, `"long"`))
		if text := fmt.Sprint(got.Version, err); !strings.Contains(text, want) || (err != nil) != (want == "incompatible") {
			t.Errorf("after %s: %s", other, text)
		}
	}
}

func TestLoserOfAConflictRetriesWithoutARoundTrip(t *testing.T) {
	first, second, store := twoNodes()
	store.beforeCommit = func() {
		mustRegister(t, second, requestFor("b", schema.Avro, `"int"`))
		store.applied, store.syncs = len(*store.log), 0
		store.beforeCommit = func() {
			if store.syncs != 0 {
				t.Error("the node has synced, although it had the winner's change")
			}
		}
	}
	if id := mustRegister(t, first, requestFor("a", schema.Avro, `"long"`)).Schema.ID; id != 2 {
		t.Errorf("the id is %d", id)
	}
}

func TestNodesWaitForOneThatKeepsLosingConflicts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, store := twoNodes()
		var waits []time.Duration
		var compete func()
		compete = func() {
			start := time.Now()
			if len(waits) != 3 { // the claim gets through
				mustRegister(t, second, requestFor(fmt.Sprint(len(waits)), schema.Avro, `"int"`))
			}
			if waits = append(waits, time.Since(start)); len(waits) < 5 {
				store.beforeCommit = compete
			}
		}
		store.beforeCommit = compete
		if id := mustRegister(t, first, requestFor("a", schema.Avro, `"long"`)).Schema.ID; id != 2 || fmt.Sprint(waits) != "[0s 0s 0s 0s 1s]" {
			t.Errorf("the id is %d, and the other node waited %v", id, waits)
		}
	})
}

func TestLaggingNode(t *testing.T) {
	first, second, store := twoNodes()
	find := func(id int32) error {
		return first.Find(t.Context(), func(c *schema.Catalog) error { _, err := c.Schema(id); return err })
	}
	q := requestFor("a", schema.Avro, `"int"`)
	if err := find(mustRegister(t, second, q).Schema.ID); err != nil {
		t.Error(err)
	}
	mustRegister(t, second, requestFor("b", schema.JSON, `{}`))
	mustRegister(t, first, requestFor("c", schema.JSON, `{"$ref":"b"}`, schema.Reference{Name: "b", Subject: "b", Version: 1}))

	store.down = true
	if mustRegister(t, first, q).Created {
		t.Error("a repeated registration has created a version")
	}
	if err := find(9); !errors.Is(err, server.ErrUnavailable) {
		t.Errorf("an unknown id without a controller: %v", err)
	}
}

func TestNewVersionInheritsRules(t *testing.T) {
	r, _, _ := twoNodes()
	for _, step := range []struct{ text, rules, want string }{
		{`"int"`, `{"b": 1, "a": "<", "c": null}`, `1 {"a":"<","b":1}`},
		{`"int"`, `null`, `1 {"a":"<","b":1}`},
		{`"long"`, ``, `2 {"a":"<","b":1}`},
		{`"long"`, `{"a":2}`, `3 {"a":2}`},
		{`"long"`, `{}`, `4 `},
	} {
		q := requestFor("s", schema.Avro, step.text)
		q.RuleSet = []byte(step.rules)
		s := mustRegister(t, r, q).Schema
		if d, err := r.Definition(s); err != nil || fmt.Sprintf("%d %s", s.ID, []byte(d.RuleSet)) != step.want {
			t.Errorf("%+v: id %d, %s, %v", step, s.ID, d.RuleSet, err)
		}
	}
}

func TestRequestFindsTheVersionThatInheritedFromAnother(t *testing.T) {
	r, _, _ := twoNodes()
	requests := []schema.Request{
		requestFor("s", schema.Avro, `"int"`), requestFor("s", schema.Avro, `"long"`), requestFor("s", schema.Avro, `"double"`),
	}
	requests[0].RuleSet, requests[1].Metadata, requests[2].RuleSet = []byte(`{"a":1}`), []byte(`{"b":2}`), []byte(`{}`)
	for range 2 {
		for i, q := range requests {
			registered := mustRegister(t, r, q).Version
			if found, err := r.Lookup(t.Context(), q, false); err != nil || found.Version != registered || int(registered.Number) != i+1 {
				t.Errorf("%s: registered %v, found %v, %v", q.Text, registered, found.Version, err)
			}
		}
	}
}

func TestReferenceDepth(t *testing.T) {
	r, _, _ := twoNodes()
	q := requestFor("0", schema.JSON, `{}`)
	for i := range schema.MaxReferenceDepth + 1 {
		mustRegister(t, r, q)
		ref := schema.Reference{Name: q.Subject, Subject: q.Subject, Version: schema.Latest}
		q = requestFor(fmt.Sprint(i+1), schema.JSON, fmt.Sprintf(`{"$ref":%q}`, ref.Name), ref)
	}
	if _, err := r.Register(t.Context(), q); !hasCode(err, schema.TooLarge) {
		t.Error(err)
	}
}

var writeFixture = flag.Bool("write-fixture", false, "write testdata/entries.json; only while its format is unreleased")

// The stored hashes must still match, or serializers would register their schemas again after an upgrade.
func TestStoredRegistry(t *testing.T) {
	const file = "testdata/entries.json"
	requests := []schema.Request{
		requestFor("money", schema.Avro, `{"type":"fixed","name":"a.Money","size":8,"logicalType":"decimal","precision":9,"scale":2}`),
		requestFor("avro", schema.Avro, `{"type":"record","name":"a.Order","doc":"é","fields":[{"name":"total","type":["null","Money"]}]}`,
			schema.Reference{Name: "a.Money", Subject: "money", Version: 1}),
		requestFor("json", schema.JSON, `{"type":"object","properties":{"total":{"maximum":1.50}}}`),
		requestFor("proto", schema.Protobuf, `syntax = "proto3"; message Order { map<string, int64> totals = 1 [deprecated = true]; }`),
	}
	requests[0].Metadata = []byte(`{"properties":{"owner":"billing"}}`)
	r, _, store := twoNodes()
	if *writeFixture {
		for _, q := range requests {
			mustRegister(t, r, q)
		}
		_ = r.SetConfig(t.Context(), schema.Global, schema.Config{Level: "FULL"})
		_ = r.SetMode(t.Context(), "avro", "READONLY", false)
		text, _ := json.MarshalIndent(store.log, "", " ")
		if err := os.WriteFile(file, append(text, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err := errors.Join(err, json.Unmarshal(text, store.log)); err != nil {
		t.Fatal(err)
	}
	for i, q := range requests {
		got, err := r.Lookup(t.Context(), q, false)
		if err != nil || got.Schema.ID != int32(i+1) {
			t.Fatalf("%s: %+v, %v", q.Subject, got.Version, err)
		}
		q.Definition, _ = r.Definition(got.Schema)
		if q.Normalize = true; mustRegister(t, r, q).Created {
			t.Errorf("%s: the stored text is a new version", q.Subject)
		}
	}
	_ = r.View(func(c *schema.Catalog) error {
		if s := c.Settings("avro"); s.Config.Level != "FULL" || s.Mode != "READONLY" || c.MaxID() != 4 {
			t.Errorf("settings %+v, last id %d", s, c.MaxID())
		}
		return nil
	})
	entries, _ := (&laggingStore{log: store.log, applied: len(*store.log)}).Changes()
	if whole, partial := schema.CheckBackup(entries), schema.CheckBackup(entries[3:]); whole != nil || partial == nil {
		t.Errorf("as a backup: %v; without a referenced schema: %v", whole, partial)
	}
}
