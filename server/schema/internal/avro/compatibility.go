package avro

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// Aliases and shared short names can pair every type of one schema with every type of the other, so comparisons have limits.
const (
	baseComparisonSteps = 1 << 16
	stepsPerPair        = 8
	maxComparisonDepth  = 10 * codec.MaxDepth
)

func (s *schema) Incompatibilities(writer codec.Schema, readerName, writerName string) []string {
	w, ok := writer.(*schema)
	if !ok {
		return []string{fmt.Sprintf("%s is an Avro schema, but %s is not", readerName, writerName)}
	}
	c := comparison{
		reader: readerName, writer: writerName,
		steps:   baseComparisonSteps + 2*(s.sourceBytes+w.sourceBytes),
		results: map[pair]bool{}, unions: map[*node]map[string][]*node{},
	}
	if !c.reads(s.root, w.root) && len(c.reasons) == 0 {
		return []string{fmt.Sprintf("comparing %s with %s exceeds the work limit; simplify them or use the level NONE",
			readerName, writerName)}
	}
	return c.reasons
}

// comparison follows Java's SchemaCompatibility, which Confluent's registry uses.
// The library's check stops at the first reason, and rejects changes that Java allows, such as a decimal's precision.
type comparison struct {
	// reader and writer name the schemas in reasons.
	reader, writer string
	reasons        []string
	path           []string
	// quiet suppresses reasons while one of several union branches is tried.
	quiet   bool
	steps   int
	results map[pair]bool
	unions  map[*node]map[string][]*node
}

type pair struct {
	reader, writer *node
	quiet          bool
}

// reject records a reason and returns false.
func (c *comparison) reject(format string, args ...any) bool {
	if c.quiet || len(c.reasons) == codec.MaxIncompatibilities {
		return false
	}
	where := "top level"
	if len(c.path) > 0 {
		where = "field " + strings.ReplaceAll(strings.Join(c.path, "."), ".[", "[")
	}
	c.reasons = append(c.reasons, where+": "+fmt.Sprintf(format, args...))
	return false
}

func (c *comparison) enter(segment string) { c.path = append(c.path, abbreviate(segment)) }

func (c *comparison) leave() { c.path = c.path[:len(c.path)-1] }

// reads reports whether r can read all data of w. It reports false without a reason when a limit is exceeded.
func (c *comparison) reads(r, w *node) bool {
	if c.steps--; c.steps < 0 || len(c.path) > maxComparisonDepth {
		return false
	}
	switch {
	case w.kind == kindUnion:
		ok := true
		for _, branch := range w.branches {
			ok = c.reads(r, branch) && ok
		}
		return ok
	case r.kind == kindUnion:
		return c.unionReads(r, w)
	case !kindReads(r.kind, w.kind):
		return c.reject("%s in %s cannot read %s in %s; keep the type, or use a union of both in %[2]s", r, c.reader, w, c.writer)
	case r.element != nil:
		c.enter("[]")
		defer c.leave()
		return c.reads(r.element, w.element)
	case r.name == "":
		return true
	}
	key := pair{r, w, c.quiet}
	if _, seen := c.results[key]; !seen {
		c.steps -= stepsPerPair
		c.results[key] = true // A recursive use adds no reason of its own.
		c.results[key] = c.namedReads(r, w)
	}
	return c.results[key]
}

func kindReads(r, w kind) bool {
	switch w {
	case kindInt, kindLong, kindFloat:
		return w <= r && r <= kindDouble
	case kindBytes, kindString:
		return r == kindBytes || r == kindString
	}
	return r == w
}

func (c *comparison) unionReads(r, w *node) bool {
	index := c.branchesByName(r)
	namesakes, aliased := index[shortName(w.name)], index["."+w.name]
	var first *node
	// The branch with the same full name comes first, since it nearly always decides.
	var same []*node
	if i, ok := r.index[w.tag()]; ok && r.branches[i].name == w.name {
		same = r.branches[i : i+1]
	}
	for _, candidates := range [][]*node{same, namesakes, aliased} {
		for _, branch := range candidates {
			if c.steps--; c.steps < 0 {
				return false
			}
			if !kindReads(branch.kind, w.kind) {
				continue
			}
			if w.element != nil || w.name != "" && len(namesakes)+len(aliased) == 1 {
				return c.reads(branch, w) // It is the only candidate.
			}
			if c.readsQuietly(branch, w) {
				return true
			}
			if first == nil {
				first = branch
			}
		}
	}
	if first == nil {
		return c.reject("%s in %s cannot read %s in %s; add it to the union", r, c.reader, w, c.writer)
	}
	if !c.quiet {
		c.reads(first, w) // For its reasons.
	}
	return false
}

func (c *comparison) readsQuietly(r, w *node) bool {
	outer := c.quiet
	c.quiet = true
	ok := c.reads(r, w)
	c.quiet = outer
	return ok
}

// branchesByName indexes a union by short name, which is empty for unnamed types, and by each alias with a leading dot.
func (c *comparison) branchesByName(union *node) map[string][]*node {
	index, ok := c.unions[union]
	if ok {
		return index
	}
	index = map[string][]*node{}
	for _, branch := range union.branches {
		short := shortName(branch.name)
		index[short] = append(index[short], branch)
		for _, alias := range branch.aliases {
			c.steps -= stepsPerPair + len(alias)/bytesPerStep
			index["."+alias] = append(index["."+alias], branch)
		}
	}
	c.unions[union] = index
	return index
}

func (c *comparison) namedReads(r, w *node) bool {
	ok := true
	if _, aliased := slices.BinarySearch(r.aliases, w.name); !aliased && shortName(r.name) != shortName(w.name) {
		alias := w.name
		if !strings.Contains(alias, ".") && strings.Contains(r.name, ".") {
			alias = "." + alias
		}
		ok = c.reject("%s in %s is named %s in %s; keep the name, or add the alias %q in %[2]s", r, c.reader, w.name, c.writer, alias)
	}
	if r.size != w.size {
		ok = c.reject("%s has size %d in %s and %d in %s; keep the size", r, r.size, c.reader, w.size, c.writer)
	}
	if r.kind == kindEnum && r.enumDefault == "" {
		ok = c.hasSymbols(r, w) && ok
	}
	for i := range r.fields {
		ok = c.fieldReads(&r.fields[i], w) && ok
	}
	return ok
}

func (c *comparison) hasSymbols(r, w *node) bool {
	c.steps -= len(w.symbols)
	var missing []string
	for _, symbol := range w.symbols {
		if _, ok := r.index[symbol]; !ok {
			missing = append(missing, symbol)
		}
	}
	return len(missing) == 0 || c.reject("%s in %s lacks the symbols %s of %s; keep the symbols, or give the enum a default in %[2]s",
		r, c.reader, listOf(missing, abbreviate), c.writer)
}

func (c *comparison) fieldReads(r *field, record *node) bool {
	if c.steps -= 1 + len(r.aliases); c.steps < 0 {
		return false
	}
	c.enter(r.name)
	defer c.leave()
	match, found := record.index[r.name]
	for _, alias := range r.aliases {
		if i, ok := record.index[alias]; ok {
			if found && i != match {
				return c.reject("it matches both %s and %s in %s; remove the alias in %s",
					record.fields[match].name, alias, c.writer, c.reader)
			}
			match, found = i, true
		}
	}
	if found {
		return c.reads(r.typ, record.fields[match].typ)
	}
	return r.defaultValue != nil ||
		c.reject("it has no default in %s and is missing from %s; give it a default in %[1]s, or have it in both", c.reader, c.writer)
}
