package avro

import (
	"bytes"
	"strings"
	"testing"
)

// The hash of an identity is stored: a change to this one gives registered schemas new ids.
func TestTextAndIdentity(t *testing.T) {
	s := mustParse(t, `/* license */ {"z": 1.50, "name": "n.R", "doc": "<\u00e9>\n//", "type": "record", "aliases": ["n.B", "m.A"], // note
		"fields": [{"type": {"type": "long"}, "name": "a", "default": 9007199254740993}, {"name": "b", "type": ["null", "n.R"]}]}`)
	const (
		text = `{"z":1.50,"name":"n.R","doc":"<é>\n//","type":"record","aliases":["n.B","m.A"],` +
			`"fields":[{"type":"long","name":"a","default":9007199254740993},{"name":"b","type":["null","n.R"]}]}`
		head = `{"type":"record","name":"R","namespace":"n","doc":"<é>\n//","fields":[{"name":"a","type":"long","default":9007199254740993`
		tail = `},{"name":"b","type":["null","R"]}],"aliases":["B","m.A"],"z":`
	)
	for _, c := range [][2]string{
		{s.Text(false), text}, {s.Text(true), head + tail + "1.50}"}, {string(s.Identity(false)), head + "e0" + tail + "15e-1}"},
	} {
		if c[0] != c[1] {
			t.Errorf("got  %s\nwant %s", c[0], c[1])
		}
	}
	if name, err := s.RecordName(nil); name != "n.R" || err != nil {
		t.Errorf("RecordName = %q, %v", name, err)
	}
}

func TestEquality(t *testing.T) {
	plain := recordOf("R", `a "int"`)
	for _, c := range []struct {
		a, b  string
		equal bool
	}{
		{`"string"`, "{\r\n\"type\": \"\\u0073tring\"}", true},
		{plain, `{"fields":[{"type":"int","name":"a","order":"ascending","aliases":[]}],"name":"R","namespace":"","type":"record"}`, true},
		{recordOf("n.R", "a "+recordOf("S"), `b "S"`), recordOf("n.R", "a "+recordOf("n.S"), `b "n.S"`), true},
		{recordOf("R", `a "double","default":1`), recordOf("R", `a "double","default":1.0`), true},
		{plain, recordOf("n.R", `a "int"`), false},
		{plain, recordOf("R", `a "int","doc":"x"`), false},
		{plain, recordOf("R", `a "int","default":0`), false},
		{plain, recordOf("R", `a "int","aliases":["b"]`), false},
		{recordOf("R", `a "int"`, `b "int"`), recordOf("R", `b "int"`, `a "int"`), false},
		{`{"type":"int","x":{"type":"int"}}`, `{"type":"int","x":"int"}`, false},
		{`{"type":"int","x":9007199254740993}`, `{"type":"int","x":9007199254740992}`, false},
	} {
		if got := bytes.Equal(mustParse(t, c.a).Identity(false), mustParse(t, c.b).Identity(false)); got != c.equal {
			t.Errorf("%s and %s: equal = %v", c.a, c.b, got)
		}
	}
}

func TestInvalidSchemas(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:                                    `"type" must be`,
		`[null]`:                                "null is not a type",
		`["int","int"]`:                         "duplicate union type",
		`[["int"]]`:                             "cannot immediately contain",
		`"int" /*`:                              "invalid JSON",
		`{"type":"array"}`:                      "missing items",
		`{"type":"record","name":"R"}`:          "missing fields",
		`{"type":"fixed","name":"F","size":-1}`: `needs a "size"`,
		`{"type":"enum","name":"E","symbols":["A","A"]}`:           "duplicate enum symbol",
		`{"type":"enum","name":"E","symbols":["\""]}`:              "invalid enum symbol",
		`{"type":"enum","name":"E","symbols":["A"],"default":"B"}`: "enum default",
		recordOf("1R"):                           "invalid record name",
		recordOf(`a"b.R`):                        "invalid name",
		recordOf("int"):                          "primitive",
		recordOf("R", `a-b "int"`):               "invalid field name",
		recordOf("R", `a "int"`, `a "int"`):      "duplicate record field",
		recordOf("R", `a "Other"`):               `field a: unknown type "Other"`,
		recordOf("R", `a "array","items":"int"`): "an object of its own",
		recordOf("R", "a "+enumAB, "b "+enumAB):  "defined twice",
		recordOf("R", `a "int","order":"up"`):    "invalid field order",
	} {
		if _, err := Parse(sourceOf(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestReferences(t *testing.T) {
	money := recordOf("m.Money", `cents "long"`)
	for name, imports := range map[string][]string{
		"diamond": {money, recordOf("a.Paid", `paid "m.Money"`), recordOf("b.Due", `due "m.Money"`)},
		"inlined": {recordOf("a.Paid", "paid "+money), recordOf("b.Due", "due "+money)},
	} {
		s := mustParse(t, `["a.Paid", "b.Due"]`, imports...)
		got, err := s.Encode(nil, []byte(`{"due":{"cents":2}}`), "")
		if err != nil || string(got) != "\x02\x04" || s.Text(true) != `["a.Paid","b.Due"]` {
			t.Errorf("%s: %s encodes %x, %v", name, s.Text(true), got, err)
		}
	}
	if _, err := Parse(sourceOf(`"m.Money"`, money, recordOf("m.Money"))); err == nil || !strings.Contains(err.Error(), "differently") {
		t.Errorf("conflicting definitions: %v", err)
	}
}

// The seeds are unusual schemas that must be accepted.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		`[]`,
		`{"type":"enum","name":"E","symbols":[]}`,
		recordOf("union", `a ["null","union"]`, "b "+recordOf("n.int", `c ["int","n.int"]`)),
		`{"type":"error","name":"E","namespace":null,"doc":null,"fields":[]}`,
		`{"type":"bytes","logicalType":"decimal"}`,
		recordOf("my-db.Outer$.Größe", `名前 "int","order":"IGNORE"`, `next ["null","Größe"]`),
		recordOf("db.2024.R"),
		recordOf("R", `a "int","aliases":["a","b","old-name"]`, `b "double","default":"NaN"`),
		recordOf("R", "a "+enumAB, "b "+recordOf("n.S", `c "E"`, `d {"type":"E","doc":"x"}`, "e "+recordOf(".T"))),
		recordOf("R", "a "+logicalOf("string", "uuid")+`,"default":""`, "b "+decimalOf(4, 2)+`,"default":"0.00"`),
	} {
		mustParse(f, text)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(sourceOf(text))
		if err != nil {
			return
		}
		for _, normalize := range []bool{false, true} {
			if again := mustParse(t, s.Text(normalize)); !bytes.Equal(again.Identity(normalize), s.Identity(normalize)) {
				t.Errorf("identity %s became %s", s.Identity(normalize), again.Identity(normalize))
			}
		}
	})
}
