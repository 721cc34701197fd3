package push

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/jsonscan"
	"github.com/chroniklog/chronik/server/queue"
)

const typeJSON, typeText, typeBytes = "application/json", "text/plain", "application/octet-stream"

// contentType returns the Content-Type of a request. recordType is the one that a read of its record has.
func contentType(p *queue.Push, recordType string, body []byte) string {
	switch {
	case p.ContentType == "":
		return recordType
	case p.ContentType != queue.ContentTypeAuto:
		return p.ContentType
	case isUnlabeledJSON(recordType, body):
		return typeJSON
	}
	return recordType
}

// isUnlabeledJSON reports whether body is a JSON object or array under one of the types that HTTP clients
// give to any bytes or string. A value such as 42 is JSON only by chance, and Express rejects it as JSON.
func isUnlabeledJSON(recordType string, body []byte) bool {
	name, _, _ := strings.Cut(recordType, ";")
	name = strings.ToLower(strings.TrimSpace(name))
	body = bytes.Trim(bytes.TrimPrefix(body, []byte(textinput.BOM)), " \t\r\n")
	if len(body) == 0 || body[0] != '{' && body[0] != '[' {
		return false
	}
	generic := name == typeBytes || name == typeText
	return generic && jsonscan.Value(body, 0) == len(body) && utf8.Valid(body)
}
