package recordjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// maxJSONDepth bounds how deep the control plane's documents may nest; the
// deepest that it knows is 2.
const maxJSONDepth = 32

// Decode is StrictJSON for a body as it came. It returns it as encoding/json
// reads it.
func Decode(data []byte, v any) ([]byte, error) {
	data, err := TrimJSONBOM(data)
	if err != nil {
		return nil, err
	}
	data = wholeNumbers(unescapeASCII(data))
	return data, decodeStrict(data, v)
}

// unescapeASCII removes the \u escapes that printable ASCII does not need. Some encoders
// write the + of a time zone as \u002B, and time.Time does not decode escapes.
func unescapeASCII(doc []byte) []byte {
	if !bytes.Contains(doc, []byte(`\u00`)) || !json.Valid(doc) {
		return doc
	}
	out := make([]byte, 0, len(doc))
	for i := 0; i < len(doc); i++ {
		if doc[i] != '\\' {
			out = append(out, doc[i])
		} else if r, _ := hex4(doc, i+2); doc[i+1] == 'u' && ' ' <= r && r <= '~' && r != '"' && r != '\\' {
			out = append(out, byte(r))
			i += EscapeBytes - 1
		} else {
			out = append(out, doc[i], doc[i+1])
			i++
		}
	}
	return out
}

// decodeStrict decodes one document into v and refuses what encoding/json lets
// pass: unknown members, repeated ones, text after the document, broken UTF-8.
// The problem names the member that is wrong.
func decodeStrict(data []byte, v any) error {
	if len(bytes.TrimSpace(data)) == 0 {
		return problem.New(problem.CodeInvalidJSON, "the body is empty; send a JSON object")
	}
	if !utf8.Valid(data) {
		return problem.New(problem.CodeInvalidJSON, "the body is not valid UTF-8")
	}
	if err := checkMembers(data); err != nil {
		return withSyntaxHint(err, data)
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return suggestField(jsonProblem(err), reflect.TypeOf(v))
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return problem.New(problem.CodeInvalidJSON, "unexpected data after the JSON document")
	}
	return nil
}

// suggestField adds a remedy to the problem of an unknown field. It considers the names of
// all levels, of which there are few.
func suggestField(err error, t reflect.Type) error {
	var p *problem.Error
	if !errors.As(err, &p) || p.Code != problem.CodeUnknownField {
		return err
	}
	switch field, known := p.Members.Field, structFields(nil, t); {
	case slices.Contains(known, field):
		p.Detail += "; a field of that name exists at another level of the document"
	case slices.Contains(known, "configs") && topicconfig.Known(field):
		p.Detail += `; topic configs belong in configs, as in {"configs":{"` + field + `":"…"}}`
	case len(known) > 0:
		p.Detail += suggest.Name(field, known)
	}
	return p
}

// withSyntaxHint adds the likely cause to the problem of a body that is not JSON.
func withSyntaxHint(err error, body []byte) error {
	if p, ok := errors.AsType[*problem.Error](err); ok && p.Code == problem.CodeInvalidJSON {
		p.Detail += suggest.JSONSyntax(body)
	}
	return err
}

// structFields appends the names of the members that a document of type t has.
func structFields(names []string, t reflect.Type) []string {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return structFields(names, t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
				names = structFields(append(names, name), f.Type)
			}
		}
	}
	return names
}

// jsonProblem explains an error of encoding/json.
func jsonProblem(err error) error {
	var (
		syntax *json.SyntaxError
		typ    *json.UnmarshalTypeError
	)
	switch {
	case errors.As(err, &syntax):
		return problem.New(problem.CodeInvalidJSON, "at byte %d: %s", syntax.Offset, syntax.Error())
	case errors.As(err, &typ):
		field := typ.Field
		if field == "" {
			return problem.New(problem.CodeInvalidField, "the body must be %s, not %s", kindName(typ.Type), typ.Value)
		}
		have := problem.Clip(typ.Value)
		switch kind := typ.Type.Kind(); {
		case kind == reflect.String && (typ.Value == "number" || typ.Value == "bool"):
			have += ": put it in quotes"
		case kind == reflect.Slice:
			have += ": put it in brackets"
		case typ.Value == "string" && kind >= reflect.Bool && kind <= reflect.Float64:
			have += ": remove the quotes"
		}
		return problem.InvalidField(field, "expected %s, got %s", kindName(typ.Type), have)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return problem.New(problem.CodeInvalidJSON, "the JSON document is truncated")
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return unknownField(strings.Trim(name, `"`), "unknown field")
	}
	return &problem.Error{Code: problem.CodeInvalidJSON, Detail: "the body cannot be decoded", Cause: err}
}

// kindName says what JSON a Go type wants.
func kindName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a string"
	case reflect.Int32:
		return "an integer from -2147483648 to 2147483647"
	case reflect.Int, reflect.Int64:
		return "an integer"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Slice, reflect.Array:
		return "an array"
	case reflect.Pointer:
		return kindName(t.Elem())
	}
	return "an object"
}

// level is one open object or array of checkMembers.
type level struct {
	members map[string]string // as they were written, by what encoding/json takes them for; nil: an array
	name    bool              // a member's name comes next
}

// checkMembers walks the document for repeated members, of which
// encoding/json would silently take the last, and for depth.
func checkMembers(data []byte) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	var open []level
	for {
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return jsonProblem(err)
		}
		if open, err = step(open, token); err != nil {
			return err
		}
	}
}

func step(open []level, token json.Token) ([]level, error) {
	top := len(open) - 1
	switch token {
	case json.Delim('{'), json.Delim('['):
		if len(open) == maxJSONDepth {
			return nil, problem.New(problem.CodeInvalidJSON, "the document nests deeper than %d levels", maxJSONDepth)
		}
		next := level{}
		if token == json.Delim('{') {
			next = level{members: map[string]string{}, name: true}
		}
		return append(open, next), nil
	case json.Delim('}'), json.Delim(']'):
		open = open[:top]
	default:
		if top >= 0 && open[top].name {
			name := fmt.Sprint(token)
			folded := strings.ToLower(strings.ToUpper(name))
			if other, there := open[top].members[folded]; there {
				detail := ": duplicate field"
				if other != name {
					detail += " (also given as " + problem.Clip(other) + ")"
				}
				return nil, &problem.Error{
					Code: problem.CodeInvalidField, Detail: problem.Clip(name) + detail, Members: problem.Members{Field: problem.Clip(name)},
				}
			}
			open[top].members[folded], open[top].name = name, false
			return open, nil
		}
	}
	if top = len(open) - 1; top >= 0 && open[top].members != nil {
		open[top].name = true // a value has ended
	}
	return open, nil
}
