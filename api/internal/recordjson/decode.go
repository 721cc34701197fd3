package recordjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/server/when"
)

// maxJSONDepth limits the nesting of the bodies that Decode accepts. Valid ones need only a few levels.
const maxJSONDepth = 32

// Decode decodes a request body into v, and returns the body in the normal form of normalize.
// It rejects what encoding/json tolerates: unknown and duplicate fields, trailing data and
// invalid UTF-8. Errors are problems that name the field.
func Decode(body []byte, v any) ([]byte, error) {
	body, err := TrimJSONBOM(body)
	switch {
	case err != nil:
		return nil, err
	case len(bytes.TrimSpace(body)) == 0:
		return nil, problem.Errorf(problem.CodeInvalidJSON, "the body is empty; send a JSON object")
	case !utf8.Valid(body):
		return nil, problem.Errorf(problem.CodeInvalidJSON, "the body is not valid UTF-8")
	}
	normal, err := normalize(body)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF): // either the document or data after it is cut off
		if json.NewDecoder(bytes.NewReader(body)).Decode(new(json.RawMessage)) == nil {
			return nil, trailingData()
		}
		return nil, jsonProblem(err)
	case err != nil:
		return nil, withSyntaxHint(err, body)
	}
	dec := json.NewDecoder(bytes.NewReader(normal))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			wrong.Field = fieldNames(reflect.TypeOf(v), wrong.Field)
		}
		return nil, suggestField(jsonProblem(err), reflect.TypeOf(v))
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, trailingData()
	}
	return normal, nil
}

// fieldNames removes the indexes and map keys from a path in a value of type t. Released programs expect a problem's field without them.
func fieldNames(t reflect.Type, path string) string {
	var names []string
	for name := range strings.SplitSeq(path, ".") {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		switch t.Kind() {
		case reflect.Slice, reflect.Array, reflect.Map:
			t = t.Elem()
		case reflect.Struct:
			for _, f := range reflect.VisibleFields(t) {
				if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); strings.EqualFold(cmp.Or(tag, f.Name), name) {
					names, t = append(names, cmp.Or(tag, f.Name)), f.Type
					break
				}
			}
		}
	}
	return strings.Join(names, ".")
}

func trailingData() error {
	return problem.Errorf(problem.CodeInvalidJSON, "unexpected data after the JSON document")
}

// normalize checks the depth and the field names of a body, and respells what encoding/json
// would misread. Whole numbers lose their fraction and exponent (some languages write 10.0),
// a fractional timestamp becomes milliseconds, and strings lose needless escapes (some encoders
// write the + of a time zone as \u002B, which time.Time does not decode).
func normalize(body []byte) ([]byte, error) {
	// jsontext's own check for duplicates is case-sensitive, unlike the matching of encoding/json.
	lenient := []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
	var out bytes.Buffer
	dec, enc := jsontext.NewDecoder(bytes.NewBuffer(body), lenient...), jsontext.NewEncoder(&out, lenient...)
	var seen [maxJSONDepth + 1]map[string]string // by depth: the names of the open object, by their folded form
	var name string                              // the latest field name
	for {
		token, err := dec.ReadToken()
		switch {
		case errors.Is(err, io.EOF):
			return out.Bytes(), nil
		case errors.Is(err, io.ErrUnexpectedEOF):
			return nil, io.ErrUnexpectedEOF
		case err != nil:
			return nil, jsonProblem(json.Unmarshal(body, new(json.RawMessage))) // for its message
		}
		depth := dec.StackDepth()
		switch container, tokens := dec.StackIndex(depth); {
		case depth > maxJSONDepth:
			return nil, problem.Errorf(problem.CodeInvalidJSON, "the document nests deeper than %d levels", maxJSONDepth)
		case token.Kind() == '{':
			seen[depth] = map[string]string{}
		case container == '{' && tokens%2 == 1:
			name = token.String()
			folded := strings.ToLower(strings.ToUpper(name))
			if other, ok := seen[depth][folded]; ok && other == name {
				return nil, problem.InvalidField(problem.Clip(name), "duplicate field")
			} else if ok {
				return nil, problem.InvalidField(problem.Clip(name), "duplicate field (also given as %s)", problem.Clip(other))
			}
			seen[depth][folded] = name
		case token.Kind() == '0' && strings.ContainsAny(token.String(), ".eE"):
			n, ok := wholeInt([]byte(token.String()))
			if !ok && container == '{' && name == "timestamp" {
				n, ok = when.Fractional(token.String())
			}
			if ok {
				token = jsontext.Int(n)
			}
		}
		if err := enc.WriteToken(token); err != nil {
			return nil, jsonProblem(err)
		}
	}
}

// suggestField adds a hint to the problem of an unknown field or of a list's element. It considers the names of
// all levels, of which there are few.
func suggestField(err error, t reflect.Type) error {
	var p *problem.Error
	if !errors.As(err, &p) {
		return err
	}
	if p.Code != problem.CodeUnknownField {
		if fields := listFields(t)[p.Members.Field]; len(fields) > 0 && strings.Contains(p.Detail, "expected an object") {
			p.Detail += "; each element of the list is an object with the fields " + strings.Join(fields, ", ")
		}
		return err
	}
	switch field, known := p.Members.Field, structFields(nil, t); {
	case slices.Contains(known, field):
		p.Detail += "; a field of that name exists at another level of the document"
	case slices.Contains(known, "configs") && topicconfig.Known(field):
		p.Detail += `; topic configs belong in configs, as in {"configs":{"` + field + `":"…"}}`
	case len(known) > 0:
		hint, lists := suggest.Name(field, known), listFields(t)
		p.Detail += hint
		for _, list := range slices.Sorted(maps.Keys(lists)) {
			if slices.ContainsFunc(lists[list], func(name string) bool { return strings.HasSuffix(hint, " "+name+"?") }) {
				p.Detail += " The elements of " + list + " have that field"
				break
			}
		}
	}
	return p
}

// listFields returns the field names of the elements of each list at the top level of type t.
func listFields(t reflect.Type) map[string][]string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	lists := map[string][]string{}
	for f := range t.Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.Type.Kind() == reflect.Slice {
			lists[name] = structFields(nil, f.Type)
		}
	}
	return lists
}

// withSyntaxHint adds the likely cause to the problem of a body that is not JSON.
func withSyntaxHint(err error, body []byte) error {
	if p, ok := errors.AsType[*problem.Error](err); ok && p.Code == problem.CodeInvalidJSON {
		p.Detail += suggest.JSONSyntax(body)
	}
	return err
}

// structFields appends the JSON field names of type t, at all levels.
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
		return problem.Errorf(problem.CodeInvalidJSON, "at byte %d: %s", syntax.Offset-1, syntax.Error())
	case errors.As(err, &typ) && typ.Type == reflect.TypeFor[time.Time]():
		return problem.Errorf(problem.CodeInvalidJSON, "%s: expected a time in RFC 3339 format, in quotes", typ.Field)
	case errors.As(err, &typ) && typ.Type == reflect.TypeFor[[]byte]() && typ.Value == "string":
		return problem.Errorf(problem.CodeInvalidJSON, "%s: the string is not valid base64", typ.Field)
	case errors.As(err, &typ):
		field := typ.Field
		if field == "" {
			return problem.Errorf(problem.CodeInvalidField, "the body must be %s, not %s", kindName(typ.Type), typ.Value)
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
		return problem.Errorf(problem.CodeInvalidJSON, "the JSON document is truncated")
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return unknownField(strings.Trim(name, `"`), "unknown field")
	}
	return &problem.Error{Code: problem.CodeInvalidJSON, Detail: "the body cannot be decoded", Cause: err}
}

// kindName describes the JSON value that a Go type requires.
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
