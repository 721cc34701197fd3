package push

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/chroniklog/chronik/server/queue"
)

func TestResultOfAResponse(t *testing.T) {
	secrets := credentialsOf(&queue.Push{URL: "http://shop.example/", Authorization: "Bearer hunter2hunter2"})
	largest := `"` + strings.Repeat("x", queue.MaxResultBytes-2) + `"`
	for _, tc := range []struct {
		mediaType, encoding, body, want, failure string
		cutOff                                   bool
	}{
		{want: "null"},
		{mediaType: "application/json; charset=utf-8", body: "\uFEFF{ \"n\": 12345678901234567890 }\r\n", want: `{"n":12345678901234567890}`},
		{mediaType: "application/json", body: "3", want: "3"},
		{mediaType: "text/plain", body: "3", want: `"3"`},
		{mediaType: "text/plain", body: " [1, 2]", want: "[1,2]"},
		{mediaType: "application/json", body: "<b>OK</b>", want: `"<b>OK</b>"`},
		{mediaType: "application/json", body: largest, want: largest},
		{mediaType: "application/json", body: largest + " ", failure: "exceeds the limit"},
		{body: strings.Repeat("\x01", queue.MaxResultBytes/2), failure: "exceeds the limit"},
		{body: "\xff", failure: "UTF-8"},
		{encoding: "br", body: "abc", failure: "uncompressed"},
		{body: "12", cutOff: true, failure: "cut off"},
		{body: largest[:100_000], cutOff: true, failure: "cut off"},
		{body: largest[:100_000] + " hunter2hunter2", failure: "secret"},
	} {
		body, r := &responseBody{wanted: true}, io.Reader(strings.NewReader(tc.body))
		if tc.cutOff {
			r = io.MultiReader(r, iotest.ErrReader(io.ErrUnexpectedEOF))
		}
		body.read(r)
		got, failure := resultOf(http.Header{"Content-Type": {tc.mediaType}, "Content-Encoding": {tc.encoding}}, body, secrets)
		if got != tc.want || !strings.Contains(failure, tc.failure) || (failure == "") != (tc.failure == "") {
			t.Errorf("%.40q: %.40q, %q; want %.40q, %q", tc.body, got, failure, tc.want, tc.failure)
		}
	}
}
