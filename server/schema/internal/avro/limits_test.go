package avro

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
	"github.com/chroniklog/chronik/test/long"
)

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %.300v, want %q", err, text)
	}
}

func nestedRecords(depth int) string {
	text := `"int"`
	for i := range depth {
		text = recordOf(fmt.Sprint("R", i), "a "+unionOf(`"null"`, text))
	}
	return text
}

func TestSchemaLimits(t *testing.T) {
	mustParse(t, nestedRecords(codec.MaxDepth))
	for name, text := range map[string]string{
		"size":       `"int"` + strings.Repeat(" ", codec.MaxSchemaBytes),
		"depth":      nestedRecords(codec.MaxDepth + 1),
		"JSON depth": strings.Repeat("[", 100_000),
		"fixed":      `{"type":"fixed","name":"F","size":2000000000}`,
		"name":       recordOf(strings.Repeat("n", maxNameBytes+1)),
		"full names": recordOf(strings.Repeat("n", 1000)+".R",
			generate(10_000, func(i int) string { return fmt.Sprintf(`f%d "R"`, i) })...),
	} {
		if _, err := Parse(sourceOf(text)); !errors.Is(err, codec.ErrLimit) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRecordsThatDoubleAtEachLevel(t *testing.T) {
	text := recordOf("R0")
	for i := range 80 {
		text = recordOf(fmt.Sprint("R", i+1), "a "+text+`,"default":{}`, fmt.Sprintf(`b "R%d","default":{}`, i))
	}
	s := mustParse(t, text)
	_, err := s.Encode(nil, []byte(`{}`), "")
	wantError(t, err, "work limit")
	_, err = s.Decode(nil, nil)
	wantError(t, err, "expansion limit")
	wantError(t, s.Validate(nil), "expansion limit")
	if got := s.Incompatibilities(mustParse(t, text), "new", "old"); got != nil {
		t.Error(got)
	}
}

func TestRecursionLimit(t *testing.T) {
	_, err := mustParse(t, recordOf("R", `a "R","default":{}`)).Encode(nil, []byte(`{}`), "")
	wantError(t, err, "100 levels")
	list := mustParse(t, recordOf("R", `a ["null","R"]`))
	payload := append(bytes.Repeat([]byte{2}, codec.MaxDepth), 0)
	wantRoundTrip(t, list, payload[1:])
	_, err = list.Decode(nil, payload)
	wantError(t, err, "100 levels")
	wantError(t, list.Validate(payload), "100 levels")
}

func TestUnionsThatDifferOnlyInTheirLastField(t *testing.T) {
	b := recordOf("B", `next ["null","A","B"]`, `v "string"`)
	s := mustParse(t, unionOf(recordOf("A", "next "+unionOf(`"null"`, `"A"`, b), `v "int"`), `"B"`))
	around := func(leaf string) []byte {
		return []byte(strings.Repeat(`{"v":"","next":`, 90) + leaf + strings.Repeat("}", 90))
	}
	payload, err := s.Encode(nil, around("null"), "")
	if err != nil {
		t.Fatal(err)
	}
	wantRoundTrip(t, s, payload)
	_, err = s.Encode(nil, around("true"), "")
	wantError(t, err, "got true")
}

//test:long
func TestRecordSizeLimits(t *testing.T) {
	long.Only(t)
	zeros := func(n int) []byte { return append(binary.AppendVarint(nil, int64(n)), make([]byte, n)...) }
	ints := mustParse(t, arrayOf(`"int"`))
	wantRoundTrip(t, ints, append(zeros(codec.MaxValues), 0))
	wantError(t, ints.Validate(append(zeros(codec.MaxValues+1), 0)), "1048576 values")
	wantError(t, mustParse(t, arrayOf(recordOf("R", `a "int"`))).Validate(append(zeros(maxObjects+1), 0)), "262144 nested records")
	_, err := ints.Encode(nil, []byte("["+strings.Repeat("0,", codec.MaxValues)+"0]"), "")
	wantError(t, err, "1048576 values")
	_, err = mustParse(t, `"string"`).Decode(nil, zeros(codec.MaxDocumentBytes/4))
	wantError(t, err, "16777216 bytes")
	_, err = mustParse(t, `{"type":"fixed","name":"F","size":16000000,"logicalType":"decimal","precision":1}`).Encode(nil, []byte("1"), "")
	wantError(t, err, "work limit")
}

func TestComparingWideUnions(t *testing.T) {
	wide := func(name, field string) codec.Schema {
		return mustParse(t, unionOf(joined(long.Size(300, 3000), func(i int) string { return recordOf(fmt.Sprintf(name, i), field) })))
	}
	for _, name := range []string{"R%d", "n%d.R"} {
		ints, longs := wide(name, `a "int"`), wide(name, `a "long"`)
		if got := longs.Incompatibilities(ints, "new", "old"); got != nil {
			t.Errorf("%s: %q", name, got)
		}
		if got := ints.Incompatibilities(longs, "new", "old"); len(got) != codec.MaxIncompatibilities {
			t.Errorf("%s: %d reasons", name, len(got))
		}
	}
}
