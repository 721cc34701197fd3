package jsonschema

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

func reasons(reader, writer codec.Schema) string {
	return strings.Join(reader.Incompatibilities(writer, "R", "W"), "\n")
}

// The wide schema reads data of the narrow one. The reverse fails for the given reason, or is compatible too.
func TestCompatibility(t *testing.T) {
	const closed = `"additionalProperties":false`
	const composed = draft2020 + `"unevaluatedProperties":false,"allOf":[{"properties":{"a":{}}}]`
	const unverified = ` in R accepts all data of W; leave this subschema unchanged, or use the compatibility level NONE`
	for _, c := range []struct{ narrow, wide, want string }{
		{`{"title":"a","properties":{"a":{"description":"b"}}}`, `true`, ``},
		{`{"type":["null","string"]}`, `{"oneOf":[{"type":"string"},{"type":"null"}]}`, ``},
		{`{"enum":[1,2]}`, `{"oneOf":[{"const":2.0},{"const":1}]}`, ``},
		{`{"items":[{"type":"null"}],"additionalItems":false}`, `{` + draft2020 + `"prefixItems":[{"type":"null"}],"items":false}`, ``},
		{`{"properties":{"a":{"default":1}},"required":["a"]}`, `{}`, ``},
		{`{"type":"integer"}`, `{"type":"number"}`, `#: type mismatch: W allows number, but R accepts integer`},
		{`{"exclusiveMinimum":1}`, `{"minimum":1}`, `#: R has exclusiveMinimum 1, but W has minimum 1`},
		{`{"multipleOf":0.3}`, `{"multipleOf":0.1}`, `#: R has multipleOf 0.3, but W has 0.1`},
		{`{"pattern":"a","format":"date"}`, `{}`, "#: R has pattern \"a\", but W has none\n#: R has format \"date\", but W has none"},
		{`{"const":1}`, `{"enum":[1,2]}`, `#: W allows 2 in enum or const, but R rejects it: expected 1, got 2`},
		{`{"required":["a"]}`, `{}`, `#/required: R requires the property "a", which data of W may lack; make it optional or give it a default`},
		{`{"properties":{"a":{"type":"null"}}}`, `{}`, `#/properties/a: R declares this property and W does not, but W has an open ` +
			`content model (no "additionalProperties": false), so its data may contain "a" with any value. Keep the same properties, or close ` +
			`the model: register a version with "additionalProperties": false under the compatibility level NONE, after which BACKWARD allows ` +
			`new optional properties. With an open model, FORWARD allows adding properties and BACKWARD allows removing them`},
		{`{` + closed + `}`, `{"properties":{"a":{"type":"null"}},` + closed + `}`, `#/properties/a: W declares this property, ` +
			`but R does not and has a closed content model ("additionalProperties": false); declare it in both`},
		{`{"additionalProperties":{"maximum":1}}`, `{"properties":{"a":{"maximum":2}},"additionalProperties":{"maximum":1}}`,
			`#/properties/a: W allows values for this property that R rejects at #/additionalProperties`},
		{`{"patternProperties":{"^a":{}},` + closed + `}`, `{"patternProperties":{"^a":{},"^b":{"type":"null"}},` + closed + `}`,
			`#/additionalProperties: R rejects properties that patternProperties "^b" in W allows`},
		{`{"dependencies":{"a":["b"]}}`, `{}`, `#: R requires the property "b" when "a" is present, but W does not`},
		{`{"items":[{}],"additionalItems":false}`, `{}`, `#/additionalItems: W allows an item at index 1, but R does not`},
		{`{"not":{"type":"number"}}`, `{"not":{"type":"integer"}}`, `#/not: "not" in R excludes values that W may allow`},
		{`{"oneOf":[{"minimum":1},{"maximum":2}]}`, `{"anyOf":[{"minimum":1},{"maximum":2}]}`,
			`#: oneOf in R rejects a value that matches several alternatives, which W allows`},
		{`{"oneOf":[{"properties":{"k":{"const":1}}}]}`, `{"oneOf":[{"properties":{"k":{"const":2}}},{"properties":{"k":{"const":1}}}]}`,
			`#: no alternative of anyOf or oneOf in R accepts every object that W allows at #/oneOf/0`},
		{`{"items":{"$ref":"#"},"maxItems":1}`, `{"items":{"$ref":"#"},"maxItems":2}`, `#: R has maxItems 1, but W has 2`},
		{`{"if":{"minimum":1},"then":{"maximum":2}}`, `{"if":{"minimum":1}}`, `#/then: R has maximum 2, but W has none`},
		{`{"if":{"minimum":1},"then":{"maximum":2}}`, `{}`, `#/if: cannot verify that "if"` + unverified},
		{`{` + composed + `}`, `{` + composed + `,"properties":{"b":{"type":"null"}}}`,
			`#/unevaluatedProperties: cannot verify that "unevaluatedProperties"` + unverified},
	} {
		narrow, wide := mustParse(t, c.narrow), mustParse(t, c.wide)
		if got := reasons(wide, narrow); got != "" {
			t.Errorf("%s cannot read %s: %s", c.wide, c.narrow, got)
		}
		if got := reasons(narrow, wide); got != c.want {
			t.Errorf("%s reading %s:\n got %s\nwant %s", c.narrow, c.wide, got, c.want)
		}
	}
}

func TestCompatibilityFollowsReferences(t *testing.T) {
	const text = `{"items":{"$ref":"a.json"}}`
	got := reasons(mustParse(t, text, "a.json", `{"maxLength":1}`), mustParse(t, text, "a.json", `{"maxLength":2}`))
	if want := `a.json#: R has maxLength 1, but W has 2`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The first alternative of a fails only after y was compared on the assumption that x is compatible.
func TestWrongAssumptionIsForgotten(t *testing.T) {
	const text = `{"properties":{"a":{"anyOf":[{"$ref":"#/x"},true]},"b":{"$ref":"#/y"}},
		"x":{"items":{"$ref":"#/y"},"maxItems":1},"y":{"items":{"$ref":"#/x"}}}`
	got := reasons(mustParse(t, text), mustParse(t, strings.Replace(text, "1", "2", 1)))
	if want := `#/x: R has maxItems 1, but W has 2`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
