package search

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"
)

// These errors quote the expression. They are formatted lazily, because a search may fail
// on millions of records and reports only the first.

// missingFieldError reports a field that the record does not have.
type missingFieldError struct{ field ast.Expr }

func (l *missingFieldError) Error() string {
	from, name := step(l.field)
	return clip(written(from) + " has no " + name)
}

// typeError reports a call whose arguments have the wrong types.
type typeError struct{ call ast.Expr }

func (u *typeError) Error() string {
	call := u.call.AsCall()
	args := call.Args()
	symbol, operator := operators.FindReverse(call.FunctionName())
	switch {
	case call.IsMemberFunction() && (len(args) == 0 || len(args) == 1 && args[0].Kind() == ast.LiteralKind):
		return clip(fmt.Sprintf("%s has the wrong type for %s", written(call.Target()), call.FunctionName()))
	case operator && len(args) == 2:
		return clip(fmt.Sprintf("%s and %s have incompatible types for %s", written(args[0]), written(args[1]), symbol))
	case operator && len(args) == 1:
		return clip(fmt.Sprintf("%s has the wrong type for %s", written(args[0]), symbol))
	}
	return "the operands have incompatible types"
}

// evalError rewords an error of CEL's interpreter.
type evalError struct {
	e   *Expression
	err error
}

func (f *evalError) Unwrap() error { return f.err }

func (f *evalError) Error() string {
	if cancelled, ok := errors.AsType[interpreter.EvalCancelledError](f.err); ok {
		if cancelled.Cause == interpreter.CostLimitExceeded {
			return errCost.Error()
		}
		return cancelled.Message
	}
	text := f.err.Error()
	failed, ok := errors.AsType[*types.Err](f.err)
	if !ok {
		return clip(text)
	}
	part := f.e.part(failed.NodeID())
	if kind, name, _ := strings.Cut(text, ": "); kind == "no such key" || kind == "index out of bounds" {
		// CEL names the last field of the path, whichever is missing.
		var missing []ast.Expr
		for e := part; e != nil; e, _ = step(e) {
			if from, step := step(e); from != nil && (step == name || step == strconv.Quote(name)) {
				missing = append(missing, e)
			}
		}
		switch {
		case len(missing) == 1:
			return (&missingFieldError{missing[0]}).Error()
		case len(missing) > 1: // as in json.a.a: CEL does not say which one is missing
			return clip(written(missing[0]) + " does not exist")
		}
	}
	if strings.HasPrefix(text, "no such overload") {
		if part == nil || part.Kind() != ast.CallKind {
			return "the operands have incompatible types"
		}
		return (&typeError{part}).Error()
	}
	return clip(text)
}

// OverLimit reports whether an error of Filter.Match means that the evaluation was given up, so the record may match.
func OverLimit(err error) bool {
	_, canceled := errors.AsType[interpreter.EvalCancelledError](err)
	return canceled || errors.Is(err, errCost) || errors.Is(err, errTooManyFields) || errors.Is(err, errTooDeep)
}

// part returns the subexpression with that id, or nil.
func (e *Expression) part(id int64) (found ast.Expr) {
	ast.PreOrderVisit(e.tree, ast.NewExprVisitor(func(part ast.Expr) {
		if part.ID() == id {
			found = part
		}
	}))
	return found
}

// clip shortens a message, which may quote the record.
func clip(text string) string {
	const most = 200
	if len(text) > most {
		return strings.ToValidUTF8(text[:most], "") + "…"
	}
	return text
}

// step splits a field selection or an index into its operand and the name as written.
// from is nil for other expressions.
func step(e ast.Expr) (from ast.Expr, name string) {
	switch {
	case e.Kind() == ast.SelectKind:
		return e.AsSelect().Operand(), e.AsSelect().FieldName()
	case isIndex(e):
		return e.AsCall().Args()[0], written(e.AsCall().Args()[1])
	}
	return nil, ""
}

func isIndex(e ast.Expr) bool {
	return e.Kind() == ast.CallKind && e.AsCall().FunctionName() == operators.Index
}

// written formats e as the user wrote it, if it is a path or a literal.
func written(e ast.Expr) string {
	from, name := step(e)
	switch {
	case e.Kind() == ast.SelectKind:
		return written(from) + "." + name
	case from != nil:
		return written(from) + "[" + name + "]"
	case e.Kind() == ast.IdentKind:
		return e.AsIdent()
	case e.Kind() == ast.LiteralKind:
		if s, ok := e.AsLiteral().(types.String); ok {
			return strconv.Quote(string(s))
		}
		return fmt.Sprint(e.AsLiteral().Value())
	}
	return "a subexpression"
}
