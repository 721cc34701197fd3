package avro

import (
	"bytes"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const (
	maxNameBytes = 1024
	// maxResolvedBytes limits the sum of all full names, since each use of a short name repeats its namespace.
	maxResolvedBytes = 2 * codec.MaxSourceBytes
)

// parser resolves names, and returns each type as a node and as canonical JSON. checkStructure completes its checks.
//
// The library's own tree cannot serve: it rounds numbers in properties, which identities need exactly, and its
// SchemaCache copies every referenced definition into each schema that uses it, which takes quadratic time.
type parser struct {
	named map[string]definition
	// roots has the type of each finished file.
	roots         []*node
	records       []*node
	resolvedBytes int
}

type definition struct {
	node      *node
	file      int
	canonical *value
}

// scope is the position of a type in a file.
type scope struct {
	namespace string
	depth     int
}

func definesName(typ string) bool {
	return typ == "record" || typ == "error" || typ == "enum" || typ == "fixed"
}

func (p *parser) file(text string) (written, canonical *value, f *failure) {
	if written, f = parseJSON(blankComments(text)); f != nil {
		return nil, nil, f
	}
	root, canonical, f := p.parse(written, scope{})
	p.roots = append(p.roots, root)
	return written, canonical, f
}

// parse also shortens {"type":"string"} to "string" in v.
func (p *parser) parse(v *value, in scope) (*node, *value, *failure) {
	switch v.kind {
	case jsonString:
		return p.reference(v.text, in)
	case jsonArray:
		return p.union(v, in)
	case jsonObject:
	default:
		return nil, nil, failf(`%s is not a type; use a quoted name such as "null", an object or an array`, v)
	}
	typ := v.stringAt("type")
	switch {
	case typ == "":
		return nil, nil, failf(`"type" must be the name of a type, such as "record"`)
	case in.depth >= codec.MaxDepth && slices.Contains([]string{"record", "error", "array", "map"}, typ):
		return nil, nil, tooDeep()
	case definesName(typ):
		return p.define(v, in)
	case typ == "array":
		return p.collection(kindArray, "items", v, in)
	case typ == "map":
		return p.collection(kindMap, "values", v, in)
	}
	n, name, f := p.reference(typ, in)
	if f != nil {
		return nil, nil, f
	}
	if len(v.items) == 1 {
		v.kind, v.text, v.items = jsonString, typ, nil
		return n, name, nil
	}
	if n.name == "" {
		n.logicalType = parseLogical(n, v)
	}
	return n, v.with("type", name), nil
}

func (p *parser) fullName(name, namespace string) (string, *failure) {
	if !strings.Contains(name, ".") {
		name = namespace + "." + name
	}
	name = strings.TrimPrefix(name, ".")
	p.resolvedBytes += len(name)
	switch {
	case len(name) > maxNameBytes:
		return "", limitf("the name %q is longer than %d bytes", abbreviate(name), maxNameBytes)
	case p.resolvedBytes > maxResolvedBytes:
		return "", limitf("its full names add up to more than %d bytes; use shorter namespaces", maxResolvedBytes)
	case name == "" || name[0] == '.' || unescapedPrefix([]byte(name)) < len(name): // Tags are printed without escapes.
		return "", failf("invalid name %q", name)
	}
	return name, nil
}

func (p *parser) reference(name string, in scope) (*node, *value, *failure) {
	if k, ok := primitive(name); ok {
		return &node{kind: k}, stringValue(name), nil
	}
	full, f := p.fullName(name, in.namespace)
	if f != nil {
		return nil, nil, f
	}
	found, ok := p.named[full]
	if !ok {
		found, ok = p.named[name] // Java falls back to the null namespace.
	}
	switch {
	case !ok && (definesName(name) || name == "array" || name == "map"):
		return nil, nil, failf(`the type %q needs an object of its own: "type": {"type": %[1]q, ...}`, name)
	case !ok:
		return nil, nil, failf("unknown type %q; define it before its first use, or add a reference to its schema", name)
	}
	namespace, short := splitName(found.node.name)
	_, reserved := primitive(short)
	if namespace == in.namespace && !reserved && !definesName(short) && short != "array" && short != "map" {
		name = short
	}
	return found.node, stringValue(name), nil
}

func (p *parser) collection(k kind, key string, v *value, in scope) (*node, *value, *failure) {
	if v.get(key) == nil {
		return nil, nil, failf("the %s needs %q", k, key)
	}
	element, canonical, f := p.parse(v.get(key), scope{in.namespace, in.depth + 1})
	return &node{kind: k, element: element}, v.with(key, canonical), f
}

func (p *parser) union(v *value, in scope) (*node, *value, *failure) {
	n := &node{kind: kindUnion, index: map[string]int{}}
	canonical := &value{kind: jsonArray}
	shortNames := map[string]int{}
	for i, item := range v.items {
		if item.kind == jsonArray {
			return nil, nil, failf("a union cannot directly contain a union; merge them")
		}
		branch, c, f := p.parse(item, in)
		if f != nil {
			return nil, nil, f
		}
		if _, duplicate := n.index[branch.tag()]; duplicate {
			return nil, nil, failf("duplicate union branch %q; use each type once", branch.tag())
		}
		n.index[branch.tag()] = i
		shortNames[shortName(branch.tag())]++
		n.branches, canonical.items = append(n.branches, branch), append(canonical.items, c)
	}
	for i, branch := range n.branches {
		if short := shortName(branch.tag()); shortNames[short] == 1 {
			n.index[short] = i
		}
	}
	return n, canonical, nil
}

// define parses a record, enum or fixed type. Several files can define a name if their definitions are equal.
func (p *parser) define(v *value, in scope) (*node, *value, *failure) {
	n, canonical, f := p.names(v, in)
	if f != nil {
		return nil, nil, f
	}
	earlier, repeated := p.named[n.name]
	if repeated && earlier.file == len(p.roots) {
		return nil, nil, failf("the type %q is defined twice; after the first definition, use only its name", n.name)
	}
	p.named[n.name] = definition{node: n, file: len(p.roots)}
	namespace, _ := splitName(n.name)
	switch v.stringAt("type") {
	case "enum":
		f = parseEnum(n, v)
	case "fixed":
		f = parseFixed(n, v)
	default:
		var fields *value
		fields, f = p.record(n, v, scope{namespace, in.depth + 1})
		canonical = canonical.with("fields", fields)
	}
	if f != nil {
		return nil, nil, f
	}
	if repeated {
		const style = sortedKeysAndCanonicalNumbers
		text := canonical.appendJSON(nil, style)
		if !bytes.Equal(text, earlier.canonical.appendJSON(nil, style)) {
			return nil, nil, failf("a referenced schema defines the type %q differently; use one definition", n.name)
		}
		if p.resolvedBytes += len(text); p.resolvedBytes > maxResolvedBytes {
			return nil, nil, limitf("it repeats too many definitions of its references; use only their names")
		}
		n = earlier.node
	}
	p.named[n.name] = definition{n, len(p.roots), canonical}
	if namespace != in.namespace {
		canonical = canonical.with("namespace", stringValue(namespace))
	}
	return n, canonical, nil
}

// names parses the name and aliases of a definition. Its canonical JSON has no namespace.
func (p *parser) names(v *value, in scope) (n *node, canonical *value, f *failure) {
	if v.stringAt("name") == "" {
		return nil, nil, failf(`the %s needs a "name"`, v.stringAt("type"))
	}
	if explicit := v.get("namespace"); explicit.is(jsonString) {
		in.namespace = explicit.text
	} else if explicit != nil && explicit.kind != jsonNull {
		return nil, nil, failf(`"namespace" must be a string, not %s`, explicit)
	}
	n = &node{}
	if n.name, f = p.fullName(v.stringAt("name"), in.namespace); f != nil {
		return nil, nil, f
	}
	namespace, short := splitName(n.name)
	aliases, f := stringsAt(v, "aliases")
	if f != nil {
		return nil, nil, f
	}
	for i, alias := range aliases {
		full, f := p.fullName(alias, namespace)
		if f != nil {
			return nil, nil, f
		}
		n.aliases = append(n.aliases, full)
		if aliasNamespace, aliasShort := splitName(full); aliasNamespace == namespace {
			aliases[i] = aliasShort
		}
	}
	slices.Sort(n.aliases)
	return n, v.with("name", stringValue(short)).with("namespace", nil).with("aliases", stringSet(aliases)), nil
}

func (p *parser) record(n *node, v *value, in scope) (fields *value, f *failure) {
	if !v.get("fields").is(jsonArray) {
		return nil, failf(`record %s needs "fields", an array`, n.name)
	}
	n.kind, n.index = kindRecord, map[string]int{}
	p.records = append(p.records, n)
	fields = &value{kind: jsonArray}
	for i, item := range v.get("fields").items {
		name := item.stringAt("name")
		if name == "" || item.get("type") == nil {
			return nil, failf(`field %d of %s needs a "name" and a "type"`, i+1, n)
		}
		canonical, f := p.addField(n, name, item, in)
		if f != nil {
			return nil, f.in(name)
		}
		fields.items = append(fields.items, canonical)
	}
	return fields, nil
}

func (p *parser) addField(record *node, name string, v *value, in scope) (*value, *failure) {
	typ, canonical, f := p.parse(v.get("type"), in)
	if f != nil {
		return nil, f
	}
	aliases, f := stringsAt(v, "aliases")
	if f != nil {
		return nil, f
	}
	canonical = v.with("type", canonical).with("aliases", stringSet(aliases))
	if order := v.get("order"); order != nil {
		switch lower := strings.ToLower(order.text); lower {
		case "ascending":
			canonical = canonical.with("order", nil)
		case "descending", "ignore":
			canonical = canonical.with("order", stringValue(lower))
		default:
			return nil, failf(`"order" must be "ascending", "descending" or "ignore", not %s`, order)
		}
	}
	key := string(appendQuoted(nil, name)) + ":"
	if len(record.fields) > 0 {
		key = "," + key
	}
	record.index[name] = len(record.fields)
	record.fields = append(record.fields, field{name: name, key: key, aliases: aliases, typ: typ, defaultValue: v.get("default")})
	return canonical, nil
}

func parseEnum(n *node, v *value) (f *failure) {
	if v.get("symbols") == nil {
		return failf(`enum %s needs "symbols"`, n.name)
	}
	n.kind, n.enumDefault, n.index = kindEnum, v.stringAt("default"), map[string]int{}
	n.symbols, f = stringsAt(v, "symbols")
	for i, symbol := range n.symbols {
		n.index[symbol] = i
	}
	return f
}

func parseFixed(n *node, v *value) *failure {
	size, ok := v.intAt("size")
	if !ok {
		return failf(`fixed %s needs a "size" from 0 to %d`, n.name, codec.MaxDocumentBytes)
	}
	if size > codec.MaxDocumentBytes {
		return limitf("fixed %s has size %d, and the limit is %d", n.name, size, codec.MaxDocumentBytes)
	}
	n.kind, n.size = kindFixed, size
	n.logicalType = parseLogical(n, v)
	return nil
}

// stringsAt returns an optional array of names.
func stringsAt(v *value, key string) ([]string, *failure) {
	list := v.get(key)
	if list == nil {
		return nil, nil
	}
	if list.kind != jsonArray || slices.ContainsFunc(list.items, func(item *value) bool { return item.kind != jsonString }) {
		return nil, failf("%q must be an array of strings", key)
	}
	names := make([]string, len(list.items))
	for i, item := range list.items {
		if names[i] = item.text; len(item.text) > maxNameBytes {
			return nil, limitf("the name %s is longer than %d bytes", item, maxNameBytes)
		}
	}
	return names, nil
}

// stringSet returns a sorted array without duplicates, or nil if it would be empty.
func stringSet(texts []string) *value {
	if len(texts) == 0 {
		return nil
	}
	set := &value{kind: jsonArray}
	for _, text := range slices.Compact(slices.Sorted(slices.Values(texts))) {
		set.items = append(set.items, stringValue(text))
	}
	return set
}
