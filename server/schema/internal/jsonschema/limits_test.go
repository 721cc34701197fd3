package jsonschema

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// list repeats a template, with @ as the index and + as the next one.
func list(n int, template string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(strings.ReplaceAll(template, "@", strconv.Itoa(i)), "+", strconv.Itoa(i+1))
	}
	return strings.Join(items, ",")
}

func nest(n int, before, inner, after string) string {
	return strings.Repeat(before, n) + inner + strings.Repeat(after, n)
}

func chain(n int, link, last string) string {
	return `{"$ref":"#/d0",` + list(n, `"d@":`+link) + `,"d` + strconv.Itoa(n) + `":` + last + `}`
}

func TestSchemaLimits(t *testing.T) {
	for want, text := range map[string]string{
		"limit is 1048576":  `{}` + strings.Repeat(" ", codec.MaxSchemaBytes),
		"depth limit":       nest(codec.MaxDepth, `{"not":`, `{}`, `}`),
		"levels deep":       chain(codec.MaxDepth, `{"$ref":"#/d+"}`, `{}`),
		"100000 subschemas": chain(40, `{"allOf":[{"$ref":"#/d+"},{"$ref":"#/d+"}]}`, `{}`),
		"10000 subschemas":  `{"allOf":[` + list(maxSubschemas, `{}`) + `]}`,
		"targets times":     chain(3000, `{"items":{"$ref":"#/d+"}}`, `{}`),
		"nested targets":    `{"$ref":"#/not","not":` + nest(90, `{"not":`, `{"allOf":[`+list(3000, `{}`)+`]}`, `}`) + `}`,
		"a path in it":      `{"properties":{"` + strings.Repeat("a", maxLocationBytes) + `":{}}}`,
		"paths of its":      nest(90, `{"items":`, `{"allOf":[`+list(20000, `1`)+`]}`, `}`),
		"its enums":         `{"enum":[` + list(1000, `[@]`) + `]}`,
		"exponent":          `{"minimum":1e999999999}`,
		"maxLength is":      `{"maxLength":18446744073709551616}`,
		"limit is 8192":     `{"pattern":"` + strings.Repeat("a", maxPatternBytes+1) + `"}`,
		"patterns expand":   `{"pattern":"` + strings.Repeat("a{1000}", 1000) + `"}`,
	} {
		if _, err := Parse(codec.Source{Text: text}); !errors.Is(err, codec.ErrLimit) || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestDocumentLimits(t *testing.T) {
	const twice = `[{"$ref":"#"},{"$ref":"#"}]`
	colliding := "[0]"
	for range 13 {
		colliding = strings.ReplaceAll(colliding, "]", ",1]") + "," + strings.ReplaceAll(colliding, "]", ",-1]")
	}
	deep := nest(codec.MaxDepth, "[", "1", "]")
	for _, c := range []struct{ schema, document, want string }{
		{`{"items":{"$ref":"#"}}`, deep, ""},
		{`{}`, "[" + deep + "]", "depth limit"},
		{`{}`, "[" + strings.Repeat("0,", codec.MaxValues) + "0]", "1048576 values"},
		{`{"minimum":0}`, "1e-99999999999999999999", "exponent"},
		{`{"minimum":0}`, strings.Repeat("1", maxNumberLength+1), "401 characters"},
		{`{"items":{"allOf":` + twice + `}}`, deep, "steps"},
		{`{"type":"array","items":{"anyOf":` + twice + `}}`, deep, "steps"},
		{`{"not":{"$ref":"#/x"},"x":{"items":{"allOf":[{"$ref":"#/x"},{"$ref":"#/x"}]}}}`, deep, "steps"},
		{`{"pattern":"` + strings.Repeat(".{1000}", 20) + `b"}`, `"` + strings.Repeat("a", 1<<20) + `"`, "steps"},
		{`{"items":{"pattern":"^[a-z]{1,1000}$"}}`, "[" + list(300, `"`+strings.Repeat("a", 500)+`"`) + "]", ""},
		{`{"uniqueItems":true}`, "[" + colliding + "]", "steps"},
		{`{"not":{"format":"ipv4"}}`, `"` + strings.Repeat(".", maxFormatBytes+1) + `"`, "limit for the format"},
		{`{"uniqueItems":true,"items":{"enum":[` + list(10000, "@") + `]}}`, "[" + list(10000, "@") + "]", ""},
		{`{"oneOf":[` + list(9, `{"required":["op"],"properties":{"arg":{"$ref":"#"},"op":{"const":@}}}`) + `]}`,
			nest(90, `{"op":8,"arg":`, `{"op":0}`, `}`), ""},
	} {
		got := message(mustParse(t, c.schema).Validate([]byte(c.document)))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%.80s: want %q, got %q", c.schema, c.want, got)
		}
	}
}

func TestComparisonLimits(t *testing.T) {
	const fork, link = `{"properties":{"a":{"$ref":"#/d+"},"b":{"$ref":"#/d+"}}}`, `{"items":{"$ref":"#/d+"}}`
	const event = `{"type":"object","properties":{"kind":{"const":@}}}`
	for _, c := range []struct {
		reader, writer, want string
		count                int
	}{
		{chain(60, fork, `{"maximum":1}`), chain(60, fork, `{}`), "#/d60: R has maximum 1", 1},
		{`{"oneOf":[` + list(1001, event) + `]}`, `{"oneOf":[` + list(1000, event) + `]}`, "", 0},
		{`{"required":[` + list(100, `"@"`) + `]}`, `{}`, "R requires", codec.MaxIncompatibilities},
		{chain(150, link, `{"$ref":"#"}`), chain(151, link, `{"$ref":"#"}`), "exceeds the limit", 1},
	} {
		got := mustParse(t, c.reader).Incompatibilities(mustParse(t, c.writer), "R", "W")
		if len(got) != c.count || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%.80s: got %q", c.reader, got)
		}
	}
}
