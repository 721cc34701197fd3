package jsonschema

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// A graph converts the library's schemas to nodes.
type graph struct {
	title       string
	bySource    map[*lib.Schema]*node
	nodes       []*node
	size        int // its memory, in about the size of a node
	memoryBytes int
}

func (g *graph) add(s *lib.Schema) *node {
	if s == nil || g.bySource[s] != nil {
		return g.bySource[s]
	}
	n := booleanNode(s.Location, s.Bool == nil || *s.Bool)
	g.bySource[s], g.nodes = n, append(g.nodes, n)
	n.source, n.hasDefault = s, s.Default != nil
	if s.Ref != nil {
		n.allOf = []*node{g.add(s.Ref)}
		n.hasDefault = n.hasDefault || n.allOf[0].hasDefault
		if s.DraftVersion < 2019 { // these drafts ignore the keywords next to $ref
			s.Const = nil // which the library would check
			return n
		}
	}
	if s.Types != nil {
		n.types = typesNamed(s.Types.ToStrings())
	}
	if n.enum = newEnum(s); s.Enum != nil {
		n.enum.steps = valueSteps(s.Enum.Values) - len(s.Enum.Values)*31/32 // comparing two strings is far less than a step
	}
	if s.Const != nil {
		n.enum.steps += valueSteps(*s.Const)
	}
	n.setAssertions(s)
	n.allOf, n.anyOf, n.oneOf = append(n.allOf, g.addAll(s.AllOf)...), g.addAll(s.AnyOf), g.addAll(s.OneOf)
	n.not, n.when, n.then, n.orElse = g.add(s.Not), g.add(s.If), g.add(s.Then), g.add(s.Else)
	g.addDynamicRef(n, s)
	g.addObjectKeywords(n, s)
	g.addArrayKeywords(n, s)
	// Where no subschema evaluates anything, "unevaluated" means "additional", which can be compared.
	if len(n.inPlace()) == 0 && n.dynamicRef == nil && n.contains == nil {
		n.additionalProperties, n.unevaluatedProperties = cmp.Or(n.additionalProperties, n.unevaluatedProperties), nil
		n.items, n.unevaluatedItems = cmp.Or(n.items, n.unevaluatedItems), nil
	}
	return n
}

func booleanNode(location string, accepts bool) *node {
	n := &node{location: location, assertions: &lib.Schema{}}
	if accepts {
		n.types, n.possible = allTypes, allTypes
	}
	return n
}

func (g *graph) addAll(schemas []*lib.Schema) []*node {
	var nodes []*node
	for _, s := range schemas {
		nodes = append(nodes, g.add(s))
	}
	return nodes
}

func (g *graph) addBoolOrSchema(value any, parent *node, keyword string) *node {
	if accepts, ok := value.(bool); ok {
		return booleanNode(parent.location+"/"+keyword, accepts)
	}
	s, _ := value.(*lib.Schema)
	return g.add(s)
}

func newEnum(s *lib.Schema) *enum {
	switch {
	case s.Const == nil && s.Enum == nil:
		return nil
	case s.Const == nil:
		return enumOf(s.Enum.Values...)
	case s.Enum == nil || enumOf(s.Enum.Values...).keys[string(appendKey(nil, *s.Const))]:
		return enumOf(*s.Const)
	}
	return enumOf()
}

func enumOf(values ...any) *enum {
	e := &enum{values: values, keys: make(map[string]bool, len(values))}
	for _, value := range values {
		e.keys[string(appendKey(nil, value))] = true
		e.types |= typeOf(value)
	}
	return e
}

func (n *node) setAssertions(s *lib.Schema) {
	a := n.assertions
	*a = lib.Schema{
		Minimum: s.Minimum, Maximum: s.Maximum, ExclusiveMinimum: s.ExclusiveMinimum, ExclusiveMaximum: s.ExclusiveMaximum,
		MultipleOf: s.MultipleOf, MinLength: s.MinLength, MaxLength: s.MaxLength, Pattern: s.Pattern,
		MinItems: s.MinItems, MaxItems: s.MaxItems, MinProperties: s.MinProperties, MaxProperties: s.MaxProperties, Required: s.Required,
	}
	// Checking the format regex would compile a record's text, and reject valid expressions that RE2 lacks.
	if s.Format != nil && s.Format.Name == "regex" {
		s.Format = nil
	}
	a.Format = s.Format
}

func (g *graph) addObjectKeywords(n *node, s *lib.Schema) {
	n.properties = make(map[string]*node, len(s.Properties))
	for _, name := range sortedKeys(s.Properties) {
		n.properties[name] = g.add(s.Properties[name])
	}
	bySource := func(a, b lib.Regexp) int { return strings.Compare(a.String(), b.String()) }
	for _, p := range slices.SortedFunc(maps.Keys(s.PatternProperties), bySource) {
		n.patternProperties = append(n.patternProperties, patternProperty{p.(*pattern), g.add(s.PatternProperties[p])})
	}
	n.additionalProperties = g.addBoolOrSchema(s.AdditionalProperties, n, "additionalProperties")
	n.unevaluatedProperties, n.propertyNames = g.add(s.UnevaluatedProperties), g.add(s.PropertyNames)
	for _, name := range sortedKeys(s.Dependencies) {
		required, _ := s.Dependencies[name].([]string)
		sub, _ := s.Dependencies[name].(*lib.Schema)
		n.dependencies = append(n.dependencies, dependency{name, required, g.add(sub)})
	}
	for _, name := range sortedKeys(s.DependentRequired) {
		n.dependencies = append(n.dependencies, dependency{name: name, required: s.DependentRequired[name]})
	}
	for _, name := range sortedKeys(s.DependentSchemas) {
		n.dependencies = append(n.dependencies, dependency{name: name, schema: g.add(s.DependentSchemas[name])})
	}
}

func (g *graph) addArrayKeywords(n *node, s *lib.Schema) {
	switch items := s.Items.(type) {
	case *lib.Schema:
		n.items = g.add(items)
	case []*lib.Schema:
		n.prefixItems, n.items = g.addAll(items), g.addBoolOrSchema(s.AdditionalItems, n, "additionalItems")
	default:
		n.prefixItems, n.items = g.addAll(s.PrefixItems), g.add(s.Items2020)
	}
	n.unevaluatedItems, n.uniqueItems = g.add(s.UnevaluatedItems), s.UniqueItems
	if s.Contains != nil {
		n.contains, n.containsEvaluates = g.add(s.Contains), s.DraftVersion >= 2020
		n.minContains, n.maxContains = countOr(s.MinContains, 1), s.MaxContains
	}
}

func countOr(count *int, absent int) int {
	if count == nil {
		return absent
	}
	return *count
}
