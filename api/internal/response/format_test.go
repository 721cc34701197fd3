package response

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
)

func TestAcceptFormat(t *testing.T) {
	tests := []struct {
		lines []string
		want  string // a format, or the code of the refusal
	}{
		{nil, "json"},
		{[]string{"*/*"}, "json"},
		{[]string{"application/json"}, "json"},
		{[]string{"text/event-stream"}, "sse"},
		{[]string{"application/x-ndjson"}, "ndjson"},
		{[]string{"application/ndjson"}, "ndjson"},
		{[]string{"application/vnd.kafka.recordbatch.v2"}, "recordbatch"},
		{[]string{"application/octet-stream"}, "value"},
		{[]string{"APPLICATION/X-NDJSON"}, "ndjson"},
		{[]string{"text/html,application/xhtml+xml,*/*;q=0.8"}, "json"},
		{[]string{"application/json;q=0.5, application/x-ndjson"}, "ndjson"},
		{[]string{"application/json;q=0.5", "application/x-ndjson;q=0.4"}, "json"},
		{[]string{"application/x-ndjson;q=0, */*"}, "json"},
		{[]string{"text/event-stream;q=0.2, application/x-ndjson;q=0.3"}, "ndjson"},
		{[]string{"application/*"}, "json"},
		{[]string{"text/*"}, "sse"},
		{[]string{"application/json;q=0, application/x-ndjson"}, "ndjson"},
		{[]string{"application/json; charset=utf-8; q=0.9"}, "json"},
		{[]string{"text/html"}, problem.CodeNotAcceptable},
		{[]string{"application/json;q=0"}, problem.CodeNotAcceptable},
		{[]string{"application/json;q=nonsense"}, problem.CodeNotAcceptable},
		{[]string{"image/png, text/plain"}, problem.CodeNotAcceptable},
	}
	for _, tt := range tests {
		f, err := Negotiate(tt.lines)
		got := f.String()
		var e *problem.Error
		if errors.As(err, &e) {
			got = e.Code
		}
		if got != tt.want {
			t.Errorf("%q: %s, want %s", tt.lines, got, tt.want)
		}
	}
}
