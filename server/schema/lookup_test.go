package schema_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/schema"
)

const (
	nestedMessages = `message A { string a = 1; } message B { string b = 1; } }`
	shortMap       = `syntax = "proto3"; message Outer { map<string, string> m = 1; ` + nestedMessages
	spelledMap     = `syntax = "proto3"; message Outer { repeated .Outer.MEntry m = 1; ` +
		`message MEntry { option map_entry = true; string key = 1; string value = 2; } ` + nestedMessages
	// legacyGUID is what 0.3.0 assigns to both.
	legacyGUID = "eb423f3e-697b-d54c-2a48-1291a57cb513"
)

var writeNumbered = flag.Bool("write-numbered", false, "write testdata/numbered.json; only while its format is unreleased")

// mixedStore belongs to a cluster that has a node of 0.3.0 until upgraded is set.
type mixedStore struct {
	laggingStore
	upgraded bool
}

func (s *mixedStore) Upgraded() bool { return s.upgraded }

func mixedCluster() (*schema.Registry, *mixedStore) {
	store := &mixedStore{laggingStore: laggingStore{log: new([][]meta.EntryChange)}}
	return schema.New(store), store
}

func protoRequest(subject, text string, normalize bool) schema.Request {
	q := requestFor(subject, schema.Protobuf, text)
	q.Normalize = normalize
	return q
}

func descriptorOf(t *testing.T, text string) string {
	t.Helper()
	r, _, _ := twoNodes()
	d, err := r.Serialized(mustRegister(t, r, protoRequest("s", text, false)).Schema)
	if err != nil {
		t.Fatal(err)
	}
	return d.Text
}

// indexOfB returns the index with which the node writes Outer.B for a version.
func indexOfB(t *testing.T, r *schema.Registry, v schema.Version) int {
	t.Helper()
	encoder, err := r.NewFinder(t.Context()).Encoder(v.Subject, v.Number, "Outer.B")
	if err != nil {
		t.Fatal(err)
	}
	value, err := encoder.Encode([]byte("{}"))
	if err != nil {
		t.Fatal(err)
	}
	return int(value[len(value)-1] / 2)
}

// lookupID returns 0 if the subject lacks the schema.
func lookupID(t *testing.T, r *schema.Registry, q schema.Request) int32 {
	t.Helper()
	found, err := r.Lookup(t.Context(), q, false)
	if err != nil && !hasCode(err, schema.SchemaNotFound) {
		t.Fatal(err)
	}
	return found.Version.ID
}

func TestProtobufIDKeepsTheProducersIndexes(t *testing.T) {
	descriptor := descriptorOf(t, shortMap)
	producers := []struct {
		q     schema.Request
		index int
	}{
		{protoRequest("s", shortMap, false), 1}, {protoRequest("s", shortMap, true), 1},
		{protoRequest("s", spelledMap, false), 2}, {protoRequest("s", spelledMap, true), 1},
		{protoRequest("s", descriptor, false), 2}, {protoRequest("s", descriptor, true), 2},
	}
	for i, first := range producers {
		for j, second := range producers {
			r, _, _ := twoNodes()
			_ = r.SetConfig(t.Context(), "s", schema.Config{Normalize: new(j == 2 && i%2 == 0)}) // producers do not know it
			earlier, same := mustRegister(t, r, first.q), first.index == second.index
			if found := lookupID(t, r, second.q) != 0; found != (same || second.q.Normalize && second.q.Text == descriptor) {
				t.Errorf("%d after %d: found = %t", j, i, found)
			}
			got := mustRegister(t, r, second.q)
			d, _ := r.Definition(got.Schema)
			if got.Created == same || (got.Schema.GUID == earlier.Schema.GUID) != same || lookupID(t, r, second.q) != got.Schema.ID {
				t.Errorf("%d after %d: %+v", j, i, got.Version)
			}
			if index := indexOfB(t, r, got.Version); index != second.index || strings.Count(d.Text, "message ") != index+2 {
				t.Errorf("%d after %d: B has the index %d in %s", j, i, index, d.Text)
			}
		}
	}
}

func TestLookupOfAnotherSpelling(t *testing.T) {
	r, _, _ := twoNodes()
	mustRegister(t, r, protoRequest("s", shortMap, false))
	if _, err := r.Lookup(t.Context(), protoRequest("s", spelledMap, false), false); !strings.Contains(fmt.Sprint(err), "Version 1 differs only") {
		t.Error(err)
	}
	mustRegister(t, r, protoRequest("a/b.proto", shortMap, false))
	if id := lookupID(t, r, protoRequest("a/b.proto", spelledMap, false)); id != 1 {
		t.Errorf("an imported file has the id %d", id)
	}
	flat := func(text string) schema.Request {
		return protoRequest("flat", strings.Replace(text, nestedMessages, "}", 1), false)
	}
	if mustRegister(t, r, flat(shortMap)); mustRegister(t, r, flat(spelledMap)).Created {
		t.Error("spellings with equal indexes have two ids")
	}
}

func TestAnotherSpellingOfAnEarlierVersionKeepsTheLatest(t *testing.T) {
	descriptor := descriptorOf(t, shortMap)
	for name, c := range map[string]struct {
		file  string
		q     schema.Request
		index int
	}{
		"Java":            {shortMap, protoRequest("s", spelledMap, false), 2},
		"normalized Java": {spelledMap, protoRequest("s", spelledMap, true), 1},
		"Python":          {shortMap, protoRequest("s", descriptor, false), 2},
		"Go":              {shortMap, requestFrom(schema.GoClient, goText), 2},
		"JavaScript":      {spelledMap, requestFrom(schema.JavaScriptClient, descriptor), 1},
	} {
		// Going back from an added message would be incompatible.
		for _, added := range []string{"bool added = 9;", "message Added {}"} {
			for _, numbered := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/numbered=%t", name, added, numbered), func(t *testing.T) {
					r, store := mixedCluster()
					store.upgraded = numbered
					first := protoRequest("s", c.file, false)
					first.Metadata = []byte(`{"major":1}`)
					mustRegister(t, r, first)
					second := protoRequest("s", strings.TrimSuffix(c.file, "}")+added+"}", false)
					second.Metadata, second.RuleSet = []byte(`{"major":2}`), []byte(`{"r":2}`)
					want := mustRegister(t, r, second).Version

					store.upgraded = true
					got := mustRegister(t, r, c.q)
					d, _ := r.Definition(got.Schema)
					if index := indexOfB(t, r, got.Version); index != c.index || string(d.Metadata) != `{"major":1}` || d.RuleSet != nil {
						t.Errorf("the producer got %+v with the index %d, metadata %s and rules %s", got.Version, index, d.Metadata, d.RuleSet)
					}
					if mustRegister(t, r, c.q).Version != got.Version || mustRegister(t, r, second).Version != want {
						t.Error("a repeated registration has returned another version")
					}
					var latest schema.Version
					err := r.View(func(c *schema.Catalog) (err error) { latest, _, err = c.Version("s", schema.Latest, false); return err })
					if err != nil || latest.ID != want.ID {
						t.Errorf("the latest version is %+v, want the id %d: %v", latest, want.ID, err)
					}
				})
			}
		}
	}
}

// Serializers refer to the version that they get for an import, so another one would change the importing schemas.
func TestImportedFileHasOneVersionForAllSpellings(t *testing.T) {
	for _, numbered := range []bool{false, true} {
		r, store := mixedCluster()
		store.upgraded = numbered
		want := mustRegister(t, r, protoRequest("a/b.proto", shortMap, false)).Version
		store.upgraded = true
		for _, text := range []string{spelledMap, descriptorOf(t, shortMap)} {
			if got := mustRegister(t, r, protoRequest("a/b.proto", text, false)).Version; got != want {
				t.Errorf("numbered=%t: got %+v for %s, want %+v", numbered, got, text, want)
			}
		}
	}
}

func TestLegacyProtobufIDKeepsItsMeaning(t *testing.T) {
	r, store := mixedCluster()
	short, spelled := protoRequest("s", shortMap, false), protoRequest("s", spelledMap, false)
	legacy := mustRegister(t, r, short)
	if guid := schema.FormatGUID(legacy.Schema.GUID); guid != legacyGUID || mustRegister(t, r, spelled).Created {
		t.Fatalf("a mixed cluster does not register as 4fbd93f2 does; the GUID is %s", guid)
	}
	mustRegister(t, r, protoRequest("evolved", shortMap, false))
	mustRegister(t, r, protoRequest("evolved", shortMap+"message New {}", false))

	store.upgraded = true
	r = schema.New(&mixedStore{laggingStore{log: store.log, applied: len(*store.log)}, true})
	if mustRegister(t, r, short).Created || lookupID(t, r, spelled) != 1 || indexOfB(t, r, legacy.Version) != 2 {
		t.Error("the upgrade has changed the id or its indexes")
	}
	if id := lookupID(t, r, protoRequest("evolved", spelledMap, false)); id != 1 {
		t.Errorf("a producer of an earlier version found the id %d", id)
	}
	if got := mustRegister(t, r, spelled); !got.Created || lookupID(t, r, spelled) != got.Schema.ID || lookupID(t, r, short) != 1 {
		t.Errorf("the other spelling is %+v", got.Version)
	}
	if got := mustRegister(t, r, protoRequest("new", shortMap, false)); got.Schema.ID == 1 || indexOfB(t, r, got.Version) != 1 {
		t.Errorf("a new subject got %+v", got.Version)
	}
	extras := schema.Request{Subject: "evolved", Definition: schema.Definition{Metadata: []byte(`{"a":1}`)}}
	if got := mustRegister(t, r, extras); !got.Created || indexOfB(t, r, got.Version) != 2 {
		t.Errorf("new metadata has changed the indexes of %+v", got.Version)
	}
}

func TestStoredNumberedSchemas(t *testing.T) {
	const file = "testdata/numbered.json"
	requests := []schema.Request{protoRequest("s", shortMap, false), protoRequest("s", spelledMap, false)}
	written, _, ofWritten := twoNodes()
	for _, q := range requests {
		mustRegister(t, written, q)
	}
	if text, _ := json.Marshal(ofWritten.log); *writeNumbered {
		if err := os.WriteFile(file, append(text, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	r, _, store := twoNodes()
	text, err := os.ReadFile(file)
	if err := errors.Join(err, json.Unmarshal(text, store.log)); err != nil {
		t.Fatal(err)
	}
	for i, q := range requests {
		if got := mustRegister(t, r, q); got.Created || got.Schema.ID != int32(i+1) || indexOfB(t, r, got.Version) != i+1 {
			t.Errorf("%s: %+v", q.Text, got.Version)
		}
	}
	for _, change := range slices.Concat(*ofWritten.log...) {
		if strings.HasPrefix(change.Key, "id/") && change.Value[0] != 2 {
			t.Errorf("4fbd93f2 would restore %s", change.Key)
		}
	}
}

func TestImportKeepsProtobufIndexes(t *testing.T) {
	r, store := mixedCluster()
	_ = r.SetMode(t.Context(), schema.Global, schema.Import, false)
	guid, _ := schema.ParseGUID(legacyGUID)
	for _, c := range []struct {
		upgraded bool
		id       int32
		guid     [16]byte
		index    int
	}{
		{false, 1, [16]byte{1}, 2}, {true, 1, [16]byte{1}, 2}, // repeated after the upgrade
		{true, 2, guid, 2}, {true, 2, guid, 2}, // from 0.3.0
		{true, 3, [16]byte{3}, 1}, {true, 3, [16]byte{3}, 1}, // from Confluent
	} {
		q := protoRequest("s", shortMap, false)
		store.upgraded, q.ID, q.Version, q.GUID = c.upgraded, c.id, c.id, c.guid
		if index := indexOfB(t, r, mustRegister(t, r, q).Version); index != c.index {
			t.Errorf("%+v: B has the index %d", c, index)
		}
	}
}

func TestInlinedAvroSchemaMatchesTheVersionWithReferences(t *testing.T) {
	record := func(name, typ string) string {
		return fmt.Sprintf(`{"type":"record","name":%q,"namespace":"t","fields":[{"name":"f","type":%s}]}`, name, typ)
	}
	ref := func(name string) schema.Reference {
		return schema.Reference{Name: "t." + name, Subject: name, Version: 1}
	}
	address := record("Address", `"string"`)
	order := record("Order", address)
	r, _, _ := twoNodes()
	mustRegister(t, r, requestFor("Address", schema.Avro, address))
	mustRegister(t, r, requestFor("Order", schema.Avro, record("Order", `"t.Address"`), ref("Address")))
	mustRegister(t, r, requestFor("Root", schema.Avro, record("Root", `"t.Order"`), ref("Order")))
	mustRegister(t, r, requestFor("Order", schema.Avro, record("Order", `["null","t.Address"]`), ref("Address")))
	for _, c := range []struct {
		q  schema.Request
		id int32
	}{
		{requestFor("Order", schema.Avro, order), 2},
		{requestFor("Order", schema.Avro, order, ref("Address")), 2},
		{requestFor("Root", schema.Avro, record("Root", order)), 3},
		{requestFor("Root", schema.Avro, record("Root", order), ref("Order")), 3},
		{requestFor("Root", schema.Avro, record("Root", order), ref("Address")), 0},
		{requestFor("Order", schema.Avro, record("Order", record("Address", `"bytes"`))), 0},
	} {
		if id := lookupID(t, r, c.q); id != c.id || id != 0 && mustRegister(t, r, c.q).Schema.ID != id {
			t.Errorf("%+v: found the id %d", c, id)
		}
	}
}

func TestRegistrationWithoutASchemaReusesTheLatest(t *testing.T) {
	r, other, _ := twoNodes()
	extras := func(subject, metadata, rules string) schema.Request {
		return schema.Request{Subject: subject, Definition: schema.Definition{Metadata: []byte(metadata), RuleSet: []byte(rules)}}
	}
	mustRegister(t, r, requestFor("b", schema.JSON, `{}`))
	mustRegister(t, r, requestFor("s", schema.JSON, `{}`))
	mustRegister(t, other, requestFor("s", schema.JSON, `{"$ref":"b"}`, schema.Reference{Name: "b", Subject: "b", Version: 1})) // r lags
	for _, step := range [][3]string{
		{`{}`, ``, `2  `}, {`{"a":1}`, ``, `3 {"a":1} `}, {`{"a": 1}`, ``, `3 {"a":1} `}, {``, `{"r":1}`, `4 {"a":1} {"r":1}`},
	} {
		got := mustRegister(t, r, extras("s", step[0], step[1]))
		d, _ := r.Definition(got.Schema)
		if fmt.Sprintf("%d %s %s", got.Version.Number, []byte(d.Metadata), []byte(d.RuleSet)) != step[2] ||
			d.Type != schema.JSON || d.Text != `{"$ref":"b"}` || len(d.References) != 1 {
			t.Errorf("%q: version %d is %+v", step, got.Version.Number, d)
		}
	}
	imported := extras("s", `{"a":2}`, ``)
	imported.ID = 9
	for _, q := range []schema.Request{extras("s", ``, `null`), extras("unknown", `{"a":1}`, ``), imported} {
		if _, err := r.Register(t.Context(), q); !hasCode(err, schema.InvalidSchema) {
			t.Errorf("%+v: %v", q, err)
		}
	}
	_ = r.SetMode(t.Context(), "s", "READONLY", false)
	if _, err := r.Register(t.Context(), extras("s", `{"a":2}`, ``)); !hasCode(err, schema.NotPermitted) {
		t.Errorf("in a read-only subject: %v", err)
	}
}
