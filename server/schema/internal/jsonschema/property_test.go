package jsonschema

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"
)

const sampleDocuments = `null true 0 1 1.5 2 3 "" "a" "ab" [] [1] ["a"] [1,1.0] [1,"a"] [[1],2,null] [{"a":1}] {} {"a":1} {"a":"a"} {"b":2}
	{"ab":null} {"a":1,"b":"ab"} {"a":{"a":1.5}} {"a":[],"c":3}`

// In these keywords, @ is a subschema.
const sampleKeywords = `type="integer" type=["number","string"] type="object" type="array" enum=[1,"a",[1]] const=1 minimum=1 minimum=2
	exclusiveMaximum=2 multipleOf=2 maxLength=1 pattern="b" minItems=1 maxItems=1 uniqueItems=true items=@ items={"$ref":"#"} prefixItems=[@]
	contains=@ minContains=0 maxContains=1 unevaluatedItems=@ required=["a"] maxProperties=1 properties={"a":@} properties={"a":@,"b":@}
	patternProperties={"^a":@} patternProperties={"b":@} additionalProperties=@ unevaluatedProperties=@ propertyNames=@
	not=@ if=@ then=@ else=@
	dependentRequired={"a":["b"]} dependentSchemas={"a":@} allOf=[@] allOf=[@,@] anyOf=[@,@] oneOf=[@,@]`

func drawKeywords(t *rapid.T, depth int) map[string]json.RawMessage {
	keywords := map[string]json.RawMessage{}
	for _, sample := range rapid.Permutation(strings.Fields(sampleKeywords)).Draw(t, "keywords")[:rapid.IntRange(1, 2+2*depth).Draw(t, "n")] {
		name, value, _ := strings.Cut(sample, "=")
		for strings.Contains(value, "@") {
			var sub any = rapid.Bool().Draw(t, "boolean")
			if depth > 0 && rapid.IntRange(0, 3).Draw(t, "kind") < 3 {
				sub = drawKeywords(t, depth-1)
			}
			text, _ := json.Marshal(sub)
			value = strings.Replace(value, "@", string(text), 1)
		}
		keywords[name] = json.RawMessage(value)
	}
	return keywords
}

func schemaText(keywords map[string]json.RawMessage) string {
	text, _ := json.Marshal(keywords)
	return "{" + draft2020 + string(text[1:])
}

func TestGuardsKeepTheLibrarysVerdict(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := schemaText(drawKeywords(t, 2))
		parsed, _ := lib.UnmarshalJSON(strings.NewReader(text))
		compiler := lib.NewCompiler()
		if err := compiler.AddResource(rootURL, parsed); err != nil {
			t.Fatal(err)
		}
		ours, theirs := mustParse(t, text), compiler.MustCompile(rootURL)
		for document := range strings.FieldsSeq(sampleDocuments) {
			value, _ := lib.UnmarshalJSON(strings.NewReader(document))
			if got, want := ours.Validate([]byte(document)), theirs.Validate(value); (got == nil) != (want == nil) {
				t.Fatalf("%s with %s: got %v, want %v", text, document, got, want)
			}
		}
	})
}

func TestCompatibleReaderAcceptsWritersData(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keywords := drawKeywords(t, 2)
		before := schemaText(keywords)
		maps.Copy(keywords, drawKeywords(t, 1))
		for _, texts := range [][2]string{{before, schemaText(keywords)}, {schemaText(keywords), before}} {
			reader, writer := mustParse(t, texts[0]), mustParse(t, texts[1])
			if strings.Contains(texts[0], "oneOf") || reasons(reader, writer) != "" { // alternatives of oneOf are trusted not to overlap
				continue
			}
			for document := range strings.FieldsSeq(sampleDocuments) {
				if err := reader.Validate([]byte(document)); err != nil && writer.Validate([]byte(document)) == nil {
					t.Fatalf("%s is compatible with %s, but rejects %s: %v", texts[0], texts[1], document, err)
				}
			}
		}
	})
}
