package avro

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
)

// rememberAfterSteps is the cost from which a choice is remembered. Nested unions would otherwise take exponential time.
const rememberAfterSteps = 128

type choiceKey struct {
	union *node
	value *value
}

// choice is the branch that a value selects, or why there is none.
type choice struct {
	branch int
	// content is the value without its tag.
	content *value
	datum   any
	failure *failure
}

func (e *encoder) union(n *node, v *value, depth int) choice {
	key := choiceKey{n, v}
	if c, ok := e.choices[key]; ok {
		if c.failure != nil {
			return c
		}
		return e.branch(n, c.branch, c.content, depth)
	}
	before := e.steps
	c := e.choose(n, v, depth)
	if before-e.steps >= rememberAfterSteps {
		if e.choices == nil {
			e.choices = map[choiceKey]choice{}
		}
		e.choices[key] = choice{branch: c.branch, content: c.content, failure: c.failure} // Each use of a datum must count.
	}
	return c
}

func (e *encoder) branch(n *node, i int, content *value, depth int) choice {
	datum, f := e.value(n.branches[i], content, depth)
	if f != nil {
		e.steps -= stepsPerFailure + f.depth
	} else if tag, ok := e.tags[n.branches[i]]; ok {
		datum = map[string]any{tag: datum} // For a primitive, the library selects the branch by the Go type.
	}
	return choice{i, content, datum, f}
}

// choose encodes v as the branch that its tag names, or else as the first branch with the least loss.
// The tag has priority, since a map branch would otherwise make other branches impossible to select.
func (e *encoder) choose(n *node, v *value, depth int) choice {
	before := e.totals
	try := func(branch int, content *value) choice {
		e.totals = before
		return e.branch(n, branch, content, depth)
	}
	var closest *failure
	closestRank := -1
	if !e.inDefault && v.kind == jsonObject && len(v.items) == 1 {
		e.steps -= len(v.items[0].key) / bytesPerStep
		if i, ok := n.index[v.items[0].key]; ok {
			c := try(i, v.items[0])
			if c.failure == nil || c.failure.limit {
				return c
			}
			closest, closestRank = c.failure, 0
		}
	}
	var best choice
	var after totals
	for i, branch := range n.branches {
		if e.steps--; !isCandidate(branch, v) {
			continue
		}
		switch c := try(i, v); {
		case c.failure == nil && e.loss == before.loss, c.failure != nil && c.failure.limit:
			return c
		case c.failure != nil:
			if rank := knownFields(branch, v); rank > closestRank {
				closest, closestRank = c.failure, rank
			}
		case best.content == nil || e.loss < after.loss:
			best, after = c, e.totals
		}
	}
	switch {
	case best.content == nil && closest == nil:
		return choice{failure: mismatch(n, v)}
	case best.content == nil:
		return choice{failure: closest}
	}
	e.totals = after
	return best
}

// isCandidate rules out branches without the cost of a failure.
func isCandidate(branch *node, v *value) bool {
	if v.kind == jsonString && (branch.kind == kindFloat || branch.kind == kindDouble) {
		_, ok := parseNonFinite(v.text)
		return ok
	}
	return branch.accepts(v.kind)
}

// knownFields counts the leading keys that a record has. The branch with the most is probably the one that the user meant.
func knownFields(n *node, v *value) int {
	for i, item := range v.items {
		if _, ok := n.index[item.key]; !ok {
			return i
		}
	}
	return len(v.items)
}

// union appends the plain value, and tags it if the encoder would select another branch.
func (d *decoder) union(n *node, datum any, depth int) *failure {
	i := d.branches[d.nextBranch]
	d.nextBranch++
	branch, start, floats := n.branches[i], len(d.out), d.floats
	if f := d.value(branch, datum, depth); f != nil || branch.kind == kindNull {
		return f
	}
	rivals := n.branches[:i]
	if d.floats != floats {
		rivals = n.branches // A later branch may hold the digits of a float with less loss.
	}
	plain := d.out[start:]
	if !d.mayFitRival(branch, rivals, plain) && !mayLookTagged(n, branch, plain) || d.selects(n, i, plain, depth) {
		return nil
	}
	tag := `{"` + branch.tag() + `":`
	d.out = append(slices.Insert(d.out, start, []byte(tag)...), '}')
	return d.spend(len(tag))
}

// mayFitRival is a quick test that is false for most unions: those whose branches differ in JSON kind or in field names.
func (d *decoder) mayFitRival(branch *node, rivals []*node, plain []byte) bool {
	k := jsontext.Value(plain).Kind()
	for _, rival := range rivals {
		if rival == branch || rival.kind == kindNull {
			continue
		}
		if d.steps--; d.steps < 0 {
			return true
		}
		if rival.accepts(k) && (rival.kind != kindRecord || d.hasFields(rival, branch.fields)) {
			return true
		}
	}
	return false
}

func (d *decoder) hasFields(record *node, fields []field) bool {
	for i := range fields {
		d.steps--
		if _, ok := record.index[fields[i].name]; !ok {
			return false
		}
	}
	return true
}

// mayLookTagged reports whether plain is an object whose first key, and maybe its only one, is a tag of the union.
func mayLookTagged(union, branch *node, plain []byte) bool {
	if branch.kind != kindMap && len(branch.fields) != 1 {
		return false
	}
	key, _, _ := bytes.Cut(plain[len(`{"`):], []byte(`"`))
	_, ok := union.index[string(key)]
	return ok
}

// selects asks the encoder whether plain selects a branch. It reports false when the steps run out: a tag is always correct.
func (d *decoder) selects(union *node, branch int, plain []byte, depth int) bool {
	if d.steps -= len(plain); d.steps < 0 {
		return false
	}
	v, f := parseJSON(plain)
	if f != nil {
		return false
	}
	e := encoder{steps: d.steps}
	c := e.union(union, v, depth)
	d.steps = e.steps
	return c.failure == nil && c.branch == branch && c.content == v
}
