package jsonschema

import (
	"strings"
	"testing"
)

func TestPatternsBeyondRE2(t *testing.T) {
	const email, mismatch, unsupported = `{"pattern":"^(?!\\.)(?!.*\\.\\.)(?=.*[@)])([a-z.]|@)+$"}`, "does not match", "patterns use RE2"
	for _, c := range []struct{ schema, document, want string }{
		{email, `"a.b@c"`, ""},
		{email, `".a@c"`, mismatch},
		{email, `"a..b@c"`, mismatch},
		{email, `"ab"`, mismatch},
		{email, `"A@c"`, mismatch},
		{`{"pattern":"^(?!a|b)"}`, `"cb"`, ""},
		{`{"pattern":"^(?!a)b|a"}`, `"a"`, unsupported},
		{`{"pattern":"^(?=a(?!b))"}`, `"a"`, unsupported},
		{`{"pattern":"(?<!a)b"}`, `1`, ""},
		{`{"pattern":"\\p{Emoji_Component}"}`, `"a"`, unsupported},
		{`{"pattern":"^a{1,2048}$"}`, `"a"`, unsupported},
		{`{"not":{"pattern":"(a)\\1"}}`, `"aa"`, unsupported},
		{`{"patternProperties":{"a(?=b)":false}}`, `{"ab":1}`, unsupported},
	} {
		got := message(mustParse(t, c.schema).Validate([]byte(c.document)))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s with %s: want %q, got %q", c.schema, c.document, c.want, got)
		}
	}
}

func TestCompareUnsupportedPatterns(t *testing.T) {
	for _, c := range []struct {
		reader, writer string
		compatible     bool
	}{
		{`{"pattern":"a(?!b)"}`, `{"pattern":"a(?!b)","maxLength":3}`, true},
		{`{"pattern":"a(?!b)","enum":["a"]}`, `{"pattern":"a(?!b)","enum":["a","ac"]}`, false},
		{`{"patternProperties":{"a(?!b)":false}}`, `{"properties":{"a":{}},"additionalProperties":false}`, false},
	} {
		if got := mustParse(t, c.reader).Incompatibilities(mustParse(t, c.writer), "R", "W"); (got == nil) != c.compatible {
			t.Errorf("%s: got %q", c.reader, got)
		}
	}
}
