package queue

import (
	"maps"
	"mime"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	maxPushHeaders      = 20
	maxContentTypeBytes = 255
	// maxPushHeadBytes is what the URL, the authorization and the custom headers may take of a request head of 8 KiB.
	maxPushHeadBytes = 4500
)

// Names returns the names in order. h may be nil.
func (h *PushHeaders) Names() []string {
	if h == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(*h))
}

// checkHeaders never quotes a value.
func (p *Push) checkHeaders() error {
	names := p.Headers.Names()
	size := len(p.URL) + len(p.Authorization)
	for _, name := range names {
		value := (*p.Headers)[name]
		if err := checkHeaderName(name); err != nil {
			return err
		}
		if value == "" || !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl) {
			return invalid("push.headers: the value of %.64q is empty, or has a line break or a control character; "+
				"send plain text, or null to remove the header", name)
		}
		size += len(name) + len(": \r\n") + len(value)
	}
	if len(names) > 0 && size > maxPushHeadBytes {
		return invalid("push.headers, push.url and push.authorization have %d bytes together: expected at most %d", size, maxPushHeadBytes)
	}
	return checkLength("push.headers", len(names), maxPushHeaders, "entries")
}

func (p *Push) checkContentType() error {
	if p.ContentType == "" || p.ContentType == ContentTypeAuto {
		return nil
	}
	name, _, err := mime.ParseMediaType(p.ContentType)
	printable := !strings.ContainsFunc(p.ContentType, func(r rune) bool { return r < ' ' || r > '~' })
	if err != nil || !printable || !strings.Contains(name, "/") || strings.Contains(name, "*") {
		return invalid("push.content_type is %.64q: expected auto, record or a media type such as application/json", p.ContentType)
	}
	return checkLength("push.content_type", len(p.ContentType), maxContentTypeBytes, "bytes")
}

func checkHeaderName(name string) error {
	const tokenCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!#$%&'*+-.^_`|~" // RFC 9110
	lower := strings.ToLower(name)
	family, _, hyphenated := strings.Cut(lower, "-")
	switch {
	case name == "" || strings.Trim(name, tokenCharacters) != "":
		return invalid("push.headers: %.64q is not a header name: expected letters, digits and hyphens, as in X-Api-Key", name)
	case lower == "authorization":
		return invalid("push.headers: %q cannot be set here; use push.authorization", name)
	case lower == "content-type":
		return invalid("push.headers: %q is reserved; use push.content_type", name)
	case hyphenated && slices.Contains([]string{"content", "log", "proxy", "webhook"}, family), slices.Contains([]string{
		"accept-encoding", "connection", "expect", "host", "keep-alive", "te", "traceparent", "tracestate", "trailer",
		"transfer-encoding", "upgrade", "user-agent",
	}, lower):
		return invalid("push.headers: %.64q is reserved for Chronik or HTTP; choose another name", name)
	}
	return nil
}
