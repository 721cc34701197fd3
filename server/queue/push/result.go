package push

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/queue"
)

// resultOf returns a successful response as JSON, or why it cannot be the job's result. Text becomes a string, and an
// empty body null.
func resultOf(h http.Header, body *responseBody, secrets credentials) (value, failure string) {
	text := bytes.TrimPrefix(body.whole, []byte("\uFEFF"))
	tooLarge := fmt.Sprintf("the response exceeds the limit of %d bytes; store it elsewhere, and respond with its address", queue.MaxResultBytes)
	switch encoding := h.Get("Content-Encoding"); {
	case len(body.whole) > queue.MaxResultBytes:
		return "", tooLarge
	case body.incomplete:
		return "", "the response was cut off"
	case len(text) == 0:
		return "null", ""
	case encoding != "" && !strings.EqualFold(encoding, "identity"), !utf8.Valid(text):
		return "", "the response is not uncompressed UTF-8; respond with JSON or text"
	case secrets.occurIn(text):
		return "", "the response contains a secret of the queue, such as the value of a custom header"
	}
	mediaType, _, _ := mime.ParseMediaType(h.Get("Content-Type"))
	trimmed := bytes.TrimSpace(text)
	looksLikeJSON := strings.HasSuffix(mediaType, "json") || bytes.HasPrefix(trimmed, []byte("{")) || bytes.HasPrefix(trimmed, []byte("["))
	var out bytes.Buffer
	if !looksLikeJSON || json.Compact(&out, text) != nil {
		encoder := json.NewEncoder(&out)
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(string(text)) // A string cannot fail.
		out.Truncate(out.Len() - len("\n"))
	}
	if out.Len() > queue.MaxResultBytes {
		return "", tooLarge
	}
	return out.String(), ""
}

// occurIn reports whether a whole body has a credential. Workers and browsers may read a result, but not the queue's secrets.
func (c credentials) occurIn(body []byte) bool {
	hidden := make([]bool, len(body))
	c.mark(hidden, view{text: body}, new(layers)[:]) // The pooled layers would keep the size of a large body.
	return slices.Contains(hidden, true)
}
