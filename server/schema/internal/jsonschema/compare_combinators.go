package jsonschema

import "slices"

func (c *comparison) allOf(r, w *node, types typeSet) (found differences) {
	for i, part := range r.allOf {
		// The part at the same position is the likely match, and gives the clearest reasons.
		likely := w
		if i < len(w.allOf) {
			likely = w.allOf[i]
		}
		if reasons := c.compare(part, likely, types); reasons != nil && c.compare(part, w, types) != nil {
			found.add(reasons)
		}
	}
	return found
}

// compareAlternatives finds one of the reader's alternatives for each alternative and type of the writer.
func (c *comparison) compareAlternatives(r *node, candidates []*node, w *node, types typeSet) (found differences) {
	if len(candidates) == 0 {
		return nil
	}
	for _, written := range [][]*node{w.anyOf, w.oneOf, {w}} {
		if len(written) == 0 {
			continue
		}
		var reasons differences
		search := alternativeSearch{comparison: c, r: r, candidates: candidates}
		for _, alternative := range written {
			for t := objectType; t <= nullType; t <<= 1 {
				if t&types&alternative.possible != 0 {
					reasons.add(search.find(alternative.target(), t))
				}
			}
		}
		if reasons == nil {
			return nil
		}
		if found == nil {
			found = reasons
		}
	}
	return found
}

// An alternativeSearch starts at its last match, which makes it linear while the alternatives keep their order.
type alternativeSearch struct {
	*comparison
	r          *node
	candidates []*node
	last       int
}

func (s *alternativeSearch) find(w *node, t typeSet) differences {
	var closest differences
	for offset := 0; offset < len(s.candidates) && s.spend(1); offset++ {
		i := (s.last + offset) % len(s.candidates)
		candidate := s.candidates[i].target()
		if candidate.possible&t == 0 || t == objectType && s.tagsDiffer(candidate, w) {
			continue
		}
		reasons := s.compare(candidate, w, t)
		if reasons == nil {
			s.last = i
			return nil
		}
		if candidate.enum == nil && (closest == nil || len(reasons) < len(closest)) {
			closest = reasons
		}
	}
	switch {
	case w.enum != nil: // its values may be spread over several alternatives
		return s.enumValues(s.r, w, t)
	case closest != nil:
		return closest
	}
	return differencef(s.r, "no alternative of anyOf or oneOf in %s accepts every %s that %s allows at %s", s.reader, t, s.writer, w)
}

// tagsDiffer reports whether a and b give a property different constants.
func (c *comparison) tagsDiffer(a, b *node) bool {
	return slices.ContainsFunc(a.tags, func(name string) bool { return c.tagDiffers(a, b, name) })
}

func (c *comparison) tagDiffers(a, b *node, name string) bool {
	return c.spend(nameSteps(name)) && b.properties[name] != nil && c.enumsDisjoint(a.properties[name].target(), b.properties[name].target())
}

func (c *comparison) enumsDisjoint(a, b *node) bool {
	return a.enum != nil && b.enum != nil && c.spend(len(a.enum.values)) &&
		!slices.ContainsFunc(a.enum.values, func(value any) bool { return b.enum.keys[c.keyOf(value)] })
}

// exclusive checks that a value cannot match two alternatives of the reader's oneOf.
// Like Confluent, it trusts that they exclude each other, unless they were the alternatives of an anyOf.
func (c *comparison) exclusive(r, w *node) differences {
	trusted := !c.negated && (len(w.anyOf) < 2 || len(w.oneOf) > 0)
	if len(r.oneOf) < 2 || trusted || slices.EqualFunc(r.oneOf, w.oneOf, c.same) {
		return nil
	}
	for i, a := range r.oneOf {
		if !c.spend(i) || slices.ContainsFunc(r.oneOf[:i], func(b *node) bool { return !c.disjoint(a.target(), b.target()) }) {
			return differencef(r, "oneOf in %s rejects a value that matches several alternatives, which %s allows", c.reader, c.writer)
		}
	}
	return nil
}

func (c *comparison) disjoint(a, b *node) bool {
	common := a.possible & b.possible
	return common == 0 || c.enumsDisjoint(a, b) || common == objectType &&
		slices.ContainsFunc(a.assertions.Required, func(name string) bool {
			return c.spend(1) && a.properties[name] != nil && c.tagDiffers(a, b, name)
		})
}

// not requires that the writer excludes everything that the reader excludes.
func (c *comparison) not(r, w *node, types typeSet) differences {
	if r.not == nil || r.not.possible&types == 0 || c.same(r.not, w.not) {
		return nil
	}
	defer func(outer bool) { c.negated = outer }(c.negated)
	c.negated = true
	if w.not != nil && c.compare(w.not, r.not, types) == nil {
		return nil
	}
	return differencef(r.not, `"not" in %s excludes values that %s may allow`, c.reader, c.writer)
}

func (c *comparison) conditional(r, w *node, types typeSet) (found differences) {
	switch {
	case r.when == nil:
	case c.same(r.when, w.when):
		found.add(c.compare(r.then, w.then, types))
		found.add(c.compare(r.orElse, w.orElse, types))
	case c.compare(r.then, w, types) != nil || c.compare(r.orElse, w, types) != nil:
		return c.incomparable(r, "if")
	}
	return found
}
