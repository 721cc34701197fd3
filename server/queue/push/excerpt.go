package push

import (
	"bytes"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
)

const (
	redacted = "[redacted]"
	// Short values also occur in ordinary text. One shorter than minCredential stays, and one shorter than
	// minEmbedded is removed only as a whole word.
	minCredential, minEmbedded = 4, 6
	// minPart is the length from which a part of a value, such as one cookie, counts as a credential.
	minPart = 8
	// maxEscapings is how often a credential may have been escaped, such as in a URL inside JSON.
	maxEscapings = 2
)

// credentials are the secrets of a queue, which an endpoint may echo.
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
	secrets = append(secrets, partsOfQuery(p.URL)...)
	slices.Sort(secrets)
	for _, s := range slices.Compact(secrets) {
		if len(s) < minCredential {
			continue
		}
		c = append(c, []byte(s))
		if misread := asLatin1(s); len(misread) != len(s) {
			c = append(c, misread)
		}
	}
	return c
}

// asLatin1 returns the UTF-8 of a value that was read as ISO 8859-1, as Node.js and Python read headers.
func asLatin1(s string) (text []byte) {
	for _, b := range []byte(s) {
		text = utf8.AppendRune(text, rune(b))
	}
	return text
}

// partsOfQuery returns a URL's query and its values. The history outlives the URL, whose tokens are then no longer shown.
func partsOfQuery(endpoint string) []string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil
	}
	parts := []string{u.RawQuery}
	for parameter := range strings.SplitSeq(u.RawQuery, "&") {
		value := parameter[strings.IndexByte(parameter, '=')+1:]
		if decoded, _ := url.QueryUnescape(value); len(value) >= minPart {
			parts = append(parts, value, decoded)
		}
	}
	return parts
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
func (c credentials) excerpt(body []byte, incomplete bool, scratch *layers) (text string, truncated bool) {
	if len(body) == 0 {
		return "", incomplete
	}
	var hidden [attempts.MaxResponse]bool
	shown := min(len(body), len(hidden))
	for n := 1; n < utf8.UTFMax && shown < len(body) && !utf8.RuneStart(body[shown]); n++ {
		shown--
	}
	c.mark(hidden[:shown], view{text: body, incomplete: incomplete}, scratch[:])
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

// mark sets hidden, which covers the start of a body, for the bytes that belong to a credential. It searches a view
// of the body, and what results from removing up to one layer of escaping for each view in scratch.
func (c credentials) mark(hidden []bool, v view, scratch []view) {
	longest := 0
	for _, secret := range c {
		markSecret(hidden, v, secret)
		longest = max(longest, len(secret))
	}
	if len(scratch) == 0 || longest == 0 {
		return
	}
	// Only a credential that starts in the shown bytes matters, with the bytes around it. In a layer
	// that is unescaped again, each of these bytes may still be a sequence.
	margin := longest + 2
	for range scratch[1:] {
		margin *= maxEscape
	}
	for _, e := range escapings() {
		if v.unescape(&scratch[0], e, len(hidden), margin) {
			c.mark(hidden, scratch[0], scratch[1:])
		}
	}
}

func markSecret(hidden []bool, v view, secret []byte) {
	marked, text := 0, v.text
	mark := func(from, to int) {
		for marked = max(marked, v.origin(from)); marked < min(v.origin(to), len(hidden)); marked++ {
			hidden[marked] = true
		}
	}
	searched := text[:min(len(text), len(hidden)+len(secret)-1)] // unescaping never moves a byte toward the end
	for at := 0; ; at++ {
		i := bytes.Index(searched[at:], secret)
		if i < 0 {
			break
		}
		at += i
		if end := at + len(secret); len(secret) >= minEmbedded || !inWord(text, at) && !inWord(text, end) {
			mark(at, end)
		}
	}
	for at := max(len(text)-len(secret)+1, 0); v.incomplete && at < min(len(text), len(hidden)); at++ {
		if bytes.HasPrefix(secret, text[at:]) {
			mark(at, len(text))
		}
	}
}

// inWord reports whether the bytes before and at an index are both ASCII letters or digits.
func inWord(b []byte, i int) bool {
	return i > 0 && i < len(b) && alphanumeric(b[i-1]) && alphanumeric(b[i])
}

func alphanumeric(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z' }
