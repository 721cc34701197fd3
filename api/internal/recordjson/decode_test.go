package recordjson

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// Whole numbers are whole in each spelling, and nothing else is changed.
func TestWholeNumbers(t *testing.T) {
	for doc, want := range map[string]string{
		`{"a":10.0,"b":[1e3,-2.50E+1,0.0],"c":"1.0 \" 2.0"}`: `{"a":10,"b":[1000,-25,0],"c":"1.0 \" 2.0"}`,
		`[1.5,1e-1,1e99,1.,10e-1, 5]`:                        `[1.5,1e-1,1e99,1.,1, 5]`,
		`7.0`:                                                `7`, `"7.0`: `"7.0`, `[01.0]`: `[01.0]`, `9223372036854775807.0`: `9223372036854775807`,
		`9223372036854775808.0`: `9223372036854775808.0`,
	} {
		if got := string(wholeNumbers([]byte(doc))); got != want {
			t.Errorf("%s became %s, want %s", doc, got, want)
		}
	}
}

func TestFieldAtAnotherLevel(t *testing.T) {
	var v struct {
		Group   string `json:"group"`
		Offsets []struct {
			Topic string `json:"topic"`
		} `json:"offsets"`
	}
	for body, want := range map[string]string{
		`{"topic":"t"}`:               "topic: unknown field; a field of that name exists at another level of the document",
		`{"offsets":[{"group":"g"}]}`: "group: unknown field; a field of that name exists at another level of the document",
		`{"offsets":[{"topc":"t"}]}`:  "topc: unknown field; did you mean topic?",
	} {
		if p, _ := problem.From(decodeStrict([]byte(body), &v)); p.Code != problem.CodeUnknownField || p.Detail != want {
			t.Errorf("%s: %s: %s; want %s", body, p.Code, p.Detail, want)
		}
	}
}

func FuzzStrictJSON(f *testing.F) {
	for _, s := range []string{`{"name":"t"}`, `{"a":{"b":[1,{"c":null}]}}`, `[[`, `{"a":1,"a":2}`, "\xff", `{"x":1e999}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var v struct {
			Name    string            `json:"name"`
			Count   int32             `json:"count"`
			Configs map[string]string `json:"configs"`
		}
		err := decodeStrict(data, &v)
		if err == nil && !json.Valid(data) {
			t.Errorf("accepted %q, which is not JSON", data)
		}
		if p, _ := problem.From(err); err != nil && p.Status != http.StatusBadRequest {
			t.Errorf("%q: %v is no bad request", data, err)
		}
	})
}
