package jsonschema

import "fmt"

// same reports whether two subschemas have the same validation keywords, also in all that they refer to.
func (c *comparison) same(a, b *node) bool {
	visited := map[[2]*node]bool{}
	for pending := [][2]*node{{a, b}}; len(pending) > 0; {
		next := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		if next[0] == next[1] || visited[next] {
			continue
		}
		if next[0] == nil || next[1] == nil || !c.spend(pairSteps) {
			return false
		}
		visited[next] = true
		keywords, subs := next[0].signature()
		otherKeywords, otherSubs := next[1].signature()
		if !c.spend((len(keywords)+len(otherKeywords))/8+len(subs)+len(otherSubs)) || keywords != otherKeywords {
			return false
		}
		for i, sub := range subs {
			pending = append(pending, [2]*node{sub, otherSubs[i]})
		}
	}
	return true
}

// signature returns the keywords of n as text, and its subschemas. If two texts are equal, the subschemas correspond.
func (n *node) signature() (string, []*node) {
	a := n.assertions
	text := fmt.Appendln(nil, uint8(n.types), a.Minimum, a.Maximum, a.ExclusiveMinimum, a.ExclusiveMaximum, a.MultipleOf,
		n.uniqueItems, n.minContains, n.containsEvaluates)
	for _, count := range []*int{a.MinLength, a.MaxLength, a.MinItems, a.MaxItems, a.MinProperties, a.MaxProperties, n.maxContains} {
		text = fmt.Appendln(text, countOr(count, -1))
	}
	text = fmt.Appendf(appendKey(appendKey(text, n.patternSource()), n.formatName()), "%q", a.Required)
	if n.enum != nil {
		text = appendKey(text, n.enum.values)
	}
	subs := []*node{
		n.not, n.when, n.then, n.orElse, n.items, n.unevaluatedItems, n.contains,
		n.additionalProperties, n.unevaluatedProperties, n.propertyNames,
	}
	for _, list := range [][]*node{n.allOf, n.anyOf, n.oneOf, n.prefixItems} {
		text, subs = fmt.Appendln(text, len(list)), append(subs, list...)
	}
	for i, named := range []map[string]*node{n.properties, n.anchors} {
		for _, name := range sortedKeys(named) {
			text, subs = fmt.Appendf(text, "%d%q", i, name), append(subs, named[name])
		}
	}
	for _, p := range n.patternProperties {
		text, subs = fmt.Appendf(text, "pattern%q", p.pattern), append(subs, p.schema)
	}
	for _, d := range n.dependencies {
		text, subs = fmt.Appendf(text, "dependency%q%q", d.name, d.required), append(subs, d.schema)
	}
	if d := n.dynamicRef; d != nil {
		text, subs = fmt.Appendf(text, "dynamic%q", d.anchor), append(subs, d.fallback)
	}
	return string(text), subs
}
