package search

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/debug"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/chroniklog/chronik/storage/record"
)

// maxTerms limits the terms of an expression, because each has a Shape of the expression's size.
const maxTerms = 4

// Term is an equality that a query requires, by which many queries can be indexed. If a record
// has the field with another value, Filter.Match returns false and no error.
type Term struct {
	Field  string   // identifies the key, a header or a JSON field
	Values []string // as Probe.Value returns them; values of different types may be equal
	// Shape is the query without Values. Queries of one shape have the same result for a record that lacks the field.
	Shape string

	path *path
}

// Terms returns equalities that every match satisfies. The result is read-only. readsValue
// reports whether they hold only for a value that the query's Decoder has converted.
func (q *Query) Terms() (terms []Term, readsValue bool) {
	switch {
	case q.HasKey:
		key := &path{root: "key"}
		return []Term{{Field: key.id(), Values: []string{string(q.Key)}, path: key}}, false
	case q.Where != nil:
		return q.Where.terms(), q.Where.readsValue
	}
	return nil, false
}

func (p *path) id() string { return fmt.Sprintf("%s%q", p.root, p.names) }

func termsOf(tree ast.Expr) (terms []Term) {
	all := operands(tree, operators.LogicalAnd)
	for i, e := range all {
		t, ok := termOf(e)
		if !ok || len(terms) == maxTerms {
			continue
		}
		if t.path.root != "key" { // every record has that variable
			shape := make([]string, len(all))
			for j, other := range all {
				shape[j] = debug.ToDebugString(other)
			}
			shape[i] = "?" + t.Shape
			t.Shape = strings.Join(shape, "&&")
		}
		terms = append(terms, t)
	}
	return terms
}

// operands flattens a chain of && or ||.
func operands(e ast.Expr, operator string) (list []ast.Expr) {
	if e.Kind() != ast.CallKind || e.AsCall().FunctionName() != operator {
		return []ast.Expr{e}
	}
	for _, arg := range e.AsCall().Args() {
		list = append(list, operands(arg, operator)...)
	}
	return list
}

// termOf accepts equalities of one field that are joined by ||.
func termOf(e ast.Expr) (t Term, ok bool) {
	for _, alternative := range operands(e, operators.LogicalOr) {
		field, literals := equality(alternative)
		if len(literals) == 0 {
			return t, false
		}
		switch p := pathTo(field); {
		case p == nil, p.root != "key" && p.root != "headers" && p.root != "json":
			return t, false
		case t.path == nil:
			t = Term{Field: p.id(), Shape: written(field), path: p}
		case t.Field != p.id():
			return t, false
		}
		for _, literal := range literals {
			if t.path.root == "json" {
				literal = unquoted(literal) // so that a Filter sees a near miss
			}
			value, ok := appendScalar(nil, literal)
			if !ok {
				return t, false
			}
			t.Values = append(t.Values, string(value))
		}
	}
	slices.Sort(t.Values)
	t.Values = slices.Compact(t.Values)
	return t, true
}

// equality splits field == literal and field in [literals]. It returns no literals for anything else.
func equality(e ast.Expr) (field ast.Expr, literals []ref.Val) {
	if e.Kind() != ast.CallKind {
		return nil, nil
	}
	switch name, args := e.AsCall().FunctionName(), e.AsCall().Args(); {
	case name == operators.In:
		return args[0], literalList(args[1])
	case name == operators.Equals && args[0].Kind() == ast.LiteralKind:
		return args[1], []ref.Val{args[0].AsLiteral()}
	case name == operators.Equals && args[1].Kind() == ast.LiteralKind:
		return args[0], []ref.Val{args[1].AsLiteral()}
	}
	return nil, nil
}

// appendScalar gives values that CEL finds equal the same bytes.
func appendScalar(dst []byte, v ref.Val) (_ []byte, ok bool) {
	var n float64
	switch v := v.(type) {
	case types.String:
		return append(dst, v...), true
	case types.Bool:
		return strconv.AppendBool(dst, bool(v)), true
	case types.Int:
		n = float64(v)
	case types.Uint:
		n = float64(v)
	case types.Double:
		if v != 0 { // -0 has other bits than 0
			n = float64(v)
		}
	default:
		return dst, false
	}
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(n)), true
}

// Probe examines one record for many queries, and parses it at most once. It uses no Decoder.
type Probe struct {
	vars  activation
	value []byte
}

// Reset selects a record.
func (p *Probe) Reset(partition int32, r *record.Record) { p.vars.reset(partition, r) }

// Value returns the record's value of a term's field, which is valid until the next call. It is
// empty for null, an object or an array. If found is false, Rejects has to decide, and does so
// alike for all queries of the term's Shape.
func (p *Probe) Value(t *Term) (value []byte, found bool) {
	if t.path.read(&p.vars) != yes {
		return nil, false
	}
	switch raw := &p.vars.raw; raw.kind {
	case isQuoted:
		text := raw.text
		if bytes.IndexByte(text, '\\') >= 0 {
			text = []byte(unquote(text))
		}
		meant := spelled(text)
		if meant == nil {
			return text, true
		}
		p.value, _ = appendScalar(p.value[:0], meant)
	case isBytes, isNull, isNested:
		return raw.text, true
	case isTrue, isFalse:
		p.value = strconv.AppendBool(p.value[:0], raw.kind == isTrue)
	default:
		p.value, _ = appendScalar(p.value[:0], raw.number())
	}
	return p.value, true
}

// Rejects reports whether the fast path shows that the record does not match. failure is then the error of Filter.Match.
func (p *Probe) Rejects(e *Expression) (rejected bool, failure error) {
	if e == nil || e.fast == nil {
		return false, nil
	}
	p.vars.nearMiss = false
	got := e.fast(&p.vars)
	if got == failed && !OverLimit(p.vars.err) {
		return true, p.vars.err
	}
	return got == no && !p.vars.nearMiss, nil
}
