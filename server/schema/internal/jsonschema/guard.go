package jsonschema

import (
	"reflect"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// A guard is an extension that the library calls in place of a subschema. It charges the budget, lets the library
// apply the subschema, and keeps one violation instead of a tree of errors.
type guard struct {
	*validator
	node     *node
	keywords *lib.Schema
	enum     *lib.Enum
	roles    map[*node]role
}

// A role says what the failure of a subschema means for the schema that applies it.
type role uint8

const (
	mandatory role = iota
	inAnyOf
	inOneOf
	probed // the library reports an error of its own, or none
)

// installGuard changes the compiled schema in place, since the library has private pointers to it.
func installGuard(v *validator, n *node) {
	s, keywords := n.source, *n.source
	for _, field := range reflect.ValueOf(s).Elem().Fields() {
		if field.CanSet() {
			field.SetZero()
		}
	}
	s.Location, s.RecursiveAnchor, s.DynamicAnchor = keywords.Location, keywords.RecursiveAnchor, keywords.DynamicAnchor
	g := &guard{validator: v, node: n, keywords: &keywords, enum: keywords.Enum, roles: map[*node]role{}}
	s.Extensions = []lib.SchemaExt{g}
	for r, subs := range [][]*node{inAnyOf: n.anyOf, inOneOf: n.oneOf, probed: {n.not, n.when, n.contains, n.propertyNames}} {
		for _, sub := range subs {
			if sub != nil {
				g.roles[sub] = role(r)
			}
		}
	}
}

// Validate implements the library's SchemaExt.
func (g *guard) Validate(ctx *lib.ValidatorContext, value any) {
	// After the first invalid item, the others change nothing.
	parent := g.top()
	decided := parent.isArray && parent.causes[mandatory] != nil && g.node == parent.guard.node.items
	if decided || !g.enter(1) {
		ctx.AddErr(g.failed)
		return
	}
	_, isArray := value.([]any)
	g.frames = append(g.frames, frame{guard: g, isArray: isArray, depth: len(ctx.ValueLocation())})
	cause := g.apply(ctx, value)
	g.frames = g.frames[:len(g.frames)-1]
	g.leave()
	if cause != nil {
		g.top().record(g.node, cause)
		ctx.AddErr(g.failed)
	}
}

func (g *guard) apply(ctx *lib.ValidatorContext, value any) *violation {
	n := g.node
	if err := checkFormatSize(n.assertions.Format, value); err != nil {
		g.steps, g.stopped = -1, err.at(ctx.ValueLocation())
		return err
	}
	err := g.applyTags(ctx, value)
	if err == nil {
		g.chargeEnum(value)
		if !g.spend(keywordSteps(n, value, g.depth)) {
			if err := checkPatternSupport(n, value); err != nil {
				g.stopped = err.at(ctx.ValueLocation())
			}
			return &violation{}
		}
		err = ctx.Validate(g.keywords, value, nil)
	}
	if err == nil {
		return nil
	}
	g.spend(1 + len(ctx.ValueLocation())/8)
	return g.explain(err.(*lib.ValidationError), ctx.ValueLocation(), value)
}

// applyTags has the library check properties such as "kind": {"const": "circle"} first. They rule out the wrong
// alternatives of a recursive oneOf before those descend, which would take exponential time.
func (g *guard) applyTags(ctx *lib.ValidatorContext, value any) error {
	object, _ := value.(map[string]any)
	if len(object) == 0 || !g.spend(nameSteps(g.node.tags...)/8) {
		return nil
	}
	for i, name := range g.node.tags {
		if tag, ok := object[name]; ok {
			if err := ctx.Validate(g.node.properties[name].source, tag, g.node.tags[i:i+1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// chargeEnum pays for the library's linear search, or spares it for a value that is known to be listed.
func (g *guard) chargeEnum(value any) {
	e := g.node.enum
	if e == nil {
		return
	}
	g.keywords.Enum = g.enum
	if e.types&typeOf(value) != 0 && e.keys[g.keyOf(value)] {
		g.keywords.Enum = nil
	}
	if g.keywords.Enum != nil || g.keywords.Const != nil {
		g.spend(e.steps)
	}
}
