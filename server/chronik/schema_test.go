package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/chroniklog/chronik/server/client"
)

const (
	orderV1      = `{"type":"record","name":"Order","doc":"für 𝄞","fields":[{"name":"id","type":"long"}]}`
	orderV2      = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"note","type":"string","default":""}]}`
	orderBroken  = `{"type":"record","name":"Order","fields":[{"name":"total","type":"double"}]}`
	commonProto  = "syntax = \"proto3\";\nmessage Money { int32 cents = 1; }\n"
	invoiceProto = "syntax = \"proto3\";\nimport \"common.proto\";\nmessage Empty {}\nmessage Invoice { Money total = 1; }\n"
)

func schemaFile(t *testing.T, name, text string) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = order.AppendUint16(encoded, unit)
	}
	return string(encoded)
}

// cliStep is a command line with its stdin, exit code, exact stdout and a part of its stderr.
type cliStep struct {
	line, in string
	code     int
	out, err string
}

func runSteps(t *testing.T, steps []cliStep) {
	t.Helper()
	for _, s := range steps {
		args, err := splitWords(s.line)
		if err != nil {
			t.Fatal(err)
		}
		if got := chronik(t, s.in, args...); got.code != s.code || got.out != s.out || !strings.Contains(got.err, s.err) {
			t.Errorf("chronik %s:\n got %d, %q, %q\nwant %d, %q, %q", s.line, got.code, got.out, got.err, s.code, s.out, s.err)
		}
	}
}

func TestSchemaCommands(t *testing.T) {
	withNode(t)
	const register, check = "schema register a/b --type avro", "schema check a/b --type Avro"
	runSteps(t, []cliStep{
		{line: check, in: orderV1, err: "has no versions"},
		{line: check, in: `{"type":"nope"}`, code: 1, err: "nope"},
		{line: "schema register a/b " + schemaFile(t, "order.AVSC", orderV1), out: "1\n", err: "version 1 of subject a/b"},
		{line: register, in: "\ufeff" + strings.ReplaceAll(orderV1, ",", ",\r\n"), out: "1\n"},
		{line: register, in: inUTF16(binary.LittleEndian, "\ufeff"+orderV1), out: "1\n"},
		{line: register, in: inUTF16(binary.BigEndian, orderV1), out: "1\n"},
		{line: register, in: "\"f\xfcr\"", code: 1, err: "save it as UTF-8"},
		{line: register, in: "\xff\xfe\x00\xd8", code: 1, err: "save it as UTF-8"},
		{line: register, in: " \n", code: 1, err: "stdin is empty"},
		{line: register, in: strings.Repeat(" ", maxSchemaFile+1), code: 1, err: "too large"},
		{line: "schema register a/b", in: orderV1, code: 2, err: "add --type"},
		{line: "schema register a/b " + schemaFile(t, "order.json", orderV1), code: 2, err: "looks like Avro"},
		{line: "schema register a/b " + schemaFile(t, "body.json", `{"schema":"\"int\""}`), code: 2, err: "jq -r .schema"},
		{line: "schema register a/b " + schemaFile(t, "sample.json", `{"total":1}`), code: 2, err: "not look like a JSON Schema"},
		{line: "schema register order.avsc a/b", code: 2, err: "the subject comes before the file"},
		{line: check, in: orderBroken, code: 1, err: "total"},
		{line: register, in: orderBroken, code: 1, err: "total"},
		{line: check + " -o json", in: orderV2, out: `{"is_compatible":true}` + "\n"},
		{line: register, in: orderV2, out: "2\n"},

		{line: "schema register c:d - --type protobuf", in: commonProto, out: "3\n"},
		{line: "schema register c:d --type protobuf", in: strings.ReplaceAll(commonProto, "\n", "// note\r"), out: "3\n"},
		{line: "schema register inv --type protobuf --ref common.proto", code: 2, err: "NAME=SUBJECT:VERSION"},
		{line: "schema register inv --type protobuf --ref common.proto=c:d:latest", in: invoiceProto, out: "4\n"},
		{line: "schema get inv", out: invoiceProto},
		{line: "schema get --id 3", out: commonProto},
		{line: "schema get", code: 2, err: "a subject or --id"},
		{line: "schema get inv 1", code: 2, err: "Use: chronik schema get inv --version 1"},
		{line: "schema get nope", code: 1, err: "(error 40401)"},
		{line: "schema list a", out: "SUBJECT  VERSION  ID  TYPE\na/b      2        2   AVRO\n"},
		{line: "__names subject", out: "a/b\nc:d\ninv\n"},

		{line: "schema compatibility a/b", out: "BACKWARD\n"},
		{line: "schema compatibility a/b --set full-transitive", out: "FULL_TRANSITIVE\n"},
		{line: "schema compatibility '' --set none", code: 2, err: "the subject is empty"},
		{line: "schema compatibility --set sideways", code: 2, err: "BACKWARD"},
		{line: "schema compatibility -o json", out: `{"compatibility":"BACKWARD"}` + "\n"},
		{line: "schema compatibility FULL", code: 2, err: "use --set FULL"},
		{line: "schema mode readonly", code: 2, err: "use --set readonly"},
		{line: "schema compatibility orders --set none", out: "NONE\n", err: "subject orders has no versions"},
		{line: "schema mode inv --set readonly", out: "READONLY\n"},
		{line: "schema delete inv", code: 1, err: "42205"},

		{line: "schema delete c:d", code: 1, err: "42206"},
		{line: "schema delete a/b --version 0", code: 2, err: "not a version"},
		{line: "schema delete a/b --version latest --permanent", code: 2, err: "requires a number"},
		{line: "schema delete a/b --version latest", err: "2 soft-deleted"},
		{line: "schema delete a/b --version 2", code: 1, err: "add --permanent"},
		{line: "schema list a --deleted",
			out: "SUBJECT  VERSION  ID  TYPE  DELETED\na/b      1        1   AVRO  false\na/b      2        2   AVRO  true\n"},
		{line: "schema delete a/b --version 2 --permanent", err: "2 permanently deleted"},
		{line: "schema delete a/b --permanent -o json", out: `{"permanent":true,"subject":"a/b","versions":[1]}` + "\n"},
		{line: "schema delete a/b --if-exists"},
	})
	got := must(t, commonProto, "schema", "register", "copy", "--type", "protobuf", "-o", "json")
	if !contains(t, got, `{"subject":"copy","version":1,"id":3,"schemaType":null}`) {
		t.Errorf("got %s", got)
	}
}

func TestSchemaListReadsAllPages(t *testing.T) {
	registry := registryAt(t, withNode(t))
	const subjects = 81
	for i := range subjects {
		v := client.SchemaVersion{Subject: fmt.Sprint("s", i), Schema: client.Schema{Text: `"int"`}}
		if _, err := registry.Register(t.Context(), v, false); err != nil {
			t.Fatal(err)
		}
	}
	if lines := strings.Fields(must(t, "", "schema", "list", "-o", "json")); len(lines) != subjects || len(sortedSet(lines)) != subjects {
		t.Errorf("got %q", lines)
	}
}

func TestEscapeControls(t *testing.T) {
	t.Parallel()
	if got, want := escapeControls("\tü\r\n\x1b[2J\r\u009b\u202e"), "\tü\n"+`\u001b[2J\u000d\u009b\u202e`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
