package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/schema"
)

// receiveBody runs before any permission is checked, because a client can delay its body until after a revocation.
func (rt route) receiveBody(c *call) (err error) {
	if rt.maxBody == 0 {
		return nil
	}
	c.body, err = request.ReadBody(c.w, c.r, nil, maxSchemaBody)
	c.who = middleware.Identity(c.w) // its roles may have changed meanwhile
	return err
}

// readBody decodes the body as JSON, whatever its Content-Type says.
func (c *call) readBody(into any) error { return decodeBody(c.body, into) }

func decodeBody(body []byte, into any) error {
	switch body = bytes.TrimPrefix(body, []byte("\ufeff")); {
	case len(bytes.TrimSpace(body)) == 0:
		return badRequest("The body is empty. Send a JSON object.")
	case !utf8.Valid(body): // package json would replace the bytes
		return badRequest("The body is not valid UTF-8. Convert it to UTF-8.")
	}
	err := json.Unmarshal(body, into)
	if err == nil || isRejection(err) {
		return err
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return badRequest("The body is not valid JSON at byte %d: %v.", syntax.Offset, err)
	}
	switch wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); {
	case !ok:
		return badRequest("The body is invalid: %.200s.", err)
	case wrong.Type == reflect.TypeFor[json.Number](): // package json does not name such a field
		return badRequest(`The fields "id" and "version" must be numbers, not a JSON %.40s.`, wrong.Value)
	case wrong.Field == "":
		return badRequest("The body must be a JSON object.")
	case strings.EqualFold(wrong.Field, "schema"):
		return badRequest(`The field "schema" must be a string with the schema's text. To build the body: jq -Rs '{schema: .}' FILE`)
	default:
		return badRequest("The field %q cannot be a JSON %.40s.", wrong.Field, wrong.Value)
	}
}

func badRequest(format string, args ...any) error {
	return problem.Errorf(problem.CodeBadRequest, format, args...)
}

// requestJSON is the body of a registration, lookup or compatibility check.
type requestJSON struct {
	Text       string          `json:"schema"`
	Type       string          `json:"schemaType"`
	References referencesJSON  `json:"references"`
	Metadata   json.RawMessage `json:"metadata"`
	RuleSet    json.RawMessage `json:"ruleSet"`
	ID         json.Number     `json:"id"`
	Version    json.Number     `json:"version"`
	GUID       string          `json:"guid"`
}

func (j *requestJSON) parse() (q schema.Request, err error) {
	q.Definition = schema.Definition{Text: j.Text, References: j.References, Metadata: j.Metadata, RuleSet: j.RuleSet}
	if q.Type, err = schema.ParseType(j.Type); err != nil {
		return q, err
	}
	if q.ID, err = optionalNumber(j.ID, "id", schema.InvalidSchema); err != nil {
		return q, err
	}
	if q.Version, err = optionalNumber(j.Version, "version", schema.InvalidVersion); err != nil {
		return q, err
	}
	if j.GUID != "" && q.ID != 0 {
		var ok bool
		if q.GUID, ok = schema.ParseGUID(j.GUID); !ok {
			return q, schema.InvalidSchema.Errorf("The guid %.60q is not a UUID.", j.GUID)
		}
	}
	return q, nil
}

// optionalNumber returns 0 for a number that is not set, which clients also write as 0 or -1.
func optionalNumber(text json.Number, field string, code schema.Code) (int32, error) {
	n, err := strconv.ParseInt(cmp.Or(string(text), "0"), 10, 32)
	if err != nil || n < -1 {
		return 0, code.Errorf("The %s %.40s is invalid. Use a number from 1 to 2147483647.", field, text)
	}
	return int32(max(n, 0)), nil
}

type referencesJSON []schema.Reference

// UnmarshalJSON stops at the limit, because a list of empty objects takes many times its size in memory.
func (list *referencesJSON) UnmarshalJSON(text []byte) error {
	*list = nil
	decoder := json.NewDecoder(bytes.NewReader(text))
	if first, err := decoder.Token(); err != nil || first != nil && first != json.Delim('[') {
		return schema.InvalidSchema.Errorf(`The field "references" must be an array.`)
	}
	for decoder.More() {
		if len(*list) == schema.MaxReferences {
			return schema.TooLarge.Errorf("The schema has more than %d references.", schema.MaxReferences)
		}
		var ref struct {
			Name, Subject string
			Version       json.RawMessage
		}
		if decoder.Decode(&ref) != nil || ref.Name == "" || ref.Subject == "" || ref.Version == nil {
			return schema.InvalidSchema.Errorf(`references[%d] must be like {"name":"NAME","subject":"SUBJECT","version":1}.`, len(*list))
		}
		subject, subjectErr := schema.ParseSubject(ref.Subject)
		version, versionErr := schema.ParseVersion(string(bytes.Trim(ref.Version, `"`)))
		if err := cmp.Or(subjectErr, versionErr); err != nil {
			return schema.InvalidSchema.Errorf("references[%d]: %v", len(*list), err)
		}
		*list = append(*list, schema.Reference{Name: ref.Name, Subject: subject, Version: version})
	}
	return nil
}
