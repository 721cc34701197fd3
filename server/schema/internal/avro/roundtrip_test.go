package avro

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

func wantRoundTrip(t failer, s codec.Schema, payload []byte) {
	t.Helper()
	document, err := s.Decode(nil, payload)
	if err != nil || !json.Valid(document) {
		t.Fatalf("%s: Decode(%.100x) = %.300s, %v", s.Text(false), payload, document, err)
	}
	if got, err := s.Encode(nil, document, ""); err != nil || !bytes.Equal(got, payload) {
		t.Fatalf("%s: Encode(%.300s) = %.100x, %v; want %.100x", s.Text(false), document, got, err, payload)
	}
}

// generator favors values that fit several branches, and keys that look like tags.
type generator struct {
	t     *rapid.T
	names int
}

func pick[T any](g *generator, options ...T) T { return rapid.SampledFrom(options).Draw(g.t, "option") }

func (g *generator) union(depth int) string {
	kinds := []kind{kindRecord, kindRecord, kindMap, kindArray, kindNull, kindBoolean, kindInt, kindLong, kindFloat, kindDouble,
		kindBytes, kindString, kindEnum, kindFixed}
	if depth == 0 {
		kinds = kinds[4:]
	}
	kinds = rapid.Permutation(kinds).Draw(g.t, "kinds")
	return unionOf(joined(pick(g, 4, 2, 7), func(i int) string { return g.schema(kinds[i], depth-1) }))
}

func (g *generator) schema(k kind, depth int) string {
	g.names++
	name := fmt.Sprint("n.T", g.names)
	switch k {
	case kindInt:
		return logicalOf("int", pick(g, "none", "date", "time-millis"))
	case kindLong:
		return logicalOf("long", pick(g, "none", "timestamp-millis", "timestamp-nanos", "local-timestamp-micros"))
	case kindBytes:
		return pick(g, `"bytes"`, decimalOf(9, 0), decimalOf(9, 1))
	case kindEnum:
		return fmt.Sprintf(`{"type":"enum","name":%q,"symbols":["NaN","AAAA"]}`, name)
	case kindFixed:
		return fmt.Sprintf(`{"type":"fixed","name":%q,"size":9,"logicalType":%q,"precision":21}`, name, pick(g, "none", "decimal"))
	case kindArray:
		return arrayOf(g.union(depth))
	case kindMap:
		return mapOf(g.union(depth))
	case kindRecord:
		fields := []string{pick(g, "a ", "map ", "int ") + g.union(depth), `b "int","default":1`}
		return recordOf(name, fields[:pick(g, 1, 2, 0)]...)
	}
	return `"` + k.String() + `"`
}

// payloadBuilder writes the binary encoding without the library.
type payloadBuilder struct{ out []byte }

func (e *payloadBuilder) count(i int) { e.out = binary.AppendVarint(e.out, int64(i)) }

func (e *payloadBuilder) text(text string) {
	e.count(len(text))
	e.out = append(e.out, text...)
}

func (g *generator) payload(e *payloadBuilder, n *node) {
	switch n.kind {
	case kindBoolean:
		e.out = append(e.out, pick[byte](g, 0, 1))
	case kindInt:
		e.count(int(rapid.Int32().Draw(g.t, "int")))
	case kindLong:
		e.out = binary.AppendVarint(e.out, rapid.Int64().Draw(g.t, "long"))
	case kindFloat:
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(pick(g, rapid.Float32().Draw(g.t, "float"), 0.1, 1)))
	case kindDouble:
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(pick(g, rapid.Float64().Draw(g.t, "double"), 0.1, math.Inf(1))))
	case kindBytes:
		e.text(pick(g, "\x01", "\x80", "\x00\xff\x00"))
	case kindString:
		e.text(pick(g, rapid.String().Draw(g.t, "string"), "NaN", "AAAA", "1", "2025-01-31"))
	case kindEnum:
		e.count(pick(g, 0, 1))
	case kindFixed:
		e.out = binary.BigEndian.AppendUint64(append(e.out, pick[byte](g, 0, 0xff)), uint64(rapid.Int64().Draw(g.t, "fixed")))
	case kindArray, kindMap:
		keys := []string{pick(g, "a", "map", "int", "T1"), "b"}[:pick(g, 1, 2, 0)]
		if len(keys) > 0 {
			e.count(len(keys))
		}
		for _, key := range keys {
			if n.kind == kindMap {
				e.text(key)
			}
			g.payload(e, n.element)
		}
		e.count(0)
	case kindRecord:
		for _, field := range n.fields {
			g.payload(e, field.typ)
		}
	case kindUnion:
		i := rapid.IntRange(0, len(n.branches)-1).Draw(g.t, "branch")
		e.count(i)
		g.payload(e, n.branches[i])
	}
}

func TestDecodeThenEncodeGivesTheSameBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := generator{t: t}
		text := g.union(2)
		s, library := mustParse(t, text), avro.MustParse(text)
		for range 20 {
			var e payloadBuilder
			g.payload(&e, s.(*schema).root)
			wantRoundTrip(t, s, e.out)
			if rest, err := library.Decode(e.out, new(any)); err != nil || len(rest) > 0 {
				t.Fatalf("the library leaves %x of %x: %v", rest, e.out, err)
			}
		}
	})
}

func TestEscapesAtEveryPosition(t *testing.T) {
	s := mustParse(t, `"string"`)
	for r := range rune(256) {
		for position := range 17 {
			var e payloadBuilder
			e.text(strings.Repeat("a", position) + string(r) + "ééé")
			wantRoundTrip(t, s, e.out)
		}
	}
}

func exampleOrder(t testing.TB, note string) (s codec.Schema, document, payload []byte) {
	s = mustParse(t, recordOf("Order", `id "long"`, "at "+millis, "total "+decimalOf(10, 2), "state "+enumAB, `note ["null","string"]`,
		"items "+arrayOf(recordOf("Item", `sku "string"`, `count "int"`, `price "double"`)), "tags "+mapOf(`"string"`)))
	document = []byte(`{"id":9007199254740993,"at":"2025-01-31T14:30:00.123Z","total":129.90,"state":"B","note":"` + note + `",` +
		`"items":[{"sku":"A-100","count":2,"price":49.95},{"sku":"B-200","count":1,"price":30}],"tags":{"channel":"web"}}`)
	payload, err := s.Encode(nil, document, "")
	if err != nil {
		t.Fatal(err)
	}
	return s, document, payload
}

func FuzzDecode(f *testing.F) {
	s, _, payload := exampleOrder(f, "gift")
	f.Add(payload)
	f.Fuzz(func(t *testing.T, payload []byte) {
		document, err := s.Decode(nil, payload)
		if invalid := s.Validate(payload); (err == nil) != (invalid == nil) {
			t.Fatalf("Decode: %v; Validate: %v", err, invalid)
		}
		if _, rejected := s.Encode(nil, document, ""); err == nil && rejected != nil {
			t.Fatalf("Encode(%s): %v", document, rejected)
		}
	})
}

func FuzzEncode(f *testing.F) {
	s, document, _ := exampleOrder(f, "gift")
	f.Add(document)
	f.Fuzz(func(t *testing.T, document []byte) {
		if payload, err := s.Encode(nil, document, ""); err == nil {
			wantRoundTrip(t, s, payload)
		}
	})
}

func BenchmarkOrder(b *testing.B) {
	for _, size := range []int{20, 1000} {
		s, document, payload := exampleOrder(b, strings.Repeat("x", size))
		library, buffer := avro.MustParse(s.Text(false)), make([]byte, 0, 4096)
		run := func(name string, call func() ([]byte, error)) {
			b.Run(fmt.Sprintf("%s/%dB", name, len(payload)), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if _, err := call(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		run("LibraryDecode", func() ([]byte, error) { return library.Decode(payload, new(any)) })
		run("Decode", func() ([]byte, error) { return s.Decode(buffer, payload) })
		run("Validate", func() ([]byte, error) { return nil, s.Validate(payload) })
		run("Encode", func() ([]byte, error) { return s.Encode(buffer, document, "") })
	}
}
