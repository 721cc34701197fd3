package write

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// The query parameters of an Encoding.
const (
	SchemaParam    = "schema"
	KeySchemaParam = "key_schema"
	MessageParam   = "schema_message"
)

// maxMessageName limits schema_message, which is part of the digest of each record.
const maxMessageName = 1024

// Encoding selects the schemas that encode the JSON of a request. The zero value encodes nothing.
type Encoding struct {
	Value, Key int32  // a version, schema.Latest, or 0
	Message    string // of a Protobuf value; empty means the first
}

// IsSet reports whether keys or values are encoded.
func (e *Encoding) IsSet() bool { return e.Value|e.Key != 0 }

// Set parses one of the query parameters.
func (e *Encoding) Set(name, v string) (err error) {
	switch v = strings.TrimSpace(v); name {
	case SchemaParam:
		e.Value, err = parseVersion(name, v)
	case KeySchemaParam:
		e.Key, err = parseVersion(name, v)
	case MessageParam:
		if e.Message = v; v == "" || len(v) > maxMessageName {
			return problem.InvalidParameter(name, "expected the name of a Protobuf message, 1 to %d bytes", maxMessageName)
		}
	}
	return err
}

func parseVersion(name, v string) (int32, error) {
	n, err := schema.ParseVersion(v)
	if err != nil {
		return 0, problem.InvalidParameter(name, "expected latest or a version of the topic's subject, from 1, got %s", problem.Quote(v))
	}
	return n, nil
}

// Check validates the parameters together.
func (e *Encoding) Check() error {
	if e.Message != "" && e.Value == 0 {
		return problem.InvalidParameter(MessageParam, "requires the parameter schema; add schema=latest")
	}
	return nil
}

// AsSent returns the headers that identify a record in a retry. An extra one, which is not stored, has
// the parameters without resolving latest, which may move between attempts. Stored hashes depend on this form.
func (e *Encoding) AsSent(headers []record.HeaderKV) []record.HeaderKV {
	if !e.IsSet() {
		return headers
	}
	return append(slices.Clip(headers), record.HeaderKV{Key: "chronik-schema", Value: fmt.Appendf(nil, "%d,%d,%s", e.Value, e.Key, e.Message)})
}
