package request

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// A safeguard is a condition or a dry run. A client sends one to prevent a change, so an operation
// that does not implement it must reject the request, even if it ignores other unknown input.

// The headers that make a change conditional. The others of RFC 9110, 13.1 apply only to reads.
const (
	IfMatch           = "If-Match"
	IfNoneMatch       = "If-None-Match"
	ifUnmodifiedSince = "If-Unmodified-Since"
)

const (
	noCondition = "this operation does not support that condition, so nothing was changed; omit it to make the change unconditionally"
	noDryRun    = "this operation has no dry run, so nothing was changed; omit it to make the change"
)

// RejectConditions rejects the conditional headers of a change, except those that its handler honors.
func RejectConditions(h http.Header, honored []string) error {
	for _, name := range [...]string{IfMatch, IfNoneMatch, ifUnmodifiedSince} {
		if h[name] != nil && !slices.Contains(honored, name) {
			return problem.InvalidParameter(name, noCondition)
		}
	}
	return nil
}

// RejectSafeguardsInQuery is for a change that ignores unknown query parameters.
func RejectSafeguardsInQuery(raw string) error {
	if name, why := findSafeguard(raw); why != "" {
		return &problem.Error{Code: problem.CodeUnknownParameter, Detail: name + ": " + why, Members: problem.Members{Parameter: name}}
	}
	return nil
}

// RejectSafeguardsInBody is for a change that ignores its body, or unknown fields in it. It reads the
// body, whose size the middleware limits, and puts it back.
func RejectSafeguardsInBody(w http.ResponseWriter, r *http.Request) error {
	if r.ContentLength == 0 {
		return nil
	}
	body, err := ReadBody(w, r, nil, math.MaxInt64)
	if err != nil {
		return err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	if name, why := findSafeguardInBody(bytes.TrimPrefix(body, []byte("\ufeff"))); why != "" {
		return problem.InvalidField(name, "%s", why)
	}
	return nil
}

// findSafeguardInBody searches the top-level fields of a JSON object. It reads any other body like a
// query, which covers a form, and JSON whose quotes a shell has removed.
func findSafeguardInBody(body []byte) (name, why string) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	token, err := dec.ReadToken()
	for object := token.Kind() == '{'; object && err == nil; {
		if token, err = dec.ReadToken(); err != nil {
			break
		} else if token.Kind() == '}' {
			return "", ""
		}
		name = token.String()
		var value jsontext.Value
		if value, err = dec.ReadValue(); err == nil && value.Kind() != 'n' {
			why = safeguard(name, string(bytes.Trim(value, `"`)))
			if why != "" {
				return problem.Clip(name), why
			}
		}
	}
	return findSafeguard(strings.NewReplacer(":", "=", "{", "&", "}", "&", ",", "&", "\n", "&", `"`, "", "'", "").Replace(string(body)))
}

func findSafeguard(query string) (name, why string) {
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' || r == ';' }) {
		if plain, err := url.QueryUnescape(pair); err == nil {
			pair = plain
		}
		name, value, _ := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if safeguard(name, value) != "" {
			return problem.Clip(name), safeguard(name, value)
		}
	}
	return "", ""
}

// safeguard returns why a parameter or field must be rejected, or "" if it is no safeguard. It knows
// the spellings of other APIs, such as dryRun=All.
func safeguard(name, value string) string {
	switch name = strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(name, "_", ""), "-", "")); {
	case strings.HasPrefix(name, "expect"), name == "ifmatch", name == "ifnonematch", name == "ifunmodifiedsince":
		return noCondition
	case name == "validateonly", name == "dryrun", name == "checkonly", name == "preview", name == "simulate":
		if on, err := ParseBool(name, strings.TrimSpace(value)); on || err != nil {
			return noDryRun
		}
	}
	return ""
}
