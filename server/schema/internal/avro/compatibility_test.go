package avro

import (
	"slices"
	"strings"
	"testing"
)

func TestCompatibility(t *testing.T) {
	const enumA = `{"type":"enum","name":"E","symbols":["A"]`
	list := func(typ string) string { return recordOf("L", `next ["null","L"]`, "v "+typ) }
	items := func(fields ...string) string {
		return recordOf("R", "items "+arrayOf(unionOf(`"null"`, recordOf("I", fields...))))
	}
	const renamed = `{"type":"record","name":"n.B","aliases":["A"],"fields":[]}`
	for _, c := range []struct{ reader, writer, want string }{
		{recordOf("a.R"), recordOf("b.R", `x "int"`), ""},
		{renamed, recordOf("n.A"), ""},
		{unionOf(renamed), recordOf("n.A"), ""},
		{unionOf(recordOf("a.R", `x "int"`), recordOf("b.R")), recordOf("a.R"), ""},
		{items(`a "int","default":0`), items(), ""},
		{items(`a "long","aliases":["b"]`), items(`b "int"`), ""},
		{enumA + `,"default":"A"}`, enumAB, ""},
		{`["null","double"]`, `["int","long"]`, ""},
		{decimalOf(6, 2), decimalOf(4, 2), ""},
		{list(`"long"`), list(`"int"`), ""},
		{list(`"int"`), list(`"long"`), "field v: int in new cannot read long in old; keep the type, or use a union of both in new"},
		{items(`a "int"`), items(),
			"field items[].a: it has no default in new and is missing from old; give it a default in new, or have it in both"},
		{items(`a "int","aliases":["b"]`), items(`a "int"`, `b "int"`),
			"field items[].a: it matches both a and b in old; remove the alias in new"},
		{renamed, recordOf("A"), `top level: record n.B in new is named A in old; keep the name, or add the alias ".A" in new`},
		{enumA + "}", enumAB, "top level: enum E in new lacks the symbols [B] of old; keep the symbols, or give the enum a default in new"},
		{fixed2, `{"type":"fixed","name":"F","size":3}`, "top level: fixed F has size 2 in new and 3 in old; keep the size"},
		{`["int"]`, `["null","int"]`, "top level: union [int] in new cannot read null in old; add it to the union"},
	} {
		if got := mustParse(t, c.reader).Incompatibilities(mustParse(t, c.writer), "new", "old"); strings.Join(got, "\n") != c.want {
			t.Errorf("%s reading %s:\ngot  %q\nwant %q", c.reader, c.writer, got, c.want)
		}
	}
}

func TestPromotions(t *testing.T) {
	promotions := map[string][]string{
		"null": nil, "boolean": nil, "int": {"long", "float", "double"}, "long": {"float", "double"}, "float": {"double"}, "double": nil,
		"string": {"bytes"}, "bytes": {"string"},
	}
	for writer, readers := range promotions {
		for reader := range promotions {
			got := mustParse(t, `"`+reader+`"`).Incompatibilities(mustParse(t, `"`+writer+`"`), "new", "old")
			if (len(got) == 0) != (reader == writer || slices.Contains(readers, reader)) {
				t.Errorf("%s reading %s: %q", reader, writer, got)
			}
		}
	}
}
