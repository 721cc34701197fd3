package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// compile returns the graph of a schema. Its first node is the root.
func compile(source codec.Source) (*graph, error) {
	document, err := parseSchemaText(source.Text)
	if err != nil {
		return nil, err
	}
	loader, err := newLoader(document, source.Imports)
	if err != nil {
		return nil, err
	}
	patterns := &patternCompiler{compiled: map[string]*pattern{}}
	compiler := lib.NewCompiler()
	compiler.DefaultDraft(lib.Draft7)
	compiler.UseLoader(loader)
	compiler.UseRegexpEngine(patterns.compile)
	compiled, err := compiler.Compile(rootURL)
	if err != nil {
		return nil, cmp.Or(patterns.err, compileError(err))
	}
	g := &graph{title: stringField(document, "title"), bySource: map[*lib.Schema]*node{}}
	g.add(compiled)
	if err := g.linkDynamicRefs(compiler, loader.anchors); err != nil {
		return nil, compileError(err)
	}
	expansions := map[*node]expansion{}
	for _, n := range g.nodes {
		// A $ref can reach places that the metaschema does not check, and the library would divide by zero.
		if factor := n.assertions.MultipleOf; factor != nil && factor.Sign() <= 0 {
			return nil, fmt.Errorf("%s: multipleOf must be greater than 0", shortLocation(n.location))
		}
		if _, err := expand(n, expansions); err != nil {
			return nil, err
		}
	}
	for _, n := range g.nodes {
		n.findTags()
	}
	g.size = len(g.nodes) + (loader.cost.values+patterns.cost)/10
	g.memoryBytes = 3000*g.size + 2*loader.cost.locationBytes // measured
	return g, g.checkDynamicCycles(expansions)
}

// An expansion describes the subschemas that one schema applies to the same value. It is zero while it is computed.
type expansion struct {
	count, depth int
	dynamic      bool // one of them has a dynamic reference
}

// expand rejects cycles and excessive expansion, and summarizes each node after its subschemas.
func expand(n *node, known map[*node]expansion) (expansion, error) {
	if e, ok := known[n]; ok {
		if e.count == 0 {
			return e, fmt.Errorf("%s: $ref cycle: a schema can refer to itself only for a property or item", shortLocation(n.location))
		}
		return e, nil
	}
	known[n] = expansion{}
	e := expansion{count: 1, dynamic: n.searchesScope}
	for _, sub := range n.inPlace() {
		inner, err := expand(sub, known)
		if err != nil {
			return e, err
		}
		e = expansion{e.count + inner.count, max(e.depth, inner.depth+1), e.dynamic || inner.dynamic}
	}
	switch {
	case e.depth > codec.MaxDepth:
		return e, limitErrorf("%s: $ref, allOf, anyOf and oneOf nest more than %d levels deep", shortLocation(n.location), codec.MaxDepth)
	case e.count > maxExpansion:
		return e, limitErrorf("%s: $ref, allOf, anyOf and oneOf expand to more than %d subschemas", shortLocation(n.location), maxExpansion)
	}
	known[n] = e
	n.summarize()
	return e, nil
}

func compileError(err error) error {
	switch err := err.(type) {
	case *lib.LoadURLError:
		return err.Err
	case *lib.JSONPointerNotFoundError:
		return fmt.Errorf("the target of $ref %q does not exist", shortLocation(err.URL))
	case *lib.AnchorNotFoundError:
		return fmt.Errorf("the target of $ref %q does not exist", shortLocation(err.Reference))
	case *lib.SchemaValidationError:
		if tree, ok := errors.AsType[*lib.ValidationError](err.Err); ok {
			return metaschemaError(err.URL, deepestCause(tree))
		}
	}
	return errors.New(clip(withoutBaseURL(err.Error()), 2*maxPathBytes))
}

func metaschemaError(location string, cause *lib.ValidationError) error {
	keyword := ""
	for _, keyword = range cause.InstanceLocation {
		location += pointerStep(keyword)
	}
	hint := ""
	if wrong, ok := cause.ErrorKind.(*kind.Type); ok && wrong.Got == "boolean" {
		switch keyword {
		case "exclusiveMinimum", "exclusiveMaximum":
			hint = `; the boolean form needs "$schema": "http://json-schema.org/draft-04/schema#"`
		case "required":
			hint = `; list the property's name in "required" of its object`
		}
	}
	return fmt.Errorf("%s: %s%s", shortLocation(location), libraryViolation(cause.ErrorKind), hint)
}

// deepestCause picks the same error each time, although the library visits properties in random order.
func deepestCause(tree *lib.ValidationError) *lib.ValidationError {
	best := tree
	for i, cause := range tree.Causes {
		cause = deepestCause(cause)
		a, b := cause.InstanceLocation, best.InstanceLocation
		if i == 0 || cmp.Or(len(b)-len(a), slices.Compare(a, b)) < 0 {
			best = cause
		}
	}
	return best
}
