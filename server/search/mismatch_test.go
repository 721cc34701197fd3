package search

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func filterOf(t *testing.T, where string) *Filter {
	t.Helper()
	e, err := Compile(where)
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	return (&Query{Where: e}).Filter("t")
}

func TestMismatchIsReportedIfItDecides(t *testing.T) {
	const row = `{"id":"2","n":2,"price":"9.50","paid":"TRUE","ok":true,"name":"Ada","ids":["1","2"],"ns":[1,2],"items":[{"qty":"3"}]}`
	const id, n = `json.id: the string "2" does not equal the number 2`, `json.n: the number 2 does not equal the string "2"`
	for _, tt := range []struct {
		where   string
		matches bool
		want    string
	}{
		{`json.id == 2`, false, id},
		{`json.id != 2`, true, id},
		{`json.id in [1, 2]`, false, id},
		{`!(json.id in [1, 2])`, true, id},
		{`2 == json.id`, false, `json.id: the number 2 does not equal the string "2"`},
		{`json.n == "2"`, false, n},
		{`"2" == json.n`, false, `the number 2; remove the quotes in the expression`},
		{`json.id in [2]`, false, `the number 2; add quotes in the expression, or import CSV`},
		{`json.n in ["2", "x"]`, false, n},
		{`json.price == 9.5`, false, `the string "9.50"`},
		{`json.paid == true`, false, `the string "TRUE" does not equal the boolean true`},
		{`json.ok != "true"`, true, `the boolean true`},
		{`2 in json.ids`, false, `json.ids: the number 2`},
		{`"2" in json.ns`, false, `json.ns: the string "2"`},
		{`json.items[0].qty == 3`, false, `json.items[0].qty: the string "3"`},
		{`json.items.exists(i, i.qty == 3)`, false, `i.qty: the string "3"`},
		{`json.id == json.n`, false, id},
		{`json.id == 2 && json.paid == true`, false, id},
		{`json.id == 2 && json.price > 5`, false, id},
		{`json.id == "2" && json.n == 2 && json.ok == true`, true, ""},
		{`json.id == 2 || json.id == "2"`, true, ""},
		{`json.id in [2, "2"]`, true, ""},
		{`json.id == 2 && json.name == "Bob"`, false, ""},
		{`json.id == 3`, false, ""},
		{`json.name != 2`, true, ""},
		{`json.price == "9.5"`, false, ""},
		{`json.id != null && "id" in json`, true, ""},
		{`int(json.id) == 2`, true, ""},
		{`type(json.id) == int && json.id == 2`, false, ""},
	} {
		f, r := filterOf(t, tt.where), &record.Record{Value: []byte(row)}
		if matched, err := f.Match(0, r); matched != tt.matches || err != nil {
			t.Errorf("%s: %v, %v", tt.where, matched, err)
		}
		if got := f.Mismatch(); (got == nil) != (tt.want == "") || got != nil && !strings.Contains(got.Error(), tt.want) {
			t.Errorf("%s: the mismatch is %v, want %q", tt.where, got, tt.want)
		}
		if _, _ = f.Match(0, &record.Record{Value: []byte(`{}`)}); f.Mismatch() != nil {
			t.Errorf("%s: the next record has the mismatch too", tt.where)
		}
	}
}

func TestShortcutsDoNotHideAMismatch(t *testing.T) {
	for where, value := range map[string]string{
		`json.id == 42`: `{"id":"42"}`, `json.id == "42"`: `{"id": 42}`, `json.id == true`: `{"id":"True"}`, `json.id == "True"`: `{"id":true}`,
		`json.id == "2.5"`: `{"id":2.50}`, `json.id == "2.50"`: `{"id":2.5}`,
	} {
		f, r := filterOf(t, where), &record.Record{Value: []byte(value)}
		f.succeeded, f.evaluated = true, prefilterAfter
		if _, _ = f.Match(0, r); f.Mismatch() == nil {
			t.Errorf("%s: the prefilter hides %s", where, value)
		}
		var p Probe
		p.Reset(0, r)
		term := f.query.Where.terms()[0]
		got, _ := p.Value(&term)
		if rejected, _ := p.Rejects(f.query.Where); rejected || string(got) != term.Values[0] {
			t.Errorf("%s: the index hides %s", where, value)
		}
	}
}
