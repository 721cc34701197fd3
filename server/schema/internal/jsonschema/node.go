package jsonschema

import (
	"cmp"
	"slices"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// A node is a subschema in a form that is the same for all drafts, for comparison and cost estimates.
// A nil node accepts every value.
type node struct {
	location   string
	types      typeSet // empty for the schema false
	enum       *enum   // also const
	hasDefault bool

	// These are set once the graph is complete.
	possible typeSet  // the types that remain after enum and the subschemas
	alias    *node    // its target, if it is only a $ref
	tags     []string // the properties that have an enum

	assertions *lib.Schema // the limits, pattern, format and required

	// The library's schema, which is at the same index in each validator of the pool.
	source *lib.Schema
	pool   *validatorPool
	index  int

	allOf, anyOf, oneOf []*node // allOf includes $ref
	not                 *node
	when, then, orElse  *node
	dynamicRef          *dynamicRef
	searchesScope       bool             // the library resolves a reference dynamically
	anchors             map[string]*node // the dynamic anchors of its resource

	properties            map[string]*node
	patternProperties     []patternProperty
	additionalProperties  *node
	unevaluatedProperties *node
	propertyNames         *node
	dependencies          []dependency

	prefixItems       []*node
	items             *node // after prefixItems
	unevaluatedItems  *node
	uniqueItems       bool
	contains          *node
	minContains       int
	maxContains       *int
	containsEvaluates bool // from draft 2020-12, for unevaluatedItems
}

type enum struct {
	values []any
	keys   map[string]bool
	types  typeSet
	steps  int // for a linear search
}

// covers reports whether the enum lists every value of the types.
func (e *enum) covers(types typeSet) bool {
	if e.keys[string(appendKey(nil, true))] && e.keys[string(appendKey(nil, false))] {
		types &^= booleanType
	}
	return types&^(e.types&nullType) == 0
}

type patternProperty struct {
	pattern *pattern
	schema  *node
}

// A dependency applies to objects that have the property name.
type dependency struct {
	name     string
	required []string
	schema   *node
}

func (n *node) isFalse() bool { return n != nil && n.types == 0 }

func (n *node) String() string { return cmp.Or(shortLocation(n.location), "that path") }

func (n *node) target() *node { return cmp.Or(n.alias, n) }

func (n *node) item(i int) *node {
	if i < len(n.prefixItems) {
		return n.prefixItems[i]
	}
	return n.items
}

// inPlace returns the subschemas that apply to the same value as n.
func (n *node) inPlace() []*node {
	subs := slices.Concat(n.allOf, n.anyOf, n.oneOf, []*node{n.not, n.when, n.then, n.orElse})
	for _, d := range n.dependencies {
		subs = append(subs, d.schema)
	}
	return slices.DeleteFunc(subs, func(sub *node) bool { return sub == nil })
}

// summarize sets possible and alias from those of the subschemas in inPlace.
func (n *node) summarize() {
	n.possible = n.types
	if n.enum != nil {
		n.possible &= n.enum.types
	}
	for _, part := range n.allOf {
		n.possible &= part.possible
	}
	for _, alternatives := range [][]*node{n.anyOf, n.oneOf} {
		var union typeSet
		for _, alternative := range alternatives {
			union |= alternative.possible
		}
		if len(alternatives) > 0 {
			n.possible &= union
		}
	}
	if len(n.allOf) == 1 {
		bare := booleanNode("", true)
		own := *n
		bare.allOf, own.anchors = n.allOf, nil
		keywords, subs := own.signature()
		if bareKeywords, bareSubs := bare.signature(); keywords == bareKeywords && slices.Equal(subs, bareSubs) {
			n.alias = n.allOf[0].target()
		}
	}
}

// findTags needs the aliases of all nodes.
func (n *node) findTags() {
	for _, name := range sortedKeys(n.properties) {
		if e := n.properties[name].target().enum; e != nil && e.types&(objectType|arrayType) == 0 {
			n.tags = append(n.tags, name)
		}
	}
}
