package protobuf

import (
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

func TestCompatibility(t *testing.T) {
	for _, c := range []struct{ syntax, writer, reader, want string }{
		{proto3, `int32 a = 1; string b = 2; M c = 3;`, `uint64 x = 1; repeated bytes b = 2; M d = 4;`, ""},
		{proto3, `enum E { A = 0; } E a = 1;`, `int32 a = 1;`, ""},
		{proto3, `map<string, M> a = 1;`, `map<string, M> b = 1;`, ""},
		{proto3, `int32 a = 1;`, `repeated int32 a = 1;`, ""},
		{proto3, `optional M a = 1;`, `oneof o { M b = 2; M a = 1; }`, ""},
		{proto3, `oneof o { M a = 1; M b = 2; }`, `oneof p { M a = 1; M b = 2; }`, ""},
		{proto3, `int32 a = 1;`, `sint32 a = 1;`, "field M.a (number 1) is sint32 in v2 but int32 in v1"},
		{proto3, `M a = 1;`, `message N {} N a = 1;`, "field M.a (number 1) is M.N in v2 but M in v1"},
		{proto3, `map<bool, M> a = 1;`, `map<bool, bool> a = 1;`, "field M.a (number 1) is map<bool, bool> in v2 but map<bool, M> in v1"},
		{proto3, `repeated int32 a = 1;`, `int32 a = 1;`, "field M.a (number 1) is singular in v2 but repeated in v1"},
		{proto3, `message N {}`, ``, "message M.N is missing in v2 but declared in v1"},
		{
			proto3, `M a = 1; M b = 2;`, `oneof o { M a = 1; M b = 2; }`,
			"field M.b (number 2) is in oneof o with a in v2 but independent of it in v1",
		},
		{
			proto3, `oneof o { M a = 1; M b = 2; }`, `oneof o { M a = 1; }`,
			"field M.b (number 2) is not in oneof o in v2 but part of it in v1",
		},
		{proto2, ``, `required M a = 1;`, "field M.a (number 1) is required in v2 but missing in v1"},
		{proto2, `required M a = 1;`, ``, "field M.a (number 1) is missing in v2 but required in v1"},
		{proto2, `optional M a = 1;`, `required M a = 1;`, "field M.a (number 1) is required in v2 but optional in v1"},
	} {
		reader, writer := mustParse(t, c.syntax+"message M {"+c.reader+"}"), mustParse(t, c.syntax+"message M {"+c.writer+"}")
		reasons := reader.Incompatibilities(writer, "v2", "v1")
		if got, _, _ := strings.Cut(strings.Join(reasons, ""), ";"); got != c.want || len(reasons) > 1 {
			t.Errorf("%s to %s: got %q, want %q", c.writer, c.reader, reasons, c.want)
		}
	}
}

func TestCompatibilityOfPackagesAndImports(t *testing.T) {
	version := func(name, kind string) *schema {
		return mustParse(t, proto3+"package "+name+`; import "n.proto"; message M { N n = 1; }`,
			codec.Import{Name: "n.proto", Text: proto3 + "message N { N next = 1; " + numbered(50, kind+" f# = #;") + "}"})
	}
	got := version("b", "string").Incompatibilities(version("a", "bool"), "v2", "v1")
	want := []string{
		`package is "b" in v2 but "a" in v1; keep the package name`,
		"field N.f20000 (number 20000) is string in v2 but bool in v1; keep the type, or use a new field number",
	}
	if len(got) != codec.MaxIncompatibilities || !slices.Equal(got[:2], want) {
		t.Errorf("got %q", got)
	}
}
