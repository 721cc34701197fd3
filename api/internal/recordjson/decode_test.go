package recordjson

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
)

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
		`{"offsets":[{"topc":"t"}]}`:  "topc: unknown field; did you mean topic? The elements of offsets have that field",
	} {
		_, err := Decode([]byte(body), &v)
		if p, _ := problem.From(err); p.Code != problem.CodeUnknownField || p.Detail != want {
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
		_, err := Decode(data, &v)
		if err == nil && !json.Valid(withoutBOM(data)) {
			t.Errorf("accepted %q, which is not JSON", data)
		}
		if p, _ := problem.From(err); err != nil && p.Status != http.StatusBadRequest {
			t.Errorf("%q: %v is no bad request", data, err)
		}
	})
}

func TestStrayQuoteIsNotBlamedOnAField(t *testing.T) {
	_, err := Decode([]byte(`{"partitions":3.0}"`), new(struct{ Partitions int32 }))
	if p, _ := problem.From(err); p.Code != problem.CodeInvalidJSON {
		t.Errorf("got %s: %s", p.Code, p.Detail)
	}
}

func TestDecodeNormalizesOrRejects(t *testing.T) {
	for body, want := range map[string]string{
		`{"a":10.0,"b":[1e3,-2.50E+1,0.0],"c":"1.0 \" 2.0\u002B"}`:      `{"a":10,"b":[1000,-25,0],"c":"1.0 \" 2.0+"}`,
		`{"timestamp":1797465600.25,"a":{"timestamp":[1797465600.25]}}`: `{"timestamp":1797465600250,"a":{"timestamp":[1797465600.25]}}`,

		`[1.5,1e-1,1e99,10e-1, 5]`: `[1.5,1e-1,1e99,1,5]`,
		`9223372036854775807.0`:    `9223372036854775807`,
		`9223372036854775808.0`:    `9223372036854775808.0`,
		`[{"a":{"a":1}},{"a":1}]`:  `[{"a":{"a":1}},{"a":1}]`,
		`{"a":{},"\u0061":1}`:      "a: duplicate field",
		`{"a":1,"A":1}`:            "A: duplicate field (also given as a)",
		`"7.0`:                     "the JSON document is truncated",
		`{} {`:                     "unexpected data after the JSON document",
		`[1.]`:                     "at byte 3: invalid character ']' in numeric literal",
		`[01.0]`:                   "at byte 2: invalid character '1' after array element",
		`{"a": 1.0, "b": x}`:       "at byte 16: invalid character 'x' looking for beginning of value",

		strings.Repeat("[", maxJSONDepth+1): "the document nests deeper than 32 levels",
	} {
		got, err := Decode([]byte(body), new(any))
		if p, _ := problem.From(err); err != nil {
			got = []byte(p.Detail)
		}
		if strings.TrimSpace(string(got)) != want {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
}

func TestTypeErrorsNameOnlyFields(t *testing.T) {
	for body, want := range map[string]string{
		`{"configs":{"retention.ms":1}}`: "configs",
		`{"jobs":[{},{"Offset":"1"}]}`:   "jobs.offset",
		`{"jobs":["a"]}`:                 "jobs",
	} {
		var v struct {
			Configs map[string]*string `json:"configs"`
			Jobs    *[]struct {
				Offset int64 `json:"offset"`
			} `json:"jobs"`
		}
		_, err := Decode([]byte(body), &v)
		if p, _ := problem.From(err); p.Members.Field != want {
			t.Errorf("%s: the field is %q, want %q", body, p.Members.Field, want)
		}
	}
}

func TestTimesAndBase64AreExplained(t *testing.T) {
	for body, want := range map[string]string{`{"at":1}`: "RFC 3339", `{"data":"!"}`: "base64"} {
		var v struct {
			At   time.Time `json:"at"`
			Data []byte    `json:"data"`
		}
		_, err := Decode([]byte(body), &v)
		if p, _ := problem.From(err); p.Code != problem.CodeInvalidJSON || !strings.Contains(p.Detail, want) {
			t.Errorf("%s: %v, want %s", body, err, want)
		}
	}
}
