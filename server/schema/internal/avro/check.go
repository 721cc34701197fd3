package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/twmb/avro"
)

// checkStructure has the library check the types of all files against the Avro specification.
//
// The library does not get defaults, which it expands without a limit, nor aliases and logical types,
// of which it rejects some that Java accepts.
func checkStructure(roots []*node) error {
	o := outliner{defined: map[string]bool{}, namespaces: map[string]string{}}
	files := &node{kind: kindRecord, name: "_chronik_files"}
	for i, root := range roots {
		files.fields = append(files.fields, field{name: "file" + strconv.Itoa(i), typ: root})
	}
	text, err := json.Marshal(o.outline(files))
	if err != nil {
		return err
	}
	if _, err := avro.Parse(string(text), avro.WithLaxNames(checkName)); err != nil {
		// The library adds a prefix for each level, without its name.
		return errors.New(strings.NewReplacer("invalid record field: ", "", "invalid array: ", "", "invalid map: ", "",
			"invalid union: ", "").Replace(err.Error()))
	}
	return nil
}

type outliner struct {
	defined map[string]bool
	// namespaces has a substitute for each namespace that is not a sequence of names, such as my-db.2024.
	// Java accepted those before Avro 1.12, and Kafka Connect generates them.
	namespaces map[string]string
}

func (o *outliner) namespace(namespace string) string {
	if namespace == "" || !slices.ContainsFunc(strings.Split(namespace, "."), func(part string) bool { return !isName(part) }) {
		return namespace
	}
	if o.namespaces[namespace] == "" {
		o.namespaces[namespace] = "_chronik_namespace" + strconv.Itoa(len(o.namespaces))
	}
	return o.namespaces[namespace]
}

// outline returns a schema with only the names and structure of n.
func (o *outliner) outline(n *node) any {
	switch {
	case n.kind == kindArray:
		return map[string]any{"type": "array", "items": o.outline(n.element)}
	case n.kind == kindMap:
		return map[string]any{"type": "map", "values": o.outline(n.element)}
	case n.kind == kindUnion:
		branches := make([]any, len(n.branches))
		for i, branch := range n.branches {
			branches[i] = o.outline(branch)
		}
		return branches
	case n.name == "":
		return n.kind.String()
	}
	namespace, short := splitName(n.name)
	namespace = o.namespace(namespace)
	if o.defined[n.name] {
		return namespace + "." + short
	}
	o.defined[n.name] = true
	out := map[string]any{"type": n.kind.String(), "name": short, "namespace": namespace}
	switch n.kind {
	case kindFixed:
		out["size"] = n.size
	case kindEnum:
		out["symbols"] = n.symbols
		if n.enumDefault != "" {
			out["default"] = n.enumDefault
		}
	default:
		fields := make([]any, len(n.fields))
		for i, field := range n.fields {
			fields[i] = map[string]any{"name": field.name, "type": o.outline(field.typ)}
		}
		out["fields"] = fields
	}
	return out
}

func checkName(name string) error {
	if len(name) > maxNameBytes || !isName(name) {
		return fmt.Errorf("use at most %d bytes of letters, digits and underscores, and no digit first", maxNameBytes)
	}
	return nil
}

// isName follows Java, which allows the letters of every script.
func isName(name string) bool {
	for i, r := range name {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsDigit(r)) {
			return false
		}
	}
	return name != ""
}

// checkDefaults checks that each default has its field's type.
func checkDefaults(records []*node, sourceBytes int) *failure {
	e := encoder{dialect: defaultCheck, steps: stepsFor(sourceBytes)}
	for _, record := range records {
		for _, field := range record.fields {
			if field.defaultValue == nil {
				continue
			}
			e.out = e.out[:0]
			if f := e.value(field.typ, field.defaultValue, 0); f != nil {
				return &failure{reason: fmt.Sprintf("invalid default in %s: %v", record, f.in(field.name).fieldError()), limit: f.limit}
			}
		}
	}
	return nil
}
