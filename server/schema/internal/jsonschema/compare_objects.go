package jsonschema

import (
	"cmp"
	"slices"
	"strings"
)

func (c *comparison) compareObjects(r, w *node) differences {
	a, b := r.assertions, w.assertions
	found := c.counts(r, "Properties", a.MinProperties, a.MaxProperties, b.MinProperties, b.MaxProperties)
	found.add(c.required(r, w))
	names := append(sortedKeys(r.properties), sortedKeys(w.properties)...)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if c.spend(2 * nameSteps(name)) {
			found.add(c.compareProperty(r, w, name))
		}
	}
	found.add(c.patternProperties(r, w))
	found.add(c.additionalProperties(r, w))
	found.add(c.unevaluatedProperties(r, w))
	found.add(c.compare(r.propertyNames, w.propertyNames, stringType))
	for _, d := range r.dependencies {
		found.add(c.compareDependency(r, w, d))
	}
	return found
}

// required follows Confluent in accepting a newly required property that has a default, which the reader can fill in.
func (c *comparison) required(r, w *node) (found differences) {
	for _, name := range c.missing(r.assertions.Required, w.assertions.Required) {
		if declared := r.properties[name]; c.negated || declared == nil || !declared.hasDefault {
			found.add(differencef(r, "%s requires the property %s, which data of %s may lack; make it optional or give it a default",
				c.reader, shown{name}, c.writer).under("required"))
		}
	}
	return found
}

func (c *comparison) missing(wanted, present []string) []string {
	if len(wanted) == 0 || !c.spend(nameSteps(wanted...)+nameSteps(present...)) {
		return nil
	}
	set := make(map[string]bool, len(present))
	for _, name := range present {
		set[name] = true
	}
	return slices.DeleteFunc(slices.Clone(wanted), func(name string) bool { return set[name] })
}

// propertySchemas returns the subschemas of n that apply to a property. There is at least one, which may be nil.
func (c *comparison) propertySchemas(n *node, name string) (subs []*node) {
	if declared := n.properties[name]; declared != nil {
		subs = append(subs, declared)
	}
	for _, p := range n.patternProperties {
		if c.spend(p.pattern.steps(name)) && p.pattern.MatchString(name) {
			subs = append(subs, p.schema)
		}
	}
	if subs == nil {
		return []*node{n.additionalProperties}
	}
	return subs
}

func (c *comparison) compareProperty(r, w *node, name string) (found differences) {
	written := c.propertySchemas(w, name)
	if written[0] == nil && w.unevaluatedProperties != nil {
		if declared, complete := c.declaredProperties(w); complete && !slices.Contains(declared, name) {
			written[0] = w.unevaluatedProperties
		}
	}
	for _, read := range c.propertySchemas(r, name) {
		switch {
		case slices.ContainsFunc(written, func(sub *node) bool { return c.compare(read, sub, allTypes) == nil }):
		case w.properties[name] == nil && read == r.properties[name] && c.acceptsAll(written[0]):
			found.add(differencef(read, `%s declares this property and %s does not, but %[2]s has an open content model `+
				`(no "additionalProperties": false), so its data may contain %s with any value. Keep the same properties, or close the model: `+
				`register a version with "additionalProperties": false under the compatibility level NONE, after which BACKWARD allows `+
				`new optional properties. With an open model, FORWARD allows adding properties and BACKWARD allows removing them`,
				c.reader, c.writer, shown{name}))
		case read == r.additionalProperties && read.isFalse():
			found.add(differencef(r, `%s declares this property, but %s does not and has a closed content model `+
				`("additionalProperties": false); declare it in both`, c.writer, c.reader).under("properties", name))
		case read != r.properties[name]:
			found.add(differencef(r, "%s allows values for this property that %s rejects at %s",
				c.writer, c.reader, read).under("properties", name))
		default:
			found.add(c.compare(read, written[0], allTypes))
		}
	}
	return found
}

// patternProperties covers the undeclared properties that match a pattern of the reader.
func (c *comparison) patternProperties(r, w *node) (found differences) {
	for _, p := range r.patternProperties {
		if written := c.patternSchema(w, p.pattern); written != nil {
			found.add(c.compare(p.schema, written, allTypes))
			continue
		}
		found.add(c.compare(p.schema, w.additionalProperties, allTypes))
		for i := 0; i < len(w.patternProperties) && c.spend(1); i++ {
			if other := w.patternProperties[i]; p.pattern.mayOverlap(other.pattern) {
				found.add(c.compare(p.schema, other.schema, allTypes))
			}
		}
	}
	return found
}

func (c *comparison) patternSchema(n *node, p *pattern) *node {
	c.spend(nameSteps(p.source))
	i, ok := slices.BinarySearchFunc(n.patternProperties, p.source, func(other patternProperty, source string) int {
		return strings.Compare(other.pattern.source, source)
	})
	if !ok {
		return nil
	}
	return n.patternProperties[i].schema
}

// additionalProperties covers the undeclared properties that match no pattern of the reader.
func (c *comparison) additionalProperties(r, w *node) (found differences) {
	read := r.additionalProperties
	found.add(c.compare(read, w.additionalProperties, allTypes))
	if found != nil && read.isFalse() {
		found = differencef(read, "%s rejects additional properties, but %s allows them; "+
			"to change the content model, use the compatibility level NONE for one version", c.reader, c.writer)
	}
	for _, p := range w.patternProperties {
		if c.patternSchema(r, p.pattern) == nil && c.compare(read, p.schema, allTypes) != nil {
			found.add(differencef(read, "%s rejects properties that patternProperties %s in %s allows",
				c.reader, shown{p.pattern.source}, c.writer))
		}
	}
	return found
}

func (c *comparison) unevaluatedProperties(r, w *node) differences {
	if c.acceptsAll(r.unevaluatedProperties) || c.same(r, w) {
		return nil
	}
	read, _ := c.declaredProperties(r)
	written, complete := c.declaredProperties(w)
	if !complete || len(c.missing(written, read)) > 0 {
		return c.incomparable(r, "unevaluatedProperties")
	}
	return c.compare(r.unevaluatedProperties, cmp.Or(w.additionalProperties, w.unevaluatedProperties), allTypes)
}

// declaredProperties returns the properties of n and its allOf. They are complete if no subschema can evaluate others.
func (c *comparison) declaredProperties(n *node) (names []string, complete bool) {
	if !c.spend(1 + len(n.anyOf) + len(n.oneOf) + len(n.dependencies)) {
		return nil, false
	}
	names, complete = sortedKeys(n.properties), len(n.patternProperties) == 0 && len(n.inPlace()) == len(n.allOf)
	for _, part := range n.allOf {
		more, ok := c.declaredProperties(part)
		names = append(names, more...)
		complete = complete && ok && part.additionalProperties == nil && part.unevaluatedProperties == nil
	}
	c.spend(4 * nameSteps(names...))
	return names, complete
}

func (c *comparison) compareDependency(r, w *node, d dependency) (found differences) {
	if !c.spend(1+len(w.dependencies)/16) || c.propertySchemas(w, d.name)[0].isFalse() {
		return nil
	}
	missing, written := c.missing(d.required, w.assertions.Required), w
	for _, other := range w.dependencies {
		if other.name == d.name {
			missing, written = c.missing(missing, other.required), cmp.Or(other.schema, written)
		}
	}
	for _, name := range missing {
		found.add(differencef(r, "%s requires the property %s when %s is present, but %s does not",
			c.reader, shown{name}, shown{d.name}, c.writer))
	}
	types := allTypes // as in Confluent, two dependent schemas are compared as a whole
	if written == w {
		types = objectType
	}
	found.add(c.compare(d.schema, written, types))
	return found
}
