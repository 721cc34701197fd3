package search

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/test/long"
)

func TestTerms(t *testing.T) {
	for where, want := range map[string]string{
		`"a" == key`:                      `key[][a]`,
		`key == "b" || key in ["a", "b"]`: `key[][a b]`,
		`headers["x"] == "a" && offset > 1 && json.a.b == true`: `headers["x"][a]json["a" "b"][true]`,
		`key == "a" || json.a == "a"`:                           ``,
		`key != "a"`:                                            ``,
		`!(key == "a")`:                                         ``,
		`json.a in ["a", null]`:                                 ``,
		`key.lowerAscii() == "a"`:                               ``,
	} {
		e, err := Compile(where)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, term := range e.terms() {
			got += fmt.Sprint(term.Field, term.Values)
		}
		if got != want {
			t.Errorf("%s has the terms %s, want %s", where, got, want)
		}
	}
}

func TestTermsExcludeOnlyWhatIsFalse(t *testing.T) {
	c := generator{rand.New(rand.NewPCG(3, 4))}
	excluded := 0
	for range long.Size(500, 5000) {
		where := c.of(c.expression(1), "json.a == "+c.of("-0.0", "1u", "4711.0", "1.5", "true", "18446744073709551615u")) +
			c.of("", " && "+c.expression(1))
		e, err := Compile(where)
		if err != nil {
			continue
		}
		var probe Probe
		for _, term := range e.terms() {
			for offset := range int64(100) {
				r := c.record(offset)
				probe.Reset(0, r)
				if value, found := probe.Value(&term); !found || slices.Contains(term.Values, string(value)) {
					continue
				}
				excluded++
				if matches, err := (&Query{Where: e}).Filter("t").Match(0, r); matches || err != nil {
					t.Fatalf("%s excludes %q %s %q, but its result is %v, %v", where, r.Key, r.Value, r.Headers, matches, err)
				}
			}
		}
	}
	if excluded < 1000 {
		t.Errorf("only %d records were excluded", excluded)
	}
}
