package avro

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// parseOutlines has the library parse all files, and returns the type of the last.
//
// The files are the fields of one record. SchemaCache rejects a definition that two references share,
// and takes quadratic time for a chain of references.
func parseOutlines(outlines, objects []*value) (*node, error) {
	fields := make([]string, len(outlines))
	for i, outline := range outlines {
		fields[i] = fmt.Sprintf(`{"name":"file%d","type":%s}`, i, outline.appendJSON(nil, asWritten))
	}
	parsed, err := libraryParse(`{"type":"record","name":"all files","fields":[` + strings.Join(fields, ",") + `]}`)
	if err != nil {
		return nil, err
	}
	l := linker{objects: objects, named: map[string]*node{}}
	var root *node
	for _, file := range parsed.Root().Fields {
		root = l.link(&file.Type)
	}
	return root, l.err
}

// libraryParse leaves names to the linker: the library has one rule for all, but Kafka Connect generates namespaces such as my-db.2024.
func libraryParse(text string) (*avro.Schema, error) {
	parsed, err := avro.Parse(text, avro.WithLaxNames(func(string) error { return nil }))
	if err != nil {
		// The library adds a prefix for each level, without its name.
		return nil, errors.New(strings.NewReplacer("invalid record field: ", "", "invalid array: ", "", "invalid map: ", "",
			"invalid union: ", "").Replace(err.Error()))
	}
	return parsed, nil
}

// linker turns the library's tree into a graph of nodes, and restores the attributes that outlines omit.
type linker struct {
	objects []*value
	named   map[string]*node
	err     error
}

func (l *linker) object(properties map[string]any) *value {
	if i, ok := properties[objectKey].(int64); ok {
		return l.objects[i]
	}
	return &value{}
}

func (l *linker) checkName(what, name string) {
	if l.err == nil && (len(name) > maxNameBytes || !isName(name)) {
		l.err = fmt.Errorf("invalid %s %q: use at most %d bytes of letters, digits and underscores, and no digit first",
			what, abbreviate(name), maxNameBytes)
	}
}

func (l *linker) link(t *avro.SchemaNode) *node {
	k, ok := kindOf(t.Type)
	if !ok {
		return l.named[qualify(t.Type, "")]
	}
	n := &node{kind: k, size: t.Size, symbols: t.Symbols, enumDefault: t.EnumDefault, index: map[string]int{}}
	n.logicalType = parseLogical(n, l.object(t.Props))
	if definesName(t.Type) {
		l.checkName(t.Type+" name", t.Name)
		n.name = qualify(t.Name, t.Namespace)
		l.named[n.name] = n
		aliases, _ := aliasesOf(l.object(t.Props)) // The normalizer has checked them.
		for _, alias := range aliases {
			n.aliases = append(n.aliases, qualify(alias, t.Namespace))
		}
		slices.Sort(n.aliases)
	}
	switch k {
	case kindArray:
		n.element = l.link(t.Items)
	case kindMap:
		n.element = l.link(t.Values)
	case kindEnum:
		for i, symbol := range t.Symbols {
			l.checkName("enum symbol", symbol)
			n.index[symbol] = i
		}
	case kindRecord:
		l.record(n, t.Fields)
	case kindUnion:
		l.union(n, t.Branches)
	}
	return n
}

func (l *linker) record(n *node, fields []avro.SchemaField) {
	for i, f := range fields {
		l.checkName("field name", f.Name)
		key, object := `,"`+f.Name+`":`, l.object(f.Props)
		if i == 0 {
			key = key[1:]
		}
		aliases, _ := aliasesOf(object)
		n.index[f.Name] = i
		n.fields = append(n.fields, field{
			name: f.Name, key: key, aliases: aliases, typ: l.link(&f.Type), defaultValue: object.get("default"),
		})
	}
}

func (l *linker) union(n *node, branches []avro.SchemaNode) {
	shortNames := map[string]int{}
	for i := range branches {
		branch := l.link(&branches[i])
		n.branches, n.index[branch.tag()] = append(n.branches, branch), i
		shortNames[shortName(branch.tag())]++
	}
	for i, branch := range n.branches {
		if short := shortName(branch.tag()); shortNames[short] == 1 {
			n.index[short] = i
		}
	}
}
