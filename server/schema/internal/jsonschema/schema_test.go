package jsonschema

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const (
	draft4    = `"$schema":"http://json-schema.org/draft-04/schema#",`
	draft2019 = `"$schema":"https://json-schema.org/draft/2019-09/schema",`
	draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
)

// mustParse takes imports as pairs of name and text.
func mustParse(t interface{ Fatalf(string, ...any) }, text string, imports ...string) codec.Schema {
	source := codec.Source{Text: text}
	for i := 0; i < len(imports); i += 2 {
		source.Imports = append(source.Imports, codec.Import{Name: imports[i], Text: imports[i+1]})
	}
	s, err := Parse(source)
	if err != nil {
		t.Fatalf("Parse(%.500s): %v", text, err)
	}
	return s
}

func message(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Hashes of identities are stored, so these values must never change.
func TestTextAndIdentity(t *testing.T) {
	s := mustParse(t, "{\r\n\t"+`"title": "\u00e9\/<\u000A", "enum": [1.0, -0, 1E2, -0.50, 9007199254740993, "1.0"] }`+"\n")
	for _, c := range [][2]string{
		{s.Text(false), `{"title":"é/<\n","enum":[1.0,-0,1E2,-0.50,9007199254740993,"1.0"]}`},
		{s.Text(true), `{"enum":[1.0,-0,1E2,-0.50,9007199254740993,"1.0"],"title":"é/<\n"}`},
		{string(s.Identity(false)), `{"title":"é/<\n","enum":[1,0,1e2,-5e-1,9007199254740993,"1.0"]}`},
		{string(s.Identity(true)), `{"enum":[1,0,1e2,-5e-1,9007199254740993,"1.0"],"title":"é/<\n"}`},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestRecordName(t *testing.T) {
	if name, err := mustParse(t, `{"title":"Order","$ref":"a"}`, "a", `{"title":"A"}`).RecordName(nil); name != "Order" || err != nil {
		t.Errorf("got %q, %v", name, err)
	}
	if _, err := mustParse(t, `true`).RecordName(nil); err == nil {
		t.Error("a schema without a title has a record name")
	}
}

func TestInvalidSchemas(t *testing.T) {
	for text, want := range map[string]string{
		`[]`:                              `#: expected boolean or object, got array`,
		`{"type":"null","type":"null"}`:   `field type: duplicate key: an object can have each key only once`,
		`{"minLength":-1,"maxLength":-1}`: `#/maxLength: -1 is less than the minimum 0`,
		`{"type":"int"}`: `#/type: expected one of ["array", "boolean", "integer", "null", ` +
			`"number", "object", "string"], got "int"`,
		`{"required":true}`:          `#/required: expected array, got boolean; list the property's name in "required" of its object`,
		`{"$ref":"#/definitions/a"}`: `the target of $ref "#/definitions/a" does not exist`,
		`{"anyOf":[{"$ref":"#"}]}`:   `#: $ref cycle: a schema can refer to itself only for a property or item`,
		`{"x":[{}],"$ref":"#/x/00"}`: `$ref "#/x/00": write the array index as 0`,

		`{` + draft2020 + `"$dynamicAnchor":"a","$dynamicRef":"b#a","$defs":{"b":{"$id":"b","$dynamicAnchor":"a"}}}`: `#: possible cycle: ` +
			`use $dynamicRef or $recursiveRef here only for a property or item`,
		`{"pattern":"(a"}`: `cannot compile the pattern "(a": missing closing ) "(a"; ` +
			`patterns use RE2, which has no lookahead (except after a leading ^), lookbehind, backreferences or repeat counts over 1000`,
		`{` + draft2020 + `"additionalItems":{"multipleOf":0},"$ref":"#/additionalItems"}`: `#/additionalItems: ` +
			`multipleOf must be greater than 0`,
	} {
		if _, err := Parse(codec.Source{Text: text}); message(err) != want {
			t.Errorf("%s:\n got %v\nwant %s", text, err, want)
		}
	}
}

func TestReferences(t *testing.T) {
	const integer = `{"type":"integer"}`
	for _, id := range []string{"", "order.json", "https://example.com/schemas/order.json", "urn:example:order"} {
		for ref, imports := range map[string][]string{
			"a.json":                 {"a.json", integer},
			"my größe.json":          {"my größe.json", integer},
			"../a.json":              {"a.json", `false`, "../a.json", integer},
			"a.json#/$defs/n":        {"a.json", `{"$id":"urn:a","$defs":{"n":` + integer + `}}`},
			"b.json#/$defs/n":        {"b.json#/$defs/n", `{"$defs":{"n":` + integer + `}}`},
			"a.json#n":               {"a.json", `{"definitions":{"n":{"$id":"#n","type":"integer"}}}`},
			"dir/a.json":             {"dir/b.json", integer, "dir/a.json", `{"$ref":"dir/b.json"}`},
			"https://example.com/a":  {"https://example.com/a", integer},
			"https://example.com/id": {"a.json", `{"$id":"https://example.com/id","type":"integer"}`},

			"http://json-schema.org/draft-07/schema#/definitions/nonNegativeInteger": nil,
		} {
			s := mustParse(t, fmt.Sprintf(`{"$id":%q,"properties":{"enum":{"$ref":%q}}}`, id, ref), imports...)
			if got := message(s.Validate([]byte(`{"enum":true}`))); got != "field enum: expected integer, got true" {
				t.Errorf("$id %q, $ref %q: %s", id, ref, got)
			}
		}
	}
	mustParse(t, `{"$id":"https://example.com/s/order","items":{"$ref":"./a.json"}}`, "a.json", integer)
	mustParse(t, `{"$schema":"https://example.com/meta"}`, "https://example.com/meta", `{`+draft2020+`"title":"meta"}`)
}

func TestNoFileOrURLIsRead(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the URL was requested") }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "a.json")
	if err := os.WriteFile(file, []byte(`{}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Dir(file))
	for _, target := range []string{"a.json", file, "file://" + file, server.URL + "/a.json"} {
		for _, format := range []string{
			`{"$ref":%q}`, `{"$schema":%q}`, `{` + draft2020 + `"$dynamicRef":%q}`, `{"$id":"%s.base","items":{"$ref":"a.json"}}`,
		} {
			text := fmt.Sprintf(format, target)
			if _, err := Parse(codec.Source{Text: text}); !strings.Contains(message(err), "never read a file or URL") {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
}

func FuzzSchemaAndDocument(f *testing.F) {
	f.Add(`{"properties":{"a":{"$ref":"#"}},"pattern":"\\u0041","maximum":1.50}`, []byte(` {"a": {"a": 1e0}} `))
	f.Add(`{`+draft2020+`"$dynamicAnchor":"a","contains":{"$dynamicRef":"#a"},"unevaluatedItems":false}`, []byte(`[[1]]`))
	f.Fuzz(func(t *testing.T, text string, document []byte) {
		s, err := Parse(codec.Source{Text: text})
		if err != nil {
			return
		}
		again := mustParse(t, s.Text(true))
		if string(again.Identity(true)) != string(s.Identity(true)) || again.Incompatibilities(s, "new", "old") != nil {
			t.Errorf("the schema differs from its text %s", s.Text(true))
		}
		decoded, _ := s.Decode(nil, document)
		if encoded, err := s.Encode(nil, document, ""); err == nil && string(encoded) != string(decoded) {
			t.Errorf("encoded %s, decoded %s", encoded, decoded)
		}
	})
}
