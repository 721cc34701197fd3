package logheader

import (
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/storage/record"
)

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
		got, err := DecodeHeader(Header, tt.line)
		if err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%q: %q, %v", tt.line, got, err)
		}
	}
	for _, bad := range []string{"Name=:!:", ":?:=x", "Name=:AAE:"} {
		if _, err := DecodeHeader(Header, bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
	for line, hint := range map[string]string{
		"trace: abc": "write trace=abc", "trace:  a=b": "write trace=a=b", "a:b: c": "write a:b=c",
	} {
		if _, err := DecodeHeader(Header, line); err == nil || !strings.HasSuffix(err.Error(), hint) {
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
			got, err := DecodeHeader(Header, line)
			if err != nil || !reflect.DeepEqual(got, h) {
				t.Fatalf("%q became %q as %q: %v", h, got, line, err)
			}
		}
	})
}

func TestJoinedLogHeaders(t *testing.T) {
	for line, want := range map[string]string{
		"source=:d2Vi:, tenant=:Nw==:": "source=web|tenant=7",
		"a=::,\t:w6Q=:=:eA==: ,a=::":   "a=|ä=x|a=",
		"accept=a, b=c":                "accept=a, b=c",
		"a=x, b=:eA==:":                "a=x, b=:eA==:",
		"a=:eA==:, b":                  "a=:eA==:, b",
		"a,b=:eA==:":                   "a,b=x",
		"a=:eA==:, b=:!:":              "",
	} {
		headers, err := AppendHeaders(nil, []string{line})
		var got []string
		for _, h := range headers {
			got = append(got, h.Key+"="+string(h.Value))
		}
		if (err != nil) != (want == "") || err == nil && strings.Join(got, "|") != want {
			t.Errorf("%q: %q, %v; want %q", line, got, err, want)
		}
	}
}
