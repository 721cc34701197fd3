package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

const (
	typeAvro     = "AVRO"
	typeProtobuf = "PROTOBUF"
	typeJSON     = "JSON"

	// maxSchemaFile is above the registry's limit, even for UTF-16.
	maxSchemaFile = 4 << 20
)

// SchemaInput are the arguments and flags that "schema register" and "schema check" share.
type SchemaInput struct {
	Subject    subjectName `arg:"" help:"Name of the subject, such as orders-value."`
	File       string      `arg:"" default:"-" help:"Schema file, in UTF-8 or UTF-16. Default: -, which is stdin."`
	Type       *keyword    `name:"type" enum:"AVRO,PROTOBUF,JSON" placeholder:"TYPE" help:"Schema type: avro, protobuf or json. Default: by the file's extension, .avsc, .proto or .json."`
	References []reference `name:"ref" sep:"none" placeholder:"NAME=SUBJECT:VERSION" help:"Resolve a name in the schema to a registered version, which can be latest. Repeatable."`
	Normalize  bool        `name:"normalize" help:"Normalize the schema, so that the order of JSON keys does not matter."`
}

// reference is the value of a --ref.
type reference client.SchemaReference

// UnmarshalText is called by kong. Names and subjects may contain colons.
func (r *reference) UnmarshalText(text []byte) error {
	name, target, _ := strings.Cut(string(text), "=")
	colon := strings.LastIndexByte(target, ':')
	if name == "" || colon < 1 {
		return fmt.Errorf("%q: use NAME=SUBJECT:VERSION, such as common.proto=common:1", text)
	}
	var version schemaVersion
	err := version.UnmarshalText([]byte(target[colon+1:]))
	*r = reference{Name: name, Subject: target[:colon], Version: int32(version)}
	return err
}

// source names the file in messages.
func (in SchemaInput) source() string {
	if in.File == "-" {
		return "stdin"
	}
	return in.File
}

// read returns the schema, with references to "latest" resolved.
func (in SchemaInput) read(ctx context.Context, registry *client.Registry, stdin io.Reader) (s client.Schema, err error) {
	if s.Type = in.schemaType(); s.Type == "" && typeOfFile(string(in.Subject)) != "" {
		return s, usagef("the subject comes before the file, as in: orders-value %s\nif that is the subject's name, add --type", in.Subject)
	}
	if s.Type == "" {
		return s, usagef("cannot tell the schema type of %s: add --type avro, --type protobuf or --type json", in.source())
	}
	text, err := in.text(stdin)
	if err != nil {
		return s, err
	}
	if in.Type == nil && s.Type == typeJSON {
		if err := checkJSONSchema(in.File, text); err != nil {
			return s, err
		}
	}
	s.Text = string(text)
	for _, ref := range in.References {
		if ref.Version == client.LatestVersion {
			latest, err := registry.Version(ctx, ref.Subject, ref.Version, false)
			if err != nil {
				return s, fmt.Errorf("--ref %s: %w", ref.Name, err)
			}
			ref.Version = latest.Version
		}
		s.References = append(s.References, client.SchemaReference(ref))
	}
	return s, nil
}

func (in SchemaInput) schemaType() string {
	if in.Type != nil {
		return string(*in.Type)
	}
	return typeOfFile(in.File)
}

func typeOfFile(name string) string {
	types := map[string]string{".avsc": typeAvro, ".avro": typeAvro, ".proto": typeProtobuf, ".json": typeJSON}
	return types[strings.ToLower(filepath.Ext(name))]
}

// checkJSONSchema rejects other kinds of .json files. Most objects are valid as a JSON Schema that accepts everything.
func checkJSONSchema(file string, text []byte) error {
	var top map[string]json.RawMessage
	_ = json.Unmarshal(text, &top) // the registry reports syntax errors
	keywords := strings.Fields("$schema $id $ref $defs definitions type properties required enum const allOf anyOf oneOf")
	switch {
	case slices.Contains([]string{`"record"`, `"enum"`, `"fixed"`}, string(top["type"])):
		return usagef("%s looks like Avro, but .json means JSON Schema: add --type avro", file)
	case len(top) == 0, slices.ContainsFunc(keywords, func(name string) bool { return top[name] != nil }):
		return nil
	case top["schema"] != nil:
		return usagef("%s looks like a request or response of the registry API: extract its schema with jq -r .schema", file)
	}
	return usagef(`%s does not look like a JSON Schema: it has no "$schema", "type" or "properties"; if it is one, add --type json`, file)
}

func (in SchemaInput) text(r io.Reader) ([]byte, error) {
	if in.File != "-" {
		f, err := os.Open(in.File)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		r = f
	}
	text, err := io.ReadAll(io.LimitReader(r, maxSchemaFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxSchemaFile {
		return nil, fmt.Errorf("%s is too large for a schema: it has more than %d bytes", in.source(), maxSchemaFile)
	}
	if text, err = textinput.UTF8(text); err != nil {
		return nil, fmt.Errorf("%s: %w", in.source(), err)
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, fmt.Errorf("%s is empty", in.source())
	}
	// A carriage return alone would not end a // comment.
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))), nil
}
