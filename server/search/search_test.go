package search

import (
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

const order = `{"id":"a","total":7000,"price":1.5,"list":[1,2,3],"none":null,"big":9007199254740993}`

func anOrder() *record.Record {
	return &record.Record{
		Offset: 42, Timestamp: 1797465600000, Key: []byte("u1"), Value: []byte(order),
		Headers: []record.HeaderKV{
			{Key: "source", Value: []byte("old")}, {Key: "source", Value: []byte("shop")},
			{Key: "content-type", Value: []byte("application/json")}, {Key: "raw", Value: []byte{0xff}},
		},
	}
}

func match(t *testing.T, where string, r *record.Record) (bool, error) {
	t.Helper()
	e, err := Compile(where)
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	q := Query{Where: e}
	return q.Filter("orders").Match(2, r)
}

func TestWhereMatches(t *testing.T) {
	for _, where := range []string{
		`topic == "orders" && partition == 2 && offset == 42 && timestamp == 1797465600000`,
		`key == "u1"`, `value.contains("7000")`, `value.matches("\"id\":\"[ab]\"")`,
		`json.id == "a"`, `json["id"] == "a"`, "json.`id` == 'a'", `json.total > 6000`, `json.total == 7000.0`,
		`json.total / 2 == 3500`, `json.price * 2.0 == 3.0`, `json.none == null`, `json.list == [1, 2, 3]`,
		`json.big == 9007199254740993`, `json.big != 9007199254740992`, `size(value) > 10`,
		`text == "u1\n" + value + "\nsource=old\nsource=shop\ncontent-type=application/json\nraw=\ufffd"`,
		`text.contains("source=shop") && text.lowerAscii().contains("e=old") && text.matches("(?i)RAW=.$")`,
		`headers.source == "shop"`, `headers["content-type"].startsWith("application/")`, `headers.raw == null`,
		`json.nothing == 1 || json.id == "a"`, `!(json.nothing == 1 && json.id == "b")`,
		`!has(json.nothing) && has(json.id) && !has(headers.nothing)`,
		`json.list.exists(x, x == 3) && json.list.all(x, x < 4)`,
	} {
		if matched, err := match(t, where, anOrder()); !matched || err != nil {
			t.Errorf("%s: %v, %v", where, matched, err)
		}
	}
}

func TestWhereDivides(t *testing.T) {
	r := anOrder()
	r.Value = []byte(`{"used":9.0,"size":10,"list":[1,3],"ms":1797465600500,"big":18014398509481986,"max":18446744073709551615}`)
	for _, where := range []string{
		`json.used / json.size > 0.8`, `json.used / 10 == 0.9`, `dyn(json.used) / 2 == 4.5`,
		`9 / json["size"] == 0.9`, `-json.used / 2 == -4.5`,
		`json.used * 100 / 8 == 112.5`, `json.used / json.size * 100 == 90`, `json.used / 2 + 1 == 5.5`, `json.used / 2 / 2 - 1 == 1.25`,
		`json.list.all(x, x / 2 > 0)`, `json.list.map(x, x / 2) == [0.5, 1.5]`, `(has(json.used) ? json.used : 0) / 2 == 4.5`,
		`json.big / 2 == 9007199254740993`, `json.max / 2 > 9e18`, `int(json.used / 2) == 4`, `string(json.used / 2) == "4.5"`,
		`json.list.filter(x, x > 1)[0] / 2 == 1.5`, `[json.used].all(x, x / 2 == 4.5)`, `int(json.used) / json.size == 0.9`,
		// CEL's own ints, and places that need an int, are truncated as in earlier releases.
		`offset / 10 == 4`, `7 / 2 == 3`, `size(json.list) / 3 == 0`, `int(json.used) / 2 == 4`, `json.used / 2 % 2 == 0`,
		`[3].exists(x, x / 2 == 1)`, `[1, 2, 3][json.list[0]] / 4 == 0`, `json.list.exists(x, [7].all(x, x / 2 == 3))`,
		`timestamp(json.ms / 1000).getFullYear() == 2026`, `json.list[json.used / 5] == 3`,
	} {
		if matched, err := match(t, where, r); !matched || err != nil {
			t.Errorf("%s: %v, %v", where, matched, err)
		}
	}
	for where, want := range map[string]string{
		`json.used / 0 > 1`: "division by zero", `json.list / 2 > 1`: "json.list and 2", `json.used / 2 + json.list > 1`: "incompatible types for +",
		`json.nothing / 2 > 1`: "json has no nothing",
	} {
		if _, err := match(t, where, r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", where, err, want)
		}
	}
}

func TestWhereFails(t *testing.T) {
	for _, tc := range []struct{ where, value, want string }{
		{`json.totl > 1`, order, "json has no totl"},
		{`json["totl"] > 1`, order, `json has no "totl"`},
		{`json[""]`, order, `json has no ""`},
		{`json.nothing.id == 1`, order, "json has no nothing"},
		{`json.none.id == 1`, order, "json.none has no id"},
		{`json.list[7] == 1`, order, "json.list has no 7"},
		{`[json.none.none][0] == 1`, order, "json.none.none does not exist"},
		{`json.list.exists(x, x.id == 1)`, order, "x has no id"},
		{`json.total > 1`, "hello", "value is not valid JSON"},
		{`json.total > 1`, "{\"total\":\"\xff\"}", "value is not valid JSON"},
		{`json.total > 1`, order + "}", "value is not valid JSON"},
		{`headers.nothing == "x"`, order, "headers has no nothing"},
		{`json.total`, order, "did not return true or false"},
		{`json.total > "5"`, order, `json.total and "5" have incompatible types for >`},
		{`json.total.contains("7")`, order, "json.total has the wrong type for contains"},
		{`json.id.getHours() == 1`, order, "json.id has the wrong type for getHours"},
		{`value.contains("x")`, "\xff", "value has the wrong type for contains"},
		{`json[json.long] == 1`, `{"long":"` + strings.Repeat("ä", 1000) + `"}`, "…"},
	} {
		r := anOrder()
		r.Value = []byte(tc.value)
		matched, err := match(t, tc.where, r)
		if matched || err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, %v; want %s", tc.where, matched, err, tc.want)
		} else if len(err.Error()) > 300 {
			t.Errorf("%s: a reason of %d bytes", tc.where, len(err.Error()))
		}
	}
	r := anOrder()
	r.Value = nil
	if _, err := match(t, `json.total > 1`, r); err == nil || err.Error() != "value is null" {
		t.Errorf("a tombstone: %v", err)
	}
}

// A reason is read when the reader's buffer holds other records.
func TestReasonsOutliveTheRecord(t *testing.T) {
	r := anOrder()
	_, err := match(t, `json[json.id] == 1`, r)
	for i := range r.Value {
		r.Value[i] = 'x'
	}
	if err == nil || err.Error() != "json has no json.id" && err.Error() != "no such key: a" {
		t.Errorf("%v", err)
	}
}

func TestOverLimit(t *testing.T) {
	many := strings.Repeat(`"a":1,`, maxEntries) + `"b":1`
	deep := strings.Repeat(`{"a":`, 200) + `"` + strings.Repeat("x", 10_000) + `"` + strings.Repeat("}", 200)
	for _, tt := range []struct {
		where, value string
		want         bool
	}{
		{`json.b == 1`, `{` + many + `}`, true},
		{`json.in1.b == 1`, `{"in1":{` + many + `}}`, true},
		{`size(json.in1) > 1`, `{"in1":{` + many + `}}`, true},
		{`json` + strings.Repeat(".a", 90) + ` != null`, deep, true},
		{`json.b == 1`, `{}`, false},
		{`json.b > 1`, `{"b":"text"}`, false},
		{`json.b == 1`, `text`, false},
	} {
		r := anOrder()
		r.Value = []byte(tt.value)
		if _, err := match(t, tt.where, r); err == nil || OverLimit(err) != tt.want {
			t.Errorf("%.40s for %.20s: %v", tt.where, tt.value, err)
		}
	}
}

func TestNothingRunsForLong(t *testing.T) {
	r := anOrder()
	big := strings.Repeat("a", 1<<20)
	r.Value = []byte(`{"text":"` + big + `","list":[` + strings.Repeat("1,", 2000) + `1]}`)
	for _, where := range []string{
		`json.list.exists(a, json.list.exists(b, json.list.exists(c, a + b + c == 4)))`,
		`value.matches("(a?){200}b")`,
		`[value].map(a, a + a).map(a, a + a).map(a, a + a).map(a, a + a).map(a, a + a).map(a, a + a).size() == 2`,
	} {
		if _, err := match(t, where, r); err == nil || err.Error() != errCost.Error() || !OverLimit(err) {
			t.Errorf("%s: %v", where, err)
		}
	}
	for _, where := range []string{
		`value.contains("b") || json.text.contains("ab") || !json.text.matches("ab+c") && json.text.lowerAscii().startsWith("a")`,
		`json.text == json.text && json.list.size() == 2001 && json.list.exists(x, x == 1)`,
	} {
		if matched, err := match(t, where, r); !matched || err != nil {
			t.Errorf("%s over a megabyte: %v, %v", where, matched, err)
		}
	}
	r.Value = []byte(strings.Repeat("[", 9000) + strings.Repeat("]", 9000))
	if _, err := match(t, `json == [json]`, r); err == nil || err.Error() != errTooDeep.Error() {
		t.Errorf("deep arrays: %v", err)
	}
	r.Value = []byte(`{` + strings.Repeat(`"":0,`, maxEntries) + `"a":0}`)
	if _, err := match(t, `json.a == 0`, r); err == nil || err.Error() != errTooManyFields.Error() {
		t.Errorf("many members: %v", err)
	}
}

// An expression of 4 KiB is compiled for anybody who asks.
func TestLongExpressions(t *testing.T) {
	for _, where := range []string{
		"json" + strings.Repeat(".a", 2040) + " == 1",
		"json" + strings.Repeat("[0]", 1300) + " == 1",
		"json.a == 1" + strings.Repeat(` || key == "a"`, 290),
		strings.Repeat("(", 2000),
		strings.Repeat("!", 4000) + "true",
		strings.Repeat("json.a.exists(x,", 250),
		strings.Repeat("[", 2040) + strings.Repeat("]", 2040),
	} {
		e, err := Compile(where)
		if err != nil {
			continue
		}
		q := Query{Where: e}
		if _, err := q.Filter("orders").Match(0, anOrder()); err != nil && len(err.Error()) > 300 {
			t.Errorf("%.20s…: a reason of %d bytes", where, len(err.Error()))
		}
	}
}

func TestCompileSaysWhatIsWrong(t *testing.T) {
	for _, tc := range []struct{ where, want string }{
		{``, "is empty"},
		{strings.Repeat(" ", MaxExpression) + "true", "the limit is 4096"},
		{`jsn.total > 1`, "at character 1: unknown variable jsn, did you mean json?"},
		{"json.id ==\n  \"é\" && jsn.x", "at character 21: unknown variable jsn, did you mean json?"},
		{`total > 1`, "at character 1: a field of the value needs the prefix json; try: json.total > 1"},
		{`total > 1 && key == 5`, `write json.total for a field of the value, or "total" for a string`},
		{`header.source == "x"`, "did you mean headers?"},
		{`value.includes("x")`, "did you mean contains?"},
		{`value.startswith("x")`, "did you mean startsWith?"},
		{`value.frobnicate()`, "unknown function frobnicate; the available functions include contains"},
		{`1 + 1`, "returns an integer, not true or false"},
		{`topic`, "returns a string, not true or false"},
		{`key == 5`, "== cannot be applied to a string and an integer; quote strings"},
		{`json.id.contains(5)`, "contains cannot be applied to an integer"},
		{`contains(value, "x")`, `as in value.contains("x")`},
		{`timestamp > timestamp("2026-01-01T00:00:00Z")`, "timestamp is in Unix milliseconds"},
		{`key.id == "x"`, "only json and headers have fields"},
		{`json.id ==`, "the expression is incomplete"},
		{`(json.id == "x"`, "the expression is incomplete"},
		{`json.id == "x")`, "unexpected ')'"},
		{`json.id = "x"`, "at character 9: write == instead of ="},
		{`json.id == “x”`, "use straight quotes"},
		{`json.id == "x`, "this quote is never closed"},
		{`json.a and json.b`, "write && instead of and"},
		{`json.a OR json.b`, "write || instead of OR"},
		{`not json.a`, "write ! instead of not"},
		{`value like "x"`, `write value.contains("x")`},
		{`json.in == "x"`, `json["in"]`},
		{`json.n == 18446744073709551615`, "the suffix u"},
		{`value.matches("(a")`, "invalid pattern in matches: missing closing )"},
		{`value.matches(key)`, "must be a string literal"},
		{`value.matches("(a{100}){10}b{900}")`, "smaller repeat counts"},
	} {
		_, err := Compile(tc.where)
		var syntax *SyntaxError
		if !errors.As(err, &syntax) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v; want %s", tc.where, err, tc.want)
		}
	}
}

func TestKeyMatchesItsBytes(t *testing.T) {
	for _, tc := range []struct {
		wanted, key []byte
		matches     bool
	}{
		{[]byte("u1"), []byte("u1"), true},
		{[]byte("u1"), []byte("u12"), false},
		{[]byte{}, []byte{}, true},
		{[]byte{}, nil, false},
		{nil, nil, false},
	} {
		q := Query{HasKey: true, Key: tc.wanted}
		if matched, err := q.Filter("t").Match(0, &record.Record{Key: tc.key}); matched != tc.matches || err != nil {
			t.Errorf("%q for %q: %v, %v", tc.key, tc.wanted, matched, err)
		}
	}
	if matched, err := new(Query).Filter("t").Match(0, &record.Record{}); !matched || err != nil {
		t.Errorf("no condition: %v, %v", matched, err)
	}
}

// stored is a batch of one record, and its header.
func stored(t testing.TB, codec record.Codec, r *record.Record) ([]byte, *record.Header) {
	t.Helper()
	b := record.NewBuilder(codec)
	b.Reset(r.Offset, 0)
	b.AppendAt(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers)
	batch := b.Build(nil)
	h, err := record.ParseHeader(batch)
	if err != nil {
		t.Fatal(err)
	}
	return batch, &h
}

func TestSkipByKey(t *testing.T) {
	batch, h := stored(t, record.CodecNone, anOrder())
	packed, packedHeader := stored(t, record.CodecZstd, anOrder())
	for key, want := range map[string]bool{"u1": false, "u2": true, "": false} {
		q := Query{HasKey: true, Key: []byte(key)}
		if got := q.Filter("t").Skip(0, batch, h); got != want {
			t.Errorf("a batch without %q is skipped: %v", key, got)
		}
		if q.Filter("t").Skip(0, packed, packedHeader) {
			t.Errorf("a compressed batch is skipped by its key")
		}
	}
}

// What a batch lacks decides at once where it can't hide a failure, and else
// when the expression is known to fit.
func TestSkipByWhatEveryMatchNeeds(t *testing.T) {
	batch, h := stored(t, record.CodecNone, anOrder())
	for _, tc := range []struct {
		where       string
		once, later bool
	}{
		{`json.id == "a"`, false, false},
		{`json.id == "b"`, false, true},
		{`"b" == json["id"]`, false, true},
		{`json.id.contains("xyz") && json.total > 1`, false, true},
		{`json.id == "b" || json.id == "c"`, false, true},
		{`json.id == "b" || json.total > 1`, false, false},
		{`json.id in ["b", "c"]`, false, true},
		{`json.id in ["b", "a"]`, false, false},
		{`json.list.exists(x, x.id == "b")`, false, true},
		{`json.id.matches("^(order)-[0-9]+$")`, false, true},
		{`json.id.matches("(?i)order")`, false, true},
		{`json.id.matches("(?i)A")`, false, false},
		{`json.total == 7000`, false, false},
		{`json.total == 471`, false, true},
		{`json.total == 0`, false, false},
		{`json.total in [471, 472]`, false, true},
		{`text.contains("xyz")`, true, true},
		{`text.contains("HOP")`, true, true},
		{`text.lowerAscii().contains("source=shop")`, false, false},
		{`text.upperAscii().contains("XYZ") && json.nothing > 1`, true, true},
		{`has(json.nothing)`, false, true},
		{`"b" in json.list`, false, true},
		{`json.id != "a"`, false, false},
		{`!(json.id == "b")`, false, false},
		{`value.contains("xyz")`, false, true},
		{`value == "xyz"`, true, true},
		{`key == "u2"`, true, true},
		{`key == "u2" && json.nothing > 1`, true, true},
		{`key == "u1"`, false, false},
		{`headers.source == "xyz"`, false, true},
		{`has(headers.nothing)`, true, true},
		{`"nothing" in headers`, true, true},
		{`"" in headers`, false, false},
		{`json.id == ""`, false, true},
		{`json.id.contains("")`, false, false},
		{`topic == "payments"`, true, true},
		{`partition == 3 && json.nothing > 1`, true, true},
		{`partition == 2`, false, false},
		{`offset < 42`, true, true},
		{`42 < offset`, true, true},
		{`offset >= 42 && offset <= 42`, false, false},
		{`timestamp > 1797465600000`, true, true},
		{`timestamp < 5`, false, false},
		{`[1].exists(timestamp, timestamp == 1)`, false, false},
	} {
		e, err := Compile(tc.where)
		if err != nil {
			t.Fatalf("%s: %v", tc.where, err)
		}
		q := Query{Where: e}
		f := q.Filter("orders")
		if got := f.Skip(2, batch, h); got != tc.once {
			t.Errorf("%s: at once %v", tc.where, got)
		}
		f.evaluated, f.succeeded = prefilterAfter, true
		if got := f.Skip(2, batch, h); got != tc.later {
			t.Errorf("%s: later %v", tc.where, got)
		}
	}
}

// A misspelt name fails for each record, however many there are. A name that
// fits is trusted after a while: then records without the text are left out.
func TestMisspeltNamesKeepFailing(t *testing.T) {
	r := anOrder()
	r.Value = []byte(`{"id":"a","text":"` + strings.Repeat("-", 64<<10) + `"}`)
	batch, h := stored(t, record.CodecNone, r)
	for where, fits := range map[string]bool{`json.id == "order-17"`: true, `json.di == "order-17"`: false} {
		e, err := Compile(where)
		if err != nil {
			t.Fatal(err)
		}
		q := Query{Where: e}
		f := q.Filter("orders")
		for range 2 * prefilterAfter / len(r.Value) {
			if _, err := f.Match(0, r); (err == nil) != fits {
				t.Fatalf("%s: %v", where, err)
			}
		}
		if got := f.Skip(0, batch, h); got != fits {
			t.Errorf("%s: skipped %v", where, got)
		}
		if _, err := f.Match(0, &record.Record{Value: []byte("hello")}); (err == nil) != fits {
			t.Errorf("%s for a value that is no JSON: %v", where, err)
		}
	}
}
