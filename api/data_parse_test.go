package api

import (
	"net/url"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/storage/record"
)

// collected is a sink that keeps what it is given.
type collected struct {
	known  []string
	values map[string]string
}

func (c *collected) Names() []string { return c.known }

func (c *collected) Set(name, value string) error {
	c.values[name] = value
	return nil
}

// FuzzQuery holds the parser against net/url: what it accepts, net/url reads
// the same, each name once.
func FuzzQuery(f *testing.F) {
	for _, seed := range []string{
		"", "key=u1&partition=0", "offset=5&end=6&limit=1", "key=%00%ff+a", "clamp", "key=%zz", "key=a&key=b", "a;b=c", "&&key=1&",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		got := collected{known: append(recordParams, partitionParamNames...), values: map[string]string{}}
		if len(got.known) > 32 {
			t.Fatal("the sink has too many names")
		}
		if err := request.ParseQuery(raw, &got); err != nil {
			return
		}
		want, err := url.ParseQuery(raw)
		if err != nil && !strings.Contains(raw, ";") { // net/url refuses semicolons, we take them as text
			t.Fatalf("accepted %q, net/url: %v", raw, err)
		}
		for name, values := range want {
			if name != "" && (len(values) != 1 || got.values[name] != values[0]) {
				t.Fatalf("%q: %s is %q, net/url has %q", raw, name, got.values[name], values)
			}
		}
	})
}

func TestLogHeaders(t *testing.T) {
	tests := []struct {
		line string
		want record.HeaderKV
	}{
		{"Name=value", record.HeaderKV{Key: "Name", Value: []byte("value")}},
		{"Name=a=b", record.HeaderKV{Key: "Name", Value: []byte("a=b")}},
		{"Name=", record.HeaderKV{Key: "Name", Value: []byte{}}},
		{"Name", record.HeaderKV{Key: "Name"}},
		{"Name=:AAEC:", record.HeaderKV{Key: "Name", Value: []byte{0, 1, 2}}},
		{"Name=::", record.HeaderKV{Key: "Name", Value: []byte{}}},
		{"Name=:x", record.HeaderKV{Key: "Name", Value: []byte(":x")}},
		{":w6Q=:=x", record.HeaderKV{Key: "ä", Value: []byte("x")}},
		{":w6Q=:", record.HeaderKV{Key: "ä"}},
		{":x=1", record.HeaderKV{Key: ":x", Value: []byte("1")}},
		{"=v", record.HeaderKV{Key: "", Value: []byte("v")}},
	}
	for _, tt := range tests {
		got, err := decodeHeader(tt.line)
		if err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%q: %q, %v", tt.line, got, err)
		}
	}
	for _, bad := range []string{"Name=:!:", ":?:=x", "Name=:AAE:"} {
		if _, err := decodeHeader(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
	for line, hint := range map[string]string{
		"trace: abc": "write trace=abc", "trace:  a=b": "write trace=a=b", "a:b: c": "write a:b=c",
	} {
		if _, err := decodeHeader(line); err == nil || !strings.HasSuffix(err.Error(), hint) {
			t.Errorf("%q: %v, want %s", line, err, hint)
		}
	}
}

func anyBytes(t *rapid.T, label string) []byte {
	b := rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, label)
	if rapid.Bool().Draw(t, label+" null") {
		return nil
	}
	return append([]byte{}, b...)
}

func anyHeaders(t *rapid.T) []record.HeaderKV {
	var headers []record.HeaderKV
	for range rapid.IntRange(0, 3).Draw(t, "headers") {
		headers = append(headers, record.HeaderKV{Key: rapid.String().Draw(t, "name"), Value: anyBytes(t, "header")})
	}
	return headers
}

func TestLogHeadersRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for _, h := range anyHeaders(t) {
			line := string(encodeHeader(nil, &h))
			if strings.ContainsAny(line, "\r\n\x00") || strings.TrimSpace(line) != line {
				t.Fatalf("%q can't be a header", line)
			}
			got, err := decodeHeader(line)
			if err != nil || !reflect.DeepEqual(got, h) {
				t.Fatalf("%q became %q as %q: %v", h, got, line, err)
			}
		}
	})
}
