package search

import (
	"maps"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// JSON has one number type, but a document's whole numbers are ints here, so that large ids
// compare exactly. CEL truncates the quotient of two ints. Divisions of document numbers are
// therefore rewritten before type checking, into calls whose result may be an int or a double.
// So are the operations on such a result, which the checker would otherwise take for ints.

// Prefixes of the functions that replace operators. Users can't write these names.
const (
	exactPrefix   = "@exact"
	dynamicPrefix = "@dynamic"
)

// divisionFunctions declares the replacements.
func divisionFunctions() []cel.EnvOption {
	declare := func(name string, op func(...ref.Val) ref.Val) cel.EnvOption {
		return cel.Function(name, cel.Overload(name, []*cel.Type{cel.DynType, cel.DynType}, cel.DynType, cel.FunctionBinding(op)))
	}
	list := []cel.EnvOption{declare(exactPrefix+operators.Divide, quotient)}
	for _, operator := range []string{operators.Add, operators.Subtract, operators.Multiply} {
		list = append(list, declare(dynamicPrefix+operator, calculate(operator)))
	}
	return list
}

// quotient divides without truncation. A whole quotient of whole numbers stays exact.
func quotient(args ...ref.Val) ref.Val {
	switch remainder := calculate(operators.Modulo)(args...); remainder.(type) {
	case types.Int, types.Uint:
		if remainder.Equal(types.IntZero) != types.True {
			return calculate(operators.Divide)(double(args[0]), double(args[1]))
		}
	}
	return calculate(operators.Divide)(args...)
}

// numberOrigin tells where an expression's number comes from.
type numberOrigin int8

const (
	fromCEL      numberOrigin = iota // a literal, a function or an int variable: CEL's rules apply
	fromDocument                     // a document's value, or a calculation with one
	fromQuotient                     // a calculation that divides a document's value
)

// variableOrigins has the origin of each variable; a missing one is fromCEL.
type variableOrigins map[string]numberOrigin

// rewriteDivisions rewrites e in place and keeps the ids of its nodes.
func rewriteDivisions(e ast.Expr) { variableOrigins{"json": fromDocument}.rewrite(e, false) }

// rewrite returns the origin of e, or of its elements. Where only an int is valid, as in
// timestamp(json.ms / 1000), truncate is set and division stays as in CEL.
func (v variableOrigins) rewrite(e ast.Expr, truncate bool) (origin numberOrigin) {
	switch e.Kind() {
	case ast.CallKind:
		return v.rewriteCall(e, truncate)
	case ast.IdentKind:
		return v[e.AsIdent()]
	case ast.SelectKind:
		return v.rewrite(e.AsSelect().Operand(), false)
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			origin = max(origin, v.rewrite(element, false))
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			v.rewrite(entry.AsMapEntry().Key(), false)
			origin = max(origin, v.rewrite(entry.AsMapEntry().Value(), false))
		}
	case ast.ComprehensionKind:
		macro, inner := e.AsComprehension(), maps.Clone(v)
		inner[macro.IterVar()] = v.rewrite(macro.IterRange(), false)
		origin = inner.rewrite(macro.LoopStep(), false)
	}
	return min(origin, fromDocument) // lists are not operands of a dynamic operator
}

func (v variableOrigins) rewriteCall(e ast.Expr, truncate bool) (origin numberOrigin) {
	call := e.AsCall()
	name := call.FunctionName()
	if call.IsMemberFunction() {
		v.rewrite(call.Target(), false)
	}
	calculates := slices.Contains([]string{
		operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo, operators.Negate,
		operators.Conditional, overloads.TypeConvertDyn,
	}, name)
	for i, arg := range call.Args() {
		needsInt := name == operators.Modulo || name == overloads.TypeConvertTimestamp || name == operators.Index && i == 1
		if name == operators.Conditional && i == 0 || name == operators.Index && i == 1 { // these only select a value
			v.rewrite(arg, needsInt)
		} else {
			origin = max(origin, v.rewrite(arg, needsInt || truncate && calculates))
		}
	}
	rename := func(prefix string) { e.SetKindCase(ast.NewExprFactory().NewCall(e.ID(), prefix+name, call.Args()...)) }
	switch {
	case name == operators.Index:
		return min(origin, fromDocument)
	case !calculates:
		return fromCEL
	case name == operators.Divide && origin != fromCEL && !truncate:
		rename(exactPrefix)
		return fromQuotient
	case origin == fromQuotient && (name == operators.Add || name == operators.Subtract || name == operators.Multiply):
		rename(dynamicPrefix)
	}
	return origin
}
