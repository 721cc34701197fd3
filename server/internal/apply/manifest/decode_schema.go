package manifest

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/schema"
)

// maxVersions is the limit of the registry.
const maxVersions = 10_000

// decodeSubject reads an entry with a list of versions, or with the fields of a single one.
func decodeSubject(o *object) {
	s := Subject{At: o.at(o.node), Compatibility: o.level()}
	if o.get("normalize") != nil {
		s.Normalize = new(o.bool("normalize"))
	}
	if o.bool("global") {
		o.what = "the entry with global"
		o.manifest.Subjects = append(o.manifest.Subjects, s)
		return
	}
	s.Name = o.subject()
	inherited := o.string("schemaType", "")
	labels := map[int32]bool{}
	for _, n := range o.list("versions") {
		if len(s.Versions) == maxVersions {
			o.failf(n, "a subject can have at most %d versions", maxVersions)
			break
		}
		o.object(n, "a version", func(o *object) {
			v := decodeVersion(o, inherited)
			v.Compatibility = o.level()
			if v.Label != 0 && labels[v.Label] {
				o.failf(o.place("version"), "the subject has version %d twice", v.Label)
			}
			s.Versions, labels[v.Label] = append(s.Versions, v), true
		})
	}
	if o.get("versions") == nil {
		s.Versions = []Version{decodeVersion(o, "")}
	}
	if s.Name != "" {
		o.manifest.Subjects = append(o.manifest.Subjects, s)
	}
}

func (o *object) subject() (name string) {
	o.required("subject", func(text string) (err error) {
		name, err = schema.ParseSubject(text)
		return err
	})
	return name
}

func (o *object) level() string {
	n := o.get("compatibility")
	if n == nil {
		return ""
	}
	level, err := schema.ParseLevel(o.text(n, "compatibility"))
	o.check(n, err)
	return string(level)
}

func decodeVersion(o *object, inheritedType string) Version {
	v := Version{At: o.at(o.node), Label: int32(o.count("version", 32, 0))}
	v.Metadata, v.RuleSet = o.jsonObject("metadata"), o.jsonObject("ruleSet")
	typeOfFile := ""
	switch inline, file := o.get("schema"), o.get("schema_file"); {
	case (inline == nil) == (file == nil):
		o.failf(o.node, "%s needs either schema or schema_file", o.what)
	case file != nil:
		path := o.path(file, "schema_file")
		o.schemaFiles[realPath(path)] = true
		text, err := readTextFile(path)
		if o.bytes -= len(text); o.bytes < 0 {
			text, err = nil, errTooLarge
		}
		o.check(file, err)
		v.Text = string(text)
		typeOfFile = map[string]string{".proto": "PROTOBUF", ".json": "JSON"}[strings.ToLower(filepath.Ext(path))]
	case inline.Kind == yaml.ScalarNode:
		v.Text = inline.Value
	default:
		v.Text = string(appendJSON(nil, inline))
	}
	of, err := schema.ParseType(cmp.Or(o.string("schemaType", inheritedType), typeOfFile, string(schema.Avro)))
	o.check(o.place("schemaType"), err)
	v.Type = string(of)
	for _, n := range o.list("references") {
		o.object(n, "a reference", func(o *object) {
			ref := client.SchemaReference{Name: o.required("name", nil), Subject: o.subject()}
			ref.Version, err = schema.ParseVersion(o.string("version", "latest"))
			o.check(o.place("version"), err)
			v.References = append(v.References, ref)
		})
	}
	return v
}

func (o *object) jsonObject(field string) json.RawMessage {
	if n := o.entries(field); n.Kind == yaml.MappingNode {
		return appendJSON(nil, n)
	}
	return nil
}
