package push

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"html"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
)

const (
	redacted = "[redacted]"
	// A credential shorter than minEmbedded is removed only as a whole word: a header with the value 1
	// must not garble every number.
	minEmbedded = 6
	// minPart is the length from which a part of a value, such as one cookie, counts as a credential.
	minPart = 8
)

// credentials are the secrets of a queue, in the spellings in which an endpoint may echo them.
type credentials [][]byte

func credentialsOf(p *queue.Push) (c credentials) {
	values := []string{p.Authorization}
	for _, value := range customHeaders(p) {
		values = append(values, value)
	}
	secrets := []string{p.Secret, p.PreviousSecret, strings.TrimPrefix(p.Secret, "whsec_"), strings.TrimPrefix(p.PreviousSecret, "whsec_")}
	for _, value := range values {
		secrets = append(secrets, partsOf(value)...)
	}
	if _, token, ok := strings.Cut(p.Authorization, " "); ok {
		secrets = append(secrets, strings.TrimSpace(token))
	}
	var spellings []string
	for _, s := range secrets {
		quoted, _ := json.Marshal(s) // never fails for a string
		plainJSON := strings.ReplaceAll(strings.ReplaceAll(s, `\`, `\\`), `"`, `\"`)
		spellings = append(spellings, s, string(quoted[1:len(quoted)-1]), plainJSON, strings.ReplaceAll(plainJSON, "/", `\/`),
			url.QueryEscape(s), strings.ReplaceAll(url.QueryEscape(s), "+", "%20"), html.EscapeString(s))
	}
	slices.Sort(spellings)
	for _, s := range slices.Compact(spellings) {
		if s != "" {
			c = append(c, []byte(s))
		}
	}
	return c
}

// partsOf returns a header's value, and what an endpoint may extract from it.
func partsOf(value string) []string {
	parts := []string{value}
	for part := range strings.FieldsFuncSeq(value, func(r rune) bool { return strings.ContainsRune(` ,;="`, r) }) {
		if len(part) >= minPart {
			parts = append(parts, part)
		}
	}
	if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Basic") {
		if pair, err := base64.StdEncoding.DecodeString(strings.TrimSpace(token)); err == nil {
			user, password, _ := strings.Cut(string(pair), ":")
			if password == "" { // the user name is an API key
				password = user
			}
			parts = append(parts, string(pair), password)
		}
	}
	return parts
}

// excerpt returns the start of a body as UTF-8 without credentials, and whether the body has more.
// incomplete means that the body may continue after these bytes.
//
// Only whole credentials are matched, except where the body was cut. Otherwise a producer whose records
// the endpoint echoes could guess a credential byte by byte.
func (c credentials) excerpt(body []byte, incomplete bool) (text string, truncated bool) {
	if len(body) == 0 {
		return "", incomplete
	}
	var hidden [attempts.MaxResponse]bool
	shown := min(len(body), len(hidden))
	for n := 1; n < utf8.UTFMax && shown < len(body) && !utf8.RuneStart(body[shown]); n++ {
		shown--
	}
	for _, secret := range c {
		markSecret(hidden[:shown], body, secret, incomplete)
	}
	var b strings.Builder
	b.Grow(shown)
	for from, to := 0, 0; from < shown; from = to {
		for to < shown && hidden[to] == hidden[from] {
			to++
		}
		if hidden[from] {
			b.WriteString(redacted)
		} else {
			b.Write(body[from:to])
		}
	}
	text, truncated = strings.ToValidUTF8(b.String(), "\uFFFD"), incomplete || shown < len(body)
	if len(text) > attempts.MaxResponse { // the replacements are longer than what they replace
		return strings.Clone(strings.ToValidUTF8(text[:attempts.MaxResponse], "")), true
	}
	return text, truncated
}

// markSecret sets hidden, which covers the start of body, for the bytes that belong to a secret.
func markSecret(hidden []bool, body, secret []byte, incomplete bool) {
	marked := 0
	mark := func(from, to int) {
		for marked = max(marked, from); marked < min(to, len(hidden)); marked++ {
			hidden[marked] = true
		}
	}
	searched := body[:min(len(body), len(hidden)+len(secret)-1)]
	for at := 0; ; at++ {
		i := bytes.Index(searched[at:], secret)
		if i < 0 {
			break
		}
		at += i
		if end := at + len(secret); len(secret) >= minEmbedded || !inWord(body, at) && !inWord(body, end) {
			mark(at, end)
		}
	}
	for at := max(len(body)-len(secret)+1, 0); incomplete && at < len(hidden); at++ {
		if bytes.HasPrefix(secret, body[at:]) {
			mark(at, len(body))
		}
	}
}

// inWord reports whether the bytes before and at an index are both ASCII letters or digits.
func inWord(b []byte, i int) bool {
	alphanumeric := func(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z' }
	return i > 0 && i < len(b) && alphanumeric(b[i-1]) && alphanumeric(b[i])
}
