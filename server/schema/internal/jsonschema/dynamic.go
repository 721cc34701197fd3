package jsonschema

import (
	"fmt"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// recursiveAnchor stands for $recursiveAnchor, which is a dynamic anchor without a name.
const recursiveAnchor = "#"

// A dynamicRef points at the anchor in the outermost resource that validation has entered, or else at the fallback.
type dynamicRef struct {
	anchor   string
	fallback *node
}

// addDynamicRef converts $recursiveRef and $dynamicRef. They act as $ref unless their target has the matching anchor.
func (g *graph) addDynamicRef(n *node, s *lib.Schema) {
	if target := s.RecursiveRef; target != nil && target.RecursiveAnchor {
		n.dynamicRef = &dynamicRef{recursiveAnchor, g.add(target)}
	} else if target != nil {
		n.allOf = append(n.allOf, g.add(target))
	}
	if ref := s.DynamicRef; ref != nil && ref.Anchor != "" && ref.Anchor == ref.Ref.DynamicAnchor {
		n.dynamicRef = &dynamicRef{ref.Anchor, g.add(ref.Ref)}
	} else if ref != nil {
		n.allOf = append(n.allOf, g.add(ref.Ref))
	}
}

func (g *graph) hasDynamicRefs() bool {
	return slices.ContainsFunc(g.nodes, func(n *node) bool { return n.dynamicRef != nil })
}

// checkDynamicCycles rejects a dynamic reference that may lead to another for the same value.
// The library would find a cycle only during validation, and guards cannot limit what that costs.
func (g *graph) checkDynamicCycles(expansions map[*node]expansion) error {
	for _, n := range g.nodes {
		var targets []*node
		if n.source.DynamicAnchor != "" || n.source.RecursiveAnchor {
			targets = append(targets, n)
		}
		// The library resolves $recursiveRef to the subschema at which validation entered a resource.
		for _, part := range n.allOf {
			if part.anchors[recursiveAnchor] != nil && n.anchors[recursiveAnchor] == nil {
				targets = append(targets, part)
			}
		}
		for _, target := range targets {
			if expansions[target].dynamic {
				return fmt.Errorf("%s: possible cycle: use $dynamicRef or $recursiveRef here only for a property or item", target)
			}
		}
	}
	return nil
}

// resources has the dynamic anchors of each document, and of each subschema with an $id, by location.
type resources map[string]map[string]*node

func (r resources) enclosing(location string) map[string]*node {
	for r[location] == nil {
		location = location[:strings.LastIndex(location, "/")]
	}
	return r[location]
}

// linkDynamicRefs finds the dynamic anchors, which need guards too, and which the library does not export.
// Candidates are by document, parents first.
func (g *graph) linkDynamicRefs(compiler *lib.Compiler, candidates map[string][]string) error {
	if !g.hasDynamicRefs() {
		return nil
	}
	found, targets := resources{}, map[string]int{}
	for i := 0; i < len(g.nodes); i++ { // anchors add nodes
		document, _, _ := strings.Cut(g.nodes[i].location, "#")
		if root := document + "#"; found[root] == nil {
			for _, location := range slices.Compact(append([]string{root}, candidates[document]...)) {
				s, err := compiler.Compile(location)
				if err != nil {
					return err
				}
				if s.ID != "" || location == root {
					found[location] = map[string]*node{}
				}
				if s.RecursiveAnchor && found[location] != nil {
					found[location][recursiveAnchor] = g.add(s)
					targets[recursiveAnchor]++
				}
				if s.DynamicAnchor != "" {
					found.enclosing(location)[s.DynamicAnchor] = g.add(s)
					targets[s.DynamicAnchor]++
				}
			}
		}
		g.nodes[i].anchors = found.enclosing(g.nodes[i].location)
	}
	for _, n := range g.nodes {
		n.searchesScope = n.dynamicRef != nil
		// With one possible target, it is a plain $ref, which can be compared.
		if n.dynamicRef != nil && targets[n.dynamicRef.anchor] <= 1 {
			n.allOf, n.dynamicRef = append(n.allOf, n.dynamicRef.fallback), nil
		}
	}
	return nil
}
