package push

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
)

func TestExcerpt(t *testing.T) {
	long := strings.Repeat("0123456789", 400)
	secrets := credentialsOf(&queue.Push{
		Secret: "whsec_bmV3+c2Vj/cmV0", PreviousSecret: "whsec_b2xkLXNlY3JldA==", Authorization: "Basic c2hvcDpodW50ZXIy", // shop:hunter2
		Headers: &queue.PushHeaders{"Cookie": "a=b; session=of-the-shop", "X-Version": "2", "X-Key": `k<"1>`, "X-Long": long},
	})
	filler := strings.Repeat(".", attempts.MaxResponse-12)
	for _, tc := range []struct {
		name, body, want      string
		incomplete, truncated bool
	}{
		{name: "empty"},
		{name: "nothing arrived", incomplete: true, truncated: true},
		{name: "secrets", body: "whsec_bmV3+c2Vj/cmV0 b2xkLXNlY3JldA==", want: "[redacted] [redacted]"},
		{name: "basic", body: "Basic c2hvcDpodW50ZXIy, c2hvcDpodW50ZXIy, hunter2", want: "[redacted], [redacted], [redacted]"},
		{name: "one cookie", body: "no session of-the-shop", want: "no session [redacted]"},
		{name: "JSON", body: `["k\u003c\"1\u003e","k<\"1>","bmV3+c2Vj\/cmV0"]`, want: `["[redacted]","[redacted]","[redacted]"]`},
		{name: "URL and HTML", body: "?s=bmV3%2Bc2Vj%2FcmV0 k&lt;&#34;1&gt;", want: "?s=[redacted] [redacted]"},
		{name: "short value", body: "422: version 2", want: "422: version [redacted]"},
		{name: "a guess is not confirmed", body: "hunter", want: "hunter"},
		{name: "broken off", body: "is hunt", incomplete: true, want: "is [redacted]", truncated: true},
		{name: "across the limit", body: filler + "whsec_bmV3+c2Vj/cmV0", want: filler + "[redacted]", truncated: true},
		{name: "across all that was read", body: (filler + long)[:maxResponseBody], incomplete: true, want: filler + "[redacted]", truncated: true},
		{name: "a character across the limit", body: filler + "...........€", want: filler + "...........", truncated: true},
		{name: "grows beyond the limit", body: filler + "2 2 2", want: filler + "[redacted] [", truncated: true},
		{name: "invalid UTF-8", body: "a\xff\xfeb", want: "a\uFFFDb"},
	} {
		if got, truncated := secrets.excerpt([]byte(tc.body), tc.incomplete); got != tc.want || truncated != tc.truncated {
			t.Errorf("%s: %q, %v; want %q, %v", tc.name, got, truncated, tc.want, tc.truncated)
		}
	}
}

func FuzzExcerpt(f *testing.F) {
	f.Add([]byte("token "), []byte("\xff€"), uint16(1010), true)
	f.Fuzz(func(t *testing.T, before, after []byte, padding uint16, incomplete bool) {
		const secret = "S3CR3T-S3CR3T"
		body := string(before) + strings.Repeat(" ", int(padding%2000)) + secret + string(after)
		text, _ := credentialsOf(&queue.Push{Authorization: secret}).excerpt([]byte(body), incomplete)
		leaked := strings.Contains(text, "S3") && !strings.Contains(string(before)+string(after), "S3")
		if leaked || len(text) > attempts.MaxResponse || !utf8.ValidString(text) {
			t.Errorf("%q", text)
		}
	})
}
