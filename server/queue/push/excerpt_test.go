package push

import (
	"fmt"
	"math/rand/v2"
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
		URL:     "http://shop.example/h?v=true&token=URL%2FTOKEN1",
		Headers: &queue.PushHeaders{"Cookie": "a=b; session=of-the-shop", "X-Version": "2", "X-Env": "prod", "X-Key": `k<"1>`, "X-Long": long},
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
		{name: "short value", body: "422: version 2", want: "422: version 2"},
		{name: "whole word", body: "prod is not a product", want: "[redacted] is not a product"},
		{name: "query", body: "Cannot POST /h?v=true&token=URL%2FTOKEN1: URL/TOKEN1, true", want: "Cannot POST /h?[redacted]: [redacted], true"},
		{name: "a guess is not confirmed", body: "hunter", want: "hunter"},
		{name: "broken off", body: "is hunt", incomplete: true, want: "is [redacted]", truncated: true},
		{name: "across the limit", body: filler + "whsec_bmV3+c2Vj/cmV0", want: filler + "[redacted]", truncated: true},
		{name: "across all that was read", body: (filler + long)[:maxResponseBody], incomplete: true, want: filler + "[redacted]", truncated: true},
		{name: "a character across the limit", body: filler + "...........€", want: filler + "...........", truncated: true},
		{name: "grows beyond the limit", body: filler + "prod prod", want: filler + "[redacted] [", truncated: true},
		{name: "invalid UTF-8", body: "a\xff\xfeb", want: "a\uFFFDb"},
	} {
		if got, truncated := secrets.excerpt([]byte(tc.body), tc.incomplete, new(layers)); got != tc.want || truncated != tc.truncated {
			t.Errorf("%s: %q, %v; want %q, %v", tc.name, got, truncated, tc.want, tc.truncated)
		}
	}
}

// Each spelling is removed whole, wherever the body ends and whatever precedes it.
func TestExcerptOfEscapedCredentials(t *testing.T) {
	for secret, spellings := range map[string][]string{
		`pa'ss"w<o>rd~*(1)`: {
			`pa'ss%22w%3Co%3Erd~*(1)`, `pa%27ss%22w%3co%3erd%7e%2a%281%29`, `pa&#x27;ss&quot;w&lt;o&gt;rd~*(1)`,
			`pa&apos;ss&#034;w&LT;o&gt;rd~&ast;(1)`, `pa\u0027ss\u0022w\u003Co\u003Erd~*(1)`, `pa'ss\\\"w<o>rd~*(1)`,
			`pa'ss\&quot;w&lt;o&gt;rd~*(1)`, `pa'ss%2522w%253Co%253Erd~*(1)`,
		},
		"pässwörd😀": {`p\u00e4ssw\u00f6rd\ud83d\ude00`, `p&auml;ssw&#246;rd&#x1F600;`, `p%C3%A4ssw%C3%B6rd%F0%9F%98%80`},
		"pässwort":  {"pÃ¤sswort", `p\u00c3\u00a4sswort`},
		"pa+b c/d":  {"pa%2Bb+c%2Fd", "pa+b%20c/d", `pa+b c\/d`},
		`p%41&lt;"`: {`p%41&lt;\"`, "p%41&amp;lt;&quot;", "p%2541%26lt%3B%22"},
	} {
		secrets := credentialsOf(&queue.Push{Headers: &queue.PushHeaders{"X-Key": secret}})
		for _, spelling := range spellings {
			const before = `\n &amp; 5% a+b: `
			if got, _ := secrets.excerpt([]byte(before+spelling+"."), false, new(layers)); got != before+"[redacted]." {
				t.Errorf("%s: %s", spelling, got)
			}
			for end := 1; end <= len(spelling); end++ {
				if got, _ := secrets.excerpt([]byte(before+spelling[:end]), true, new(layers)); got != before+"[redacted]" {
					t.Errorf("%s broken off after %d bytes: %s", spelling, end, got)
				}
			}
		}
	}
}

func TestExcerptAmongDamagedEscapes(t *testing.T) {
	pieces := strings.Fields(`\ \u \ud83d \ude00 \u00 41 & # x ; &amp &nGt; &#0; % %25 %5C + ` + "\xff €")
	secrets, r := credentialsOf(&queue.Push{Authorization: "S3CR3T/S3CR3T"}), rand.New(rand.NewPCG(1, 2))
	noise := func() string {
		var b strings.Builder
		for range r.IntN(1 << r.IntN(10)) {
			b.WriteString(pieces[r.IntN(len(pieces))])
		}
		return b.String()
	}
	for range 2000 {
		body := noise() + " S3CR3T%2FS3CR3T" + noise()
		text, _ := secrets.excerpt([]byte(body), r.IntN(2) == 0, new(layers))
		if strings.Contains(text, "S") || len(text) > attempts.MaxResponse || !utf8.ValidString(text) {
			t.Fatalf("%q became %q", body, text)
		}
	}
}

func TestExcerptUnescapesOnlyWhatIsShown(t *testing.T) {
	const secret = "S3CR3T-S3CR3T"
	secrets, scratch := credentialsOf(&queue.Push{Authorization: secret}), new(layers)
	body := []byte(strings.Repeat(`{"body":"{\"id\":1}","at":"00:00+01:00","u":"/a?b=c%20d&amp;e=f"} `, 70))
	if n := testing.AllocsPerRun(10, func() { secrets.excerpt(body, true, scratch) }); n > 2 || len(scratch[0].text) > len(body)/2 {
		t.Errorf("%v allocations, and %d bytes unescaped", n, len(scratch[0].text))
	}
	var twice string
	for _, b := range []byte(secret) {
		for _, c := range fmt.Sprintf("%%%02x", b) {
			twice += fmt.Sprintf("&#%015d;", c)
		}
	}
	for n := 1; n < 40; n++ {
		before := strings.Repeat(".", attempts.MaxResponse-n)
		if got, _ := secrets.excerpt([]byte(before+twice+string(body)), true, scratch); got != before+redacted[:min(n, len(redacted))] {
			t.Errorf("%d bytes before the limit: %s", n, got[len(before):])
		}
	}
}

func FuzzExcerpt(f *testing.F) {
	f.Add([]byte("token "), []byte("\xff€"), uint16(1010), true)
	f.Add([]byte(`\ud83d\u0041&#x;&nGt;%2+%255C`), []byte(`&amp\u00`), uint16(990), true)
	f.Fuzz(func(t *testing.T, before, after []byte, padding uint16, incomplete bool) {
		const secret = "S3CR3T-S3CR3T"
		body := string(before) + strings.Repeat(" ", int(padding%2000)) + secret + string(after)
		text, _ := credentialsOf(&queue.Push{Authorization: secret}).excerpt([]byte(body), incomplete, new(layers))
		leaked := strings.Contains(text, "S3") && !strings.Contains(string(before)+string(after), "S3")
		if leaked || len(text) > attempts.MaxResponse || !utf8.ValidString(text) {
			t.Errorf("%q", text)
		}
	})
}
