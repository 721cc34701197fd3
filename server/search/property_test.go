package search

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
)

// generator creates random records, and expressions that often match them.
type generator struct{ *rand.Rand }

func (c generator) of(from ...string) string { return from[c.IntN(len(from))] }

func (c generator) text() string {
	return c.of("a", "b", "ab", "order-17", "order-18", "x/y", `say "a"`, `back\slash`, "Order-17", "KELVIN \u212a", "ſ", "MÜLLER", "a=b", "é", "Müller", "張", "😀", "", "<b>", "1", "\n", "\ufffd")
}

// quoted writes a text as JSON, now and then with escapes that need not be.
func (c generator) quoted(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\' || (r == '/' && c.IntN(2) == 0):
			b.WriteString(`\` + string(r))
		case r > 0xffff && c.IntN(3) == 0:
			fmt.Fprintf(&b, `\u%04x\u%04X`, 0xd800+(r-0x10000)>>10, 0xdc00+(r-0x10000)&0x3ff)
		case r == '\ufffd' && c.IntN(2) == 0:
			b.WriteString(`\ud800`)
		case r < ' ' || (r <= 0xffff && c.IntN(12) == 0):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

func (c generator) json(depth int) string {
	space := c.of("", "", "", " ")
	switch n := c.IntN(9); {
	case n < 2 && depth > 0:
		members := make([]string, c.IntN(4))
		for i := range members {
			members[i] = c.quoted(c.of("id", "a", "b", "tags")) + space + ":" + space + c.json(depth-1)
		}
		return "{" + space + strings.Join(members, space+","+space) + "}"
	case n < 4 && depth > 0:
		elements := make([]string, c.IntN(4))
		for i := range elements {
			elements[i] = c.json(depth - 1)
		}
		return "[" + strings.Join(elements, ",") + space + "]"
	case n < 7:
		return c.quoted(c.text())
	}
	if c.IntN(3) == 0 {
		return c.of("4711", "4711.0", "4.711e3", "47.11E2", "0.0004711e+7", "471100e-2", "4710.9999999999999999", "4711.0000000000000000000001", "47109999999999999999e-16",
			"4700", "47e2", "4.7e3", "4711.5", "-12", "-1.2e1", "0", "0.0", "1e-999", "9007199254740993", "9007199254740993.0", "9007199254740993.5", "47")
	}
	return c.of("1", "2", "1.0", "1.5", "2e0", "true", "false", "null", "9007199254740993", "18446744073709551615")
}

func (c generator) bytes() []byte {
	switch c.IntN(8) {
	case 0:
		return nil
	case 1:
		return []byte{0xff, 'a'}
	}
	return []byte(c.text())
}

func (c generator) record(offset int64) *record.Record {
	r := &record.Record{Offset: offset, Timestamp: 1000 + int64(c.IntN(5)), Key: c.bytes()}
	switch c.IntN(10) {
	case 0:
		r.Value = c.bytes()
	case 1:
		r.Value = []byte(c.json(2) + "}")
	default:
		r.Value = []byte(fmt.Sprintf(`{"id":%s,"a":%s,%s:%s}`, c.quoted(c.text()), c.json(3), c.quoted(c.of("b", "tags", "id")), c.json(2)))
	}
	for range c.IntN(3) {
		r.Headers = append(r.Headers, record.HeaderKV{Key: c.of("source", "content-type"), Value: c.bytes()})
	}
	return r
}

func (c generator) literal() string { return strconv.Quote(c.text()) }

func (c generator) member() string {
	return c.of("json", "json.id", "json.a", "json.b", `json["id"]`, "json.a.b", "json.a[0]", "json.tags[1]", "json.nothing",
		"headers.source", `headers["content-type"]`, "key", "value", "text",
		"json.id.lowerAscii()", "value.lowerAscii()", "key.upperAscii()", "headers.source.lowerAscii()")
}

func (c generator) expression(depth int) string {
	if depth > 0 {
		switch c.IntN(6) {
		case 0:
			return "(" + c.expression(depth-1) + " && " + c.expression(depth-1) + ")"
		case 1:
			return "(" + c.expression(depth-1) + " || " + c.expression(depth-1) + ")"
		case 2:
			return "!" + c.expression(depth-1)
		case 3:
			return fmt.Sprintf("(%s ? %s : %s)", c.expression(depth-1), c.expression(depth-1), c.expression(depth-1))
		}
	}
	switch c.IntN(17) {
	case 14:
		return c.of("text", "text.lowerAscii()", "text.upperAscii()", "value.lowerAscii()", "json.a.lowerAscii()") +
			c.of(".contains(", ".contains(", ".startsWith(", ".endsWith(") + strconv.Quote(c.of(c.text(), "source=", "E=A", "e=order", "\n", "=", "ID", "ORDER", "ller", "\xff")) + ")"
	case 15:
		return c.of("text", "value", "json.id", "headers.source") + `.matches("(?i)` + c.of("ORDER-17", "müller", "Ask", "é", "a.*B", "K", `\\\\`) + `")`
	case 16:
		return fmt.Sprintf("(%s %s)", c.of("json.a", "json.b", "json.id", "json.a[0]", "json.tags[1]"),
			c.of("== 4711", "== 4700", "== 0", "== -12", "== 9007199254740993", "in [4711, 12]", "!= 4711"))
	case 0, 1, 2:
		return "(" + c.member() + c.of(" == ", " == ", " != ") + c.literal() + ")"
	case 3:
		return "(" + c.literal() + " == " + c.member() + ")"
	case 4:
		return c.member() + c.of(".contains(", ".startsWith(", ".endsWith(") + c.literal() + ")"
	case 5:
		return c.member() + `.matches("` + c.of("order", "^a", "(a|b)", "a+", "(?i)ORDER", "r-[0-9]+", "o.*17", "é", "x?") + `")`
	case 6:
		return fmt.Sprintf("(%s in [%s, %s])", c.member(), c.literal(), c.literal())
	case 7:
		return "(" + c.literal() + " in " + c.of("json", "json.a", "json.tags", "headers") + ")"
	case 8:
		return c.of("has(json.id)", "has(json.tags)", "has(json.a.b)", "has(headers.source)")
	case 9:
		return fmt.Sprintf("%s.exists(%s, %s == %s)", c.of("json.a", "json", "json.tags", "headers"), "key", "key", c.literal())
	case 10:
		return "json.tags.exists(t, t.id == " + c.literal() + ")"
	case 11:
		return "(" + c.of("json.a", "json.b", "json.id", "json.a[0]") + c.of(" == ", " < ", " >= ") + c.of("1", "1.5", "2", "9007199254740992") + ")"
	case 12:
		return "(" + c.of("offset", "timestamp", "partition") + c.of(" == ", " < ", " <= ", " > ", " >= ") + c.of("0", "2", "3", "1002", "1004") + ")"
	}
	return "(" + c.of("2", "1002") + c.of(" == ", " < ", " <= ", " > ", " >= ") + c.of("offset", "timestamp", "partition") + ")"
}

// celReason returns the error text of CEL's own evaluation.
func celReason(f *Filter, partition int32, r *record.Record) string {
	f.vars.reset(partition, r)
	result, _, err := f.query.Where.program.Eval(&f.vars)
	if err != nil {
		return (&evalError{f.query.Where, err}).Error()
	}
	if _, ok := result.(types.Bool); !ok {
		return errNoBoolean.Error()
	}
	return ""
}

// evalReference evaluates a record without the prefilter and the fast path: all of it
// is decoded, and CEL alone decides.
func evalReference(e *Expression, topic string, partition int32, r *record.Record) (bool, error) {
	headers := make(map[ref.Val]ref.Val)
	asText := func(b []byte) string { return string([]rune(string(b))) }
	lines := []string{asText(r.Key)}
	addUnescaped := func(prefix string, part []byte) {
		for decoded := range decodings(part) {
			lines = append(lines, prefix+asText(decoded))
		}
	}
	addUnescaped("", r.Value)
	addUnescaped("", r.Key)
	for _, h := range r.Headers {
		addUnescaped(asText([]byte(h.Key))+"=", h.Value)
	}
	lines = append(lines, asText(r.Value))
	for _, h := range r.Headers {
		headers[types.String(h.Key)] = textOf(h.Value)
		lines = append(lines, asText([]byte(h.Key))+"="+asText(h.Value))
	}
	result, _, err := e.program.Eval(map[string]any{
		"topic": topic, "partition": int64(partition), "offset": r.Offset, "timestamp": r.Timestamp,
		"key": textOf(r.Key), "value": textOf(r.Value), "json": decoded(r.Value),
		"headers": types.NewRefValMap(types.DefaultTypeAdapter, headers), "text": strings.Join(lines, "\n"),
	})
	if err != nil {
		return false, err
	}
	if matched, ok := result.(types.Bool); ok {
		return bool(matched), nil
	}
	return false, errNoBoolean
}

func TestFastPathsAgreeWithCEL(t *testing.T) {
	const size = 6
	batches := long.Size(200, 2000)
	c := generator{rand.New(rand.NewPCG(1, 2))}
	matched, failed, skipped, left, tested := 0, 0, 0, 0, 0
	for range batches {
		where := c.expression(2)
		e, err := Compile(where)
		if err != nil {
			continue // as a number compared with a key
		}
		if e.fast != nil {
			tested++
		}
		partition := int32(c.IntN(4))
		b := record.NewBuilder([]record.Codec{record.CodecNone, record.CodecNone, record.CodecZstd}[c.IntN(3)])
		records := make([]*record.Record, size)
		for i := range records {
			records[i] = c.record(int64(i))
			b.Append(records[i].Timestamp, records[i].Key, records[i].Value, records[i].Headers)
		}
		stored := b.Build(nil)
		h, err := record.ParseHeader(stored)
		if err != nil {
			t.Fatal(err)
		}
		q := Query{Where: e}
		fresh, quick := q.Filter("orders"), q.Filter("orders")
		quick.succeeded, quick.evaluated = true, prefilterAfter
		skipFresh, skipQuick := fresh.Skip(partition, stored, &h), quick.Skip(partition, stored, &h)
		for _, r := range records {
			want, wantErr := evalReference(e, "orders", partition, r)
			got, err := fresh.Match(partition, r)
			if got != want || (err != nil) != (wantErr != nil) {
				t.Fatalf("%s for %q %q %q: %v, %v; plainly %v, %v", where, r.Key, r.Value, r.Headers, got, err, want, wantErr)
			}
			if err != nil && err.Error() != celReason(fresh, partition, r) {
				t.Fatalf("%s for %q %q %q: %v, but CEL says %s", where, r.Key, r.Value, r.Headers, err, celReason(fresh, partition, r))
			}
			if skipFresh && (want || wantErr != nil) {
				t.Fatalf("%s: the batch of %q %q %q is skipped; plainly %v, %v", where, r.Key, r.Value, r.Headers, want, wantErr)
			}
			got, err = quick.Match(partition, r)
			if got != want || (err != nil && wantErr == nil) || (skipQuick && (got || err != nil)) {
				t.Fatalf("%s for %q %q %q, quickly: %v, %v, skipped %v; plainly %v, %v", where, r.Key, r.Value, r.Headers, got, err, skipQuick, want, wantErr)
			}
			if want {
				matched++
			}
			if wantErr != nil {
				failed++
			}
			if wantErr != nil && err == nil {
				left++
			}
		}
		if skipQuick {
			skipped++
		}
	}
	t.Logf("%d matches, %d failures, %d of them left out, %d batches skipped, %d simple expressions", matched, failed, left, skipped, tested)
	if tested < batches/4 || matched < batches/2 || failed < batches/2 || skipped < batches/20 || left < batches/20 {
		t.Errorf("%d matches, %d failures, %d of them left out, %d batches skipped: too few to say anything", matched, failed, left, skipped)
	}
}

// Compile reads what anybody types into the address bar.
func FuzzCompile(f *testing.F) {
	c := generator{rand.New(rand.NewPCG(3, 4))}
	for range 50 {
		f.Add(c.expression(2))
	}
	for _, where := range []string{
		`json.list.exists(x, x.id == 1)`, `json.total / 0 > 1`, "json.`a b`", `json["a"][0].b`, `size(json) + 1 == 2`, `json.map(k, json[k]) == []`,
		`timestamp(timestamp / 1000).getFullYear() == 2026`, `jsn.x`, `value like "x"`, `json.id = "x`, `"\xff" == key`, `b"a" == bytes(key)`,
		`json.a.a`,
	} {
		f.Add(where)
	}
	records := make([]*record.Record, 8)
	for i := range records {
		records[i] = c.record(int64(i))
	}
	f.Fuzz(func(t *testing.T, where string) {
		e, err := Compile(where)
		if err != nil {
			var syntax *SyntaxError
			if !errors.As(err, &syntax) || err.Error() == "" {
				t.Fatalf("%q: %v", where, err)
			}
			return
		}
		q := Query{Where: e}
		filter := q.Filter("orders")
		for _, r := range records {
			matched, err := filter.Match(0, r)
			reason := celReason(filter, 0, r)
			if reason == errCost.Error() {
				continue // a simple part may have decided before
			}
			if err != nil && strings.HasSuffix(reason, " does not exist") && strings.Contains(err.Error(), " has no ") {
				continue // the path repeats a name, and only the simple evaluator knows which one is missing
			}
			if (err == nil) != (reason == "") || err != nil && err.Error() != reason || strings.HasPrefix(reason, "internal error") {
				t.Fatalf("%q for %q: %v, %v, but CEL says %q", where, r.Value, matched, err, reason)
			}
		}
	})
}
