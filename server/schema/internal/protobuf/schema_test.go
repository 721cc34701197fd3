package protobuf

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
	"github.com/chroniklog/chronik/test/long"
)

const (
	proto2 = `syntax = "proto2"; `
	proto3 = `syntax = "proto3"; `
)

func mustParse(t testing.TB, text string, imports ...codec.Import) *schema {
	t.Helper()
	s, err := Parse(codec.Source{Text: text, Imports: imports})
	if err != nil {
		t.Fatalf("Parse(%.200s): %v", text, err)
	}
	return s.(*schema)
}

func testdata(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// numbered repeats text, with a different number for # each time.
func numbered(count int, text string) string {
	var b strings.Builder
	for i := range count {
		b.WriteString(strings.ReplaceAll(text, "#", strconv.Itoa(20000+i)))
	}
	return b.String()
}

// descriptorOf converts a FileDescriptorProto from text format to base64.
func descriptorOf(t *testing.T, text string) string {
	t.Helper()
	file := new(descriptorpb.FileDescriptorProto)
	if err := prototext.Unmarshal([]byte(text), file); err != nil {
		t.Fatal(err)
	}
	data, err := marshal(nil, file)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(data)
}

// Registries store these hashes. If one changes, registered schemas get new ids after an upgrade.
func TestIdentityIsStable(t *testing.T) {
	for name, want := range map[string]string{
		"order":   "a2ed18ca824daf52c2333f52531949f8d86a541a64fd9fe1ce008b0c86f06857",
		"proto2":  "476001059c466b3dccbc57873ec18daa4882fab23e65db3d878746148bfa31d7",
		"edition": "13991ea15c347f0cc46d59ecabbbb348177afe5e503f24e58e5ef9cf62186a79",
	} {
		text, descriptor := testdata(t, name+".proto"), testdata(t, name+".base64")
		s := mustParse(t, text)
		if s.Text(true) != text {
			t.Errorf("%s: the text changed to %s", name, s.Text(true))
		}
		for form, text := range map[string]string{
			"text":       text,
			"CRLF":       strings.ReplaceAll(text, "\n", " /* { */\r\n"),
			"protoc":     descriptor,
			"printed":    mustParse(t, descriptor).Text(false),
			"serialized": s.Serialized(),
		} {
			if got := fmt.Sprintf("%x", sha256.Sum256(mustParse(t, text).Identity(false))); got != want {
				t.Errorf("%s as %s: hash %s, want %s", name, form, got, want)
			}
		}
	}
}

func TestEquality(t *testing.T) {
	for _, c := range []struct {
		a, b  string
		equal bool
	}{
		{`message M { int32 a_b = 1; }`, `message M { int32 a_b = 1 [json_name = "aB"]; }`, true},
		{`message M { int32 a_b = 1; }`, `message M { int32 a_b = 1 [json_name = "x"]; }`, false},
		{`message M { int32 a = 1; }`, `message M { optional int32 a = 1; }`, false},
		{`message M { oneof o { M a = 1; } M b = 2; }`, `message M { .M b = 2; oneof o { M a = 1; } }`, true},
		{`message A {} message B {}`, `message B {} message A {}`, false},
		{`message M { map<bool, M> a = 1; message N {} }`, `message M { message N {} map<bool, M> a = 1; }`, false},
		{`option go_package = "a"; option java_package = "b";`, `option java_package = 'b'; option go_package = "a";`, true},
		{`option go_package = "a//b";`, `option go_package = "a//c";`, false},
		{
			`message M { map<string, M> a = 1; }`,
			`message M { repeated AEntry a = 1; message AEntry { option map_entry = true; string key = 1; M value = 2; } }`, true,
		},
	} {
		if got := bytes.Equal(mustParse(t, proto3+c.a).identity, mustParse(t, proto3+c.b).identity); got != c.equal {
			t.Errorf("%s and %s: equal = %t", c.a, c.b, got)
		}
	}
}

func TestPrintingKeepsMessageIndexes(t *testing.T) {
	element := rapid.SampledFrom([]string{
		"message N# {}", "map<string, M> m# = #;", "optional int32 f# = #;", "optional group G# = # {}", "enum E# { V# = 0; }",
		"oneof o# { M a# = #; group H# = 10# {} M b# = 20#; }", "message O# { message P {} map<int32, P> m = 1; message Q {} }",
	})
	rapid.Check(t, func(r *rapid.T) {
		text := proto2 + "message M {"
		for i, e := range rapid.SliceOfN(element, 0, 8).Draw(r, "elements") {
			text += strings.ReplaceAll(e, "#", strconv.Itoa(i+1))
		}
		s := mustParse(t, text+"}")
		printed := mustParse(t, s.Serialized())
		if printed.Serialized() != s.Serialized() {
			r.Fatalf("printed as %s", printed.text)
		}
		// Only a group can keep the text from having the descriptor's indexes.
		if printed.indexes.inText.differsFromDescriptor() && (printed.Numbering() != nil || !strings.Contains(text, "group")) {
			r.Fatalf("printed with other indexes: %s", printed.text)
		}
		normalized, err := Parse(codec.Source{Text: printed.text, SkipsMapEntries: true})
		if err != nil || !bytes.Equal(normalized.(*schema).Numbering(), s.Numbering()) || !bytes.Equal(normalized.Identity(true), s.identity) {
			r.Fatalf("normalize %s: %v", printed.text, err)
		}
	})
}

func TestBuiltinsAsReferences(t *testing.T) {
	var imports []codec.Import
	for _, path := range []string{"google/protobuf/descriptor.proto", "google/protobuf/timestamp.proto", "google/type/money.proto"} {
		descriptor := descriptorOf(t, prototext.Format(protodesc.ToFileDescriptorProto(googleFile(path))))
		imports = append(imports, codec.Import{Name: path, Text: mustParse(t, descriptor).text})
	}
	for path, text := range confluentFiles {
		imports = append(imports, codec.Import{Name: path, Text: mustParse(t, text).text})
	}
	text := testdata(t, "order.proto")
	if !bytes.Equal(mustParse(t, text, imports...).identity, mustParse(t, text).identity) {
		t.Error("the references changed the identity")
	}
}

func TestInvalidSchemas(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{" \n", "the schema is empty"},
		{"not a schema", "neither .proto text nor"},
		{proto3 + "\n/* é */ message M { N n = 1; }", "line 2, column 21: field M.n: unknown type N"},
		{proto3 + numbered(100, "message M# {}") + "$", "line 1, column 1720: invalid character"},
		{proto3 + "message M {", "unexpected end of file"},
		{proto3 + "/*/", "comment never terminates"},
		{`edition = "2024";`, `"2023"`},
		{proto3 + `import "testdata/order.proto";`, "not a reference or a built-in file"},
		{proto3 + `import "cycle.proto";`, "the imports form a cycle"},
		{descriptorOf(t, `public_dependency: 3`), "invalid or duplicate public import index"},
		{descriptorOf(t, `message_type {name: "M{}"}`), "invalid nested name"},
		{descriptorOf(t, `message_type {name: "M" field {name: "a" number: 1 oneof_index: 7}}`), "invalid oneof index"},
	} {
		_, err := Parse(codec.Source{Text: c.text, Imports: []codec.Import{{Name: "cycle.proto", Text: `import "cycle.proto";`}}})
		if err == nil || errors.Is(err, codec.ErrLimit) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80s: got %v, want %q", c.text, err, c.want)
		}
	}
}

//test:long
func TestSchemaLimits(t *testing.T) {
	var diamonds []codec.Import
	for i := range 40 {
		diamonds = append(diamonds, codec.Import{Name: strconv.Itoa(20000 + i), Text: proto3 + numbered(i, `import public "#";`)})
	}
	for _, c := range []struct{ text, want string }{
		{strings.Repeat(" ", codec.MaxSchemaBytes+1), "larger than"},
		{strings.Repeat("message M {", 10000), "nested"},
		{"option (a) = {" + strings.Repeat(`s: "}" a <`, 10000), "nested"},
		{"option (a)" + strings.Repeat(" . a", 10000), "nested"},
		{descriptorOf(t, "message_type {"+strings.Repeat("nested_type {", 200)+strings.Repeat("}", 201)), "100 levels"},
		{strings.Repeat(";", maxTokens+1), "tokens"},
		{"package " + strings.Repeat("a", 500) + "; message LongEnoughTogether {}", "longer than"},
		{"message M { reserved " + numbered(maxElements, "#,") + "1; }", "types, fields"},
		{"message M { extensions " + numbered(500, "#,") + "1 [" + numbered(500, "(a)=#,") + "(a)=1]; }", "in options"},
		{"message M {" + numbered(7000, "oneof o# { M f# = #; }") + "}", "too complex"},
		{strings.Repeat("{}", maxElements+1), "brackets"},
		{proto3 + "package " + strings.Repeat("a", 500) + "; message M {" + numbered(17000, "M f# = #;") + "}", "compiles to"},
		{`import "20039";`, "public imports"},
	} {
		if len(c.text) > 100<<10 && c.want != "larger than" && !long.Enabled() {
			continue
		}
		_, err := Parse(codec.Source{Text: c.text, Imports: diamonds})
		if !errors.Is(err, codec.ErrLimit) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.60s: got %v, want a limit with %q", c.text, err, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, name := range []string{"order", "proto2", "edition"} {
		f.Add(testdata(f, name+".proto"))
		f.Add(testdata(f, name+".base64"))
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(codec.Source{Text: text})
		if err != nil {
			return
		}
		stored := mustParse(t, s.Text(false))
		if !bytes.Equal(stored.identity, s.Identity(false)) || s.Incompatibilities(stored, "a", "b") != nil {
			t.Errorf("the stored text is another schema: %s", stored.text)
		}
	})
}

func TestParseRepairsText(t *testing.T) {
	const tagged = `message A { int32 a = 1 [(confluent.field_meta) = {params: [{key: "connect.type", value: "int16"}]}]; }`
	for text, same := range map[string]string{
		"message A {}\r// comment\rmessage B {}\r\n": "message A {} message B {}",
		proto3 + tagged + " // comment":              proto3 + `import "confluent/meta.proto";` + tagged,
	} {
		if stored := mustParse(t, text).Text(false); !bytes.Equal(mustParse(t, stored).identity, mustParse(t, same).identity) {
			t.Errorf("%q is stored as %q, which differs from %q", text, stored, same)
		}
	}
}
