package search

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// Mismatch explains why the result of the last Match is probably not what the user meant, or is nil. That is
// the case if it would differ were "2" equal to 2, and "true" to true. So an expression that accepts
// both types, or whose other conditions decide, has no mismatch.
func (f *Filter) Mismatch() error { return f.mismatch }

// mismatchError is an equality of a string with the number or boolean that it spells.
type mismatchError struct {
	where       *Expression
	call        int64
	left, right ref.Val
}

func (m *mismatchError) Error() string {
	subject, stored := "where", m.left
	if call := m.where.part(m.call); call != nil && call.Kind() == ast.CallKind {
		args := call.AsCall().Args()
		subject = written(args[0])
		if args[0].Kind() == ast.LiteralKind {
			subject, stored = written(args[1]), m.right
		}
	}
	advice := "; remove the quotes in the expression"
	if isString(stored) {
		advice = "; add quotes in the expression, or import CSV with inferred types"
	}
	return clip(fmt.Sprintf("%s: %s does not equal %s", subject, describe(m.left), describe(m.right))) + advice
}

func describe(v ref.Val) string {
	switch v := v.(type) {
	case types.String:
		return fmt.Sprintf("the string %q", string(v))
	case types.Bool:
		return fmt.Sprint("the boolean ", bool(v))
	}
	return fmt.Sprint("the number ", v.Value())
}

// maxSpelling limits the strings that are parsed as numbers.
const maxSpelling = 32

// spelled returns the number or boolean that a text spells, or nil.
func spelled(text []byte) ref.Val {
	switch {
	case len(text) == 0 || len(text) > maxSpelling:
	case text[0] == '-' || '0' <= text[0] && text[0] <= '9':
		if jsonscan.Value(text, 0) == len(text) {
			return number(string(text))
		}
	case bytes.EqualFold(text, []byte("true")):
		return types.True
	case bytes.EqualFold(text, []byte("false")):
		return types.False
	}
	return nil
}

// unquoted returns what a string spells, and any other value unchanged.
func unquoted(v ref.Val) ref.Val {
	if s, ok := v.(types.String); ok && len(s) <= maxSpelling {
		if meant := spelled([]byte(s)); meant != nil {
			return meant
		}
	}
	return v
}

func isString(v ref.Val) bool { return v.Type() == types.StringType }

// nearlyEqual reports whether one value is a string that spells the other.
func nearlyEqual(a, b ref.Val) bool {
	return isString(a) != isString(b) && types.Equal(unquoted(a), unquoted(b)) == types.True
}

func isEquality(function string) bool {
	return function == operators.Equals || function == operators.NotEquals || function == operators.In
}

// nearMisses returns the fast path's test for a value that is nearlyEqual to a literal of e, or nil if none can be.
func nearMisses(e ast.Expr) func(*rawValue) bool {
	literals := literalList(e)
	if e.Kind() == ast.LiteralKind {
		literals = []ref.Val{e.AsLiteral()}
	}
	var plain, quoted []ref.Val
	for _, literal := range literals {
		switch meant := unquoted(literal); {
		case isString(meant) || meant == types.NullValue:
		case isString(literal):
			quoted = append(quoted, meant)
		default:
			plain = append(plain, meant)
		}
	}
	if plain == nil && quoted == nil {
		return nil
	}
	return func(d *rawValue) bool {
		if d.kind != isQuoted {
			return slices.ContainsFunc(quoted, d.equals)
		}
		if plain == nil {
			return false
		}
		meant := spelled(d.text)
		return meant != nil && slices.ContainsFunc(plain, func(literal ref.Val) bool { return meant.Equal(literal) == types.True })
	}
}

// mayMismatch reports whether an expression has an equality that could be a near miss. One that tests types expects several.
func mayMismatch(tree ast.Expr) bool {
	var compares, testsTypes bool
	ast.PreOrderVisit(tree, ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() != ast.CallKind {
			return
		}
		name := e.AsCall().FunctionName()
		testsTypes = testsTypes || name == overloads.TypeConvertType
		compares = compares || isEquality(name) && !slices.ContainsFunc(e.AsCall().Args(), func(arg ast.Expr) bool {
			return arg.Kind() == ast.LiteralKind && nearMisses(arg) == nil
		})
	}))
	return compares && !testsTypes
}

// checkTypes evaluates the current record again, with near misses as equal, and keeps the mismatch if that changes the result.
func (f *Filter) checkTypes(matched bool) {
	where := f.query.Where
	if !where.mayMismatch {
		return
	}
	if f.lenient == nil {
		env, _ := environment() // Compile has used it, and has planned this expression
		f.lenient, _ = env.Program(where.checked, append([]cel.ProgramOption{cel.CustomDecoratorV2(f.lenientStep)}, new(plan).options()...)...)
		if f.lenient == nil {
			return
		}
	}
	if result, _, _ := f.lenient.Eval(&f.vars); result == types.Bool(matched) {
		f.mismatch = nil
	}
}

// lenientStep replaces an equality by one that accepts a near miss, and notes the first.
func (f *Filter) lenientStep(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := i.(interpreter.InterpretableCall)
	if !ok || !isEquality(call.Function()) {
		return i, nil
	}
	near := func(a, b ref.Val) bool {
		found := nearlyEqual(a, b)
		if found && f.mismatch == nil {
			f.mismatch = &mismatchError{f.query.Where, call.ID(), a, b}
		}
		return found
	}
	overload := call.OverloadID() // it has the cost
	if _, constant := call.Args()[1].(interpreter.InterpretableConst); constant && overload == overloads.InList {
		overload = "" // the optimizer would replace the call
	}
	return interpreter.NewCall(call.ID(), call.Function(), overload, call.Args(), func(args ...ref.Val) ref.Val {
		a, b := args[0], args[1]
		if call.Function() != operators.In {
			return types.Bool((types.Equal(a, b) == types.True || near(a, b)) == (call.Function() == operators.Equals))
		}
		container, ok := b.(traits.Container)
		if !ok {
			return types.NoSuchOverloadErr()
		}
		found := container.Contains(a)
		if elements, ok := b.(traits.Lister); ok && found == types.False {
			for it := elements.Iterator(); found == types.False && it.HasNext() == types.True; {
				found = types.Bool(near(a, it.Next()))
			}
		}
		return found
	}), nil
}

// bareSpelling lets the prefilter pass a near miss of a string: the same text as a number or boolean.
type bareSpelling struct {
	needle
	escapes interface{ in(b []byte) bool }
	zeros   bool // any number of them may follow, as in 2.50
}

func newBareSpelling(literal string, escapes interface{ in(b []byte) bool }) *bareSpelling {
	zeros := strings.Contains(literal, ".") && !strings.ContainsAny(literal, "eE")
	if zeros {
		literal = strings.TrimRight(literal, "0")
	}
	return &bareSpelling{newNeedle(strings.ToLower(literal)), escapes, zeros}
}

func (s *bareSpelling) in(b []byte) bool {
	for rest := b; ; {
		i := s.index(rest)
		if i < 0 {
			return s.escapes.in(b)
		}
		end := i + len(s.text)
		for s.zeros && end < len(rest) && rest[end] == '0' {
			end++
		}
		if i > 0 && strings.IndexByte(":[, \t\r\n", rest[i-1]) >= 0 && end < len(rest) && strings.IndexByte(",]} \t\r\n", rest[end]) >= 0 {
			return true
		}
		rest = rest[end:]
	}
}
