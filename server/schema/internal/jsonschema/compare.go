package jsonschema

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// pairSteps is high because each compared pair stays in memory.
const pairSteps = 32

func (s *schema) Incompatibilities(writer codec.Schema, readerName, writerName string) []string {
	other, ok := writer.(*schema)
	if !ok {
		return []string{fmt.Sprintf("#: %s is a JSON Schema, and %s is not", readerName, writerName)}
	}
	c := &comparison{reader: readerName, writer: writerName, anything: booleanNode("", true), results: map[pair]*result{}}
	c.steps = maxComparisonSteps
	if c.same(s.root, other.root) {
		return nil
	}
	if s.dynamic || other.dynamic {
		return []string{fmt.Sprintf("#: %s differs from %s, and schemas cannot be compared if a $dynamicRef or $recursiveRef "+
			"has several targets; use $ref, or the compatibility level NONE", readerName, writerName)}
	}
	found := c.compare(s.root, other.root, allTypes)
	if c.exhausted() {
		return []string{fmt.Sprintf("#: comparing %s with %s exceeds the limit of %d steps; "+
			"simplify their allOf, anyOf and oneOf, or use the compatibility level NONE", readerName, writerName, maxComparisonSteps)}
	}
	var reasons []string
	for _, d := range found {
		if reason := d.String(); !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}

// A difference is a reason why the reader may reject a value of the writer. Like a violation, it is formatted late.
type difference struct {
	at     *node    // in the reader
	below  []string // the path from there
	format string
	args   []any
}

func (d *difference) String() string {
	location := d.at.location
	for _, step := range d.below {
		location += pointerStep(step)
	}
	return shortLocation(location) + ": " + fmt.Sprintf(d.format, d.args...)
}

type differences []*difference

func differencef(at *node, format string, args ...any) differences {
	return differences{{at: at, format: format, args: args}}
}

// under extends the path of a new difference.
func (d differences) under(path ...string) differences {
	d[0].below = path
	return d
}

func (d *differences) add(more differences) {
	for _, next := range more {
		if len(*d) < codec.MaxIncompatibilities && !slices.Contains(*d, next) {
			*d = append(*d, next)
		}
	}
}

// A comparison decides whether a reader's schema r accepts every value that a writer's schema w accepts.
// It reports what it cannot prove, except for two changes that Confluent allows: see required and exclusive.
type comparison struct {
	budget
	reader, writer string // names for messages
	anything       *node
	negated        bool // inside "not", where Confluent's exceptions would have the opposite effect
	results        map[pair]*result
	compatible     []pair // in the order in which they were found
}

type pair struct {
	r, w    *node
	types   typeSet
	negated bool
}

type result struct {
	found  differences
	reused bool
}

// compare considers only the writer's values of the given types.
func (c *comparison) compare(r, w *node, types typeSet) differences {
	w = cmp.Or(w, c.anything)
	if types &= w.possible; r == nil || types == 0 || !c.enter(1) {
		return nil
	}
	defer c.leave()
	if r, w = r.target(), w.target(); w.enum != nil {
		return c.enumValues(r, w, types)
	}
	key := pair{r, w, types, c.negated}
	if known := c.results[key]; known != nil {
		known.reused = true
		return known.found
	}
	// A recursive schema meets this pair again, and assumes that it is compatible.
	current, start := &result{}, len(c.compatible)
	c.results[key] = current
	c.spend(pairSteps)
	switch current.found = c.comparePair(r, w, types); {
	case current.found == nil:
		c.compatible = append(c.compatible, key)
	case current.reused: // the assumption was wrong, so forget what may depend on it
		for _, dependent := range c.compatible[start:] {
			delete(c.results, dependent)
		}
		c.compatible = c.compatible[:start]
	}
	c.spend(4 * len(current.found))
	return current.found
}

// enumValues is exact: it tries each value of the writer.
func (c *comparison) enumValues(r, w *node, types typeSet) (found differences) {
	for _, value := range w.enum.values {
		if !c.spend(1) || typeOf(value)&types == 0 {
			continue
		}
		if err := c.validate(r, value); err != nil && c.mayAllow(w, value) {
			found.add(differencef(r, "%s allows %s in enum or const, but %s rejects it: %s", c.writer, shown{value}, c.reader, err))
		}
	}
	return found
}

func (c *comparison) comparePair(r, w *node, types typeSet) differences {
	if types&^r.possible != 0 {
		allowed := "any type"
		if types != allTypes {
			allowed = types.String()
		}
		return differencef(r, "type mismatch: %s allows %s, but %s accepts %s", c.writer, allowed, c.reader, r.possible)
	}
	found := c.compareKeywords(r, w, types)
	if found == nil {
		return nil
	}
	// The writer's values satisfy each part of its allOf, and at least one of its alternatives.
	accepted := func(sub *node) bool { return c.compare(r, sub, types) == nil }
	if slices.ContainsFunc(w.allOf, accepted) {
		return nil
	}
	for _, alternatives := range [][]*node{w.anyOf, w.oneOf} {
		if len(alternatives) > 0 && !slices.ContainsFunc(alternatives, func(sub *node) bool { return !accepted(sub) }) &&
			(len(r.oneOf) < 2 || c.exclusive(r, w) == nil) {
			return nil
		}
	}
	return found
}

func (c *comparison) compareKeywords(r, w *node, types typeSet) (found differences) {
	if r.enum != nil && !r.enum.covers(types) {
		found.add(differencef(r, "%s accepts only %s, but %s has no enum or const", c.reader, choices(r.enum.values), c.writer))
	}
	if types&numberType != 0 {
		found.add(c.compareNumbers(r, w, types&fractionType == 0))
	}
	if types&stringType != 0 {
		found.add(c.compareStrings(r, w))
	}
	if types&arrayType != 0 {
		found.add(c.compareArrays(r, w))
	}
	if types&objectType != 0 {
		found.add(c.compareObjects(r, w))
	}
	found.add(c.allOf(r, w, types))
	found.add(c.compareAlternatives(r, r.anyOf, w, types))
	found.add(c.compareAlternatives(r, r.oneOf, w, types))
	found.add(c.exclusive(r, w))
	found.add(c.not(r, w, types))
	found.add(c.conditional(r, w, types))
	return found
}

// acceptsAll reports whether r restricts nothing, as {} and {"description": "..."} do.
func (c *comparison) acceptsAll(r *node) bool { return c.compare(r, nil, allTypes) == nil }

func (c *comparison) incomparable(r *node, keyword string) differences {
	return differencef(r, "cannot verify that %q in %s accepts all data of %s; leave this subschema unchanged, "+
		"or use the compatibility level NONE", keyword, c.reader, c.writer).under(keyword)
}

// mayAllow is also true if the value cannot be checked.
func (c *comparison) mayAllow(n *node, value any) bool {
	err := c.validate(n, value)
	return err == nil || err.limit
}
