package jsonschema

import (
	"math"
	"math/big"
)

func (c *comparison) stricter(r *node, keyword string, readerValue, writerValue any) differences {
	if writerValue == nil {
		return differencef(r, "%s has %s %s, but %s has none", c.reader, keyword, shown{readerValue}, c.writer)
	}
	return differencef(r, "%s has %s %s, but %s has %s", c.reader, keyword, shown{readerValue}, c.writer, shown{writerValue})
}

// counts compares a pair of keywords such as minItems and maxItems.
func (c *comparison) counts(r *node, suffix string, readerMin, readerMax, writerMin, writerMax *int) (found differences) {
	optional := func(count *int) any {
		if count == nil {
			return nil
		}
		return *count
	}
	if readerMin != nil && *readerMin > countOr(writerMin, 0) {
		found.add(c.stricter(r, "min"+suffix, *readerMin, optional(writerMin)))
	}
	if countOr(readerMax, math.MaxInt) < countOr(writerMax, math.MaxInt) {
		found.add(c.stricter(r, "max"+suffix, *readerMax, optional(writerMax)))
	}
	return found
}

func (c *comparison) compareStrings(r, w *node) differences {
	a, b := r.assertions, w.assertions
	found := c.counts(r, "Length", a.MinLength, a.MaxLength, b.MinLength, b.MaxLength)
	if pattern := r.patternSource(); pattern != nil && pattern != w.patternSource() {
		found.add(c.stricter(r, "pattern", pattern, w.patternSource()))
	}
	if format := r.formatName(); format != nil && format != w.formatName() {
		found.add(c.stricter(r, "format", format, w.formatName()))
	}
	return found
}

// patternSource returns a string or nil.
func (n *node) patternSource() any {
	if n.assertions.Pattern == nil {
		return nil
	}
	return n.assertions.Pattern.String()
}

// formatName returns a string or nil.
func (n *node) formatName() any {
	if n.assertions.Format == nil {
		return nil
	}
	return n.assertions.Format.Name
}

// A bound is one end of a range of numbers. Without a value, the range is open at that end.
type bound struct {
	keyword   string
	value     *big.Rat
	direction int // 1 for a lower bound, -1 for an upper bound
	exclusive bool
}

func (b bound) stricterThan(other bound) bool {
	if b.value == nil || other.value == nil {
		return b.value != nil
	}
	order := b.value.Cmp(other.value) * b.direction
	return order > 0 || order == 0 && b.exclusive && !other.exclusive
}

func (b bound) String() string {
	if b.value == nil {
		return "none"
	}
	return b.keyword + " " + shown{b.value}.String()
}

func (n *node) bounds() [2]bound {
	a := n.assertions
	bounds := [2]bound{{"minimum", a.Minimum, 1, false}, {"maximum", a.Maximum, -1, false}}
	for i, b := range [2]bound{{"exclusiveMinimum", a.ExclusiveMinimum, 1, true}, {"exclusiveMaximum", a.ExclusiveMaximum, -1, true}} {
		if b.stricterThan(bounds[i]) {
			bounds[i] = b
		}
	}
	return bounds
}

func (c *comparison) compareNumbers(r, w *node, onlyIntegers bool) (found differences) {
	c.spend(limitSteps(r.assertions) + limitSteps(w.assertions))
	written := w.bounds()
	for i, b := range r.bounds() {
		if b.stricterThan(written[i]) {
			found.add(differencef(r, "%s has %s, but %s has %s", c.reader, b, c.writer, written[i]))
		}
	}
	switch factor, multiple := r.assertions.MultipleOf, w.assertions.MultipleOf; {
	case factor == nil, onlyIntegers && new(big.Rat).Inv(factor).IsInt():
	case multiple == nil:
		found.add(c.stricter(r, "multipleOf", factor, nil))
	case !new(big.Rat).Quo(multiple, factor).IsInt():
		found.add(c.stricter(r, "multipleOf", factor, multiple))
	}
	return found
}

func (c *comparison) compareArrays(r, w *node) differences {
	a, b := r.assertions, w.assertions
	found := c.counts(r, "Items", a.MinItems, a.MaxItems, b.MinItems, b.MaxItems)
	if r.uniqueItems && !w.uniqueItems {
		found.add(differencef(r, "%s has uniqueItems, but %s allows duplicates", c.reader, c.writer))
	}
	// The position after both tuples stands for all later ones.
	positions := min(max(len(r.prefixItems), len(w.prefixItems))+1, countOr(b.MaxItems, math.MaxInt))
	for i := 0; i < positions && c.spend(1); i++ {
		reasons := c.compare(r.item(i), w.item(i), allTypes)
		if reasons != nil && r.item(i).isFalse() {
			reasons = differencef(r.item(i), "%s allows an item at index %d, but %s does not", c.writer, i, c.reader)
		}
		found.add(reasons)
	}
	found.add(c.compareContains(r, w))
	if !c.acceptsAll(r.unevaluatedItems) && !c.same(r, w) {
		found.add(c.incomparable(r, "unevaluatedItems"))
	}
	return found
}

func (c *comparison) compareContains(r, w *node) differences {
	switch {
	case r.contains == nil:
		return nil
	case w.contains == nil:
		return differencef(r, `%s has "contains", but %s does not`, c.reader, c.writer)
	case r.maxContains != nil && !c.same(r.contains, w.contains): // a wider schema matches more items
		return c.incomparable(r, "contains")
	}
	found := c.counts(r, "Contains", &r.minContains, r.maxContains, &w.minContains, w.maxContains)
	found.add(c.compare(r.contains, w.contains, allTypes))
	return found
}
