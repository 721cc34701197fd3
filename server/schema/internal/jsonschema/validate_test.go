package jsonschema

import (
	"strings"
	"sync"
	"testing"
)

func TestValidate(t *testing.T) {
	const shapes = `{"oneOf":[{"type":"null"},{"type":"object","properties":{"kind":{"const":"circle"}},"required":["radius"]},
		{"type":"object","properties":{"kind":{"const":"square"}},"required":["side"]}]}`
	for _, c := range []struct{ schema, document, want string }{
		{`{}`, " \r\n{}\t\n", ``},
		{`{}`, " ", `invalid JSON: the document is empty`},
		{`{}`, "\uFEFF{}", `invalid JSON: it starts with a byte order mark (BOM); use UTF-8 without one`},
		{`{}`, "{} {}", `invalid JSON at byte 3: trailing data after the document`},
		{`{}`, "[\"\xff\"]", `field [0]: invalid JSON at byte 2: invalid UTF-8`},
		{`{}`, `{"a":[1`, `field a[1]: invalid JSON: the document ends unexpectedly`},
		{`{}`, `{"a":{"b":1,"\u0062":2}}`, `field a.b: duplicate key: an object can have each key only once`},
		{`{"properties":{"a":{"items":{"required":["b"]}}}}`, `{"a":[{"b":1},{}]}`, `field a[1].b: the required property is missing`},
		{`{"additionalProperties":false}`, `{"z":1,"a.b":1}`,
			`field ["a.b"]: the property is not in the schema, which allows no additional properties`},
		{`{"dependencies":{"a":["b"]}}`, `{"a":1}`, `field b: the property is required when "a" is present`},
		{`{"propertyNames":{"maxLength":1}}`, `{"ab":1}`, `field ab: the name does not match propertyNames`},
		{`{"maximum":9007199254740992}`, `9007199254740993`, `9007199254740993 is greater than the maximum 9007199254740992`},
		{`{"multipleOf":0.01}`, `19.99`, ``},
		{`{"type":"integer"}`, `1.50e1`, ``},
		{`{` + draft4 + `"minimum":1,"exclusiveMinimum":true}`, `1`, `1 must be greater than 1`},
		{`{"uniqueItems":true}`, `[{"a":1,"b":2},1,{"b":2.0,"a":1}]`, `field [2]: the item equals item 0, and items must be unique`},
		{`{"format":"date"}`, `"today"`, `"today" does not have the format date`},
		{`{` + draft2020 + `"format":"date"}`, `"today"`, ``},
		{`{"pattern":"^[\\u00e0-\\u00ff]\\ud83d\\ude00\\u{41}\\\\u0041\\s[\\s-x][^]$"}`, `"é😀A\\u0041\u00a0-\n"`, ``},
		{`{"type":"null"}`, `"` + strings.Repeat("€", 99) + `"`, `expected null, got "€€€€€€€€€€...€€€€€€€€€€"`},
		{shapes, `1`, `expected object or null, got 1`},
		{shapes, `{"kind":"square"}`, `field side: the required property is missing`},
		{shapes, `{"kind":"line"}`, `field kind: expected one of ["circle", "square"], got "line"`},
		{shapes, `{"side":1,"radius":1}`, `the value matches alternatives 1 and 2 of oneOf, and must match only one`},
		{`{` + draft2020 + `"$dynamicAnchor":"n","type":"array","$ref":"list",
			"$defs":{"a b":{"$id":"list","$dynamicAnchor":"n","items":{"$dynamicRef":"#n"}}}}`, `[[1]]`, `field [0][0]: expected array, got 1`},
		{`{` + draft2019 + `"$recursiveAnchor":true,"type":"array","$ref":"list",
			"$defs":{"a":{"$id":"list","$recursiveAnchor":true,"items":{"$recursiveRef":"#"}}}}`, `[[1]]`, `field [0][0]: expected array, got 1`},
	} {
		if got := message(mustParse(t, c.schema).Validate([]byte(c.document))); got != c.want {
			t.Errorf("%s with %s:\n got %s\nwant %s", c.schema, c.document, got, c.want)
		}
	}
}

func TestConcurrentCallsGiveTheSameError(t *testing.T) {
	s := mustParse(t, `{"additionalProperties":{"items":{"enum":[1,2]}}}`)
	document := []byte(`{` + list(50, `"@":[1,3,4]`) + `}`)
	var group sync.WaitGroup
	for range 100 {
		group.Go(func() {
			if got := message(s.Validate(document)); got != "field 0[1]: expected one of [1, 2], got 3" {
				t.Error(got)
			}
		})
	}
	group.Wait()
}

func TestEncodeValidatesAndDecodeDoesNot(t *testing.T) {
	const document, want = "{ \"b\": 1.10,\r\n \"a\": [18446744073709551617, \"< \\u0041\"] }\n",
		`id{"b":1.10,"a":[18446744073709551617,"< \u0041"]}`
	all, none := mustParse(t, `true`), mustParse(t, `false`)
	if got, err := all.Encode([]byte("id"), []byte(document), ""); string(got) != want || err != nil {
		t.Errorf("Encode: %s, %v", got, err)
	}
	if got, err := none.Decode([]byte("id"), []byte(document)); string(got) != want || err != nil {
		t.Errorf("Decode: %s, %v", got, err)
	}
	if _, err := none.Encode(nil, []byte(document), ""); err == nil {
		t.Error("Encode accepts an invalid document")
	}
	if _, err := all.Decode(nil, []byte(`{"a":1,"a":2}`)); err == nil {
		t.Error("Decode accepts a duplicate key")
	}
}
