package search

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
)

// MaxExpression is the longest where=, in bytes.
const MaxExpression = 4096

// Expression is a compiled where=. It is safe for concurrent use.
type Expression struct {
	program  cel.Program
	checked  *cel.Ast
	tree     ast.Expr
	required []requirement
	fast     predicate // nil if only the program can evaluate the expression
	terms    func() []Term

	readsValue  bool
	mayMismatch bool
}

// environment knows the record's variables. It is safe for concurrent use.
var environment = sync.OnceValues(func() (*cel.Env, error) {
	// CEL has one error for all calls with the wrong types, and writes the place
	// of the first into it, if it has none: without this line that is a race.
	types.LabelErrNode(-1, types.NoSuchOverloadErr())

	nullable := cel.NullableType(cel.StringType)
	return cel.NewEnv(append(slices.Concat(textFunctions(), divisionFunctions()),
		cel.Variable("topic", cel.StringType),
		cel.Variable("partition", cel.IntType),
		cel.Variable("offset", cel.IntType),
		cel.Variable("timestamp", cel.IntType),
		cel.Variable("key", nullable),
		cel.Variable("value", nullable),
		cel.Variable("json", cel.DynType),
		cel.Variable("headers", cel.MapType(cel.StringType, nullable)),
		cel.Variable("text", cel.StringType),
		cel.CrossTypeNumericComparisons(true),
		cel.EnableIdentifierEscapeSyntax(),
		cel.DefaultUTCTimeZone(true),
	)...)
})

// Compile reads an expression in CEL over a record. Errors are *SyntaxError,
// whose text tells the user what is wrong and how it is written.
func Compile(where string) (*Expression, error) {
	e, err := compile(where)
	if _, wrong := errors.AsType[*SyntaxError](err); !wrong || len(where) > MaxExpression {
		return e, err
	}
	r := repaired(where)
	if corrected := r.corrected(); corrected != "" {
		if _, stillWrong := compile(corrected); stillWrong == nil {
			return nil, syntaxErrorf("at character %d: %s; try: %s", utf8.RuneCountInString(where[:r.at])+1, r.why, corrected)
		}
	}
	return nil, err
}

func compile(where string) (*Expression, error) {
	if len(where) > MaxExpression {
		return nil, syntaxErrorf("the expression has %d bytes, and the limit is %d", len(where), MaxExpression)
	}
	if strings.TrimSpace(where) == "" {
		return nil, syntaxErrorf(`the expression is empty; write a condition such as json.id == "x"`)
	}
	env, err := environment()
	if err != nil {
		return nil, fmt.Errorf("search: the environment of expressions: %w", err)
	}
	parsed, issues := env.Parse(where)
	if issues.Err() != nil {
		return nil, explainIssue(where, issues.Errors()[0])
	}
	tree := ast.NewExprFactory().CopyExpr(parsed.NativeRep().Expr()) // as it was written, for error messages
	rewriteDivisions(parsed.NativeRep().Expr())
	if parsed, issues = env.Check(parsed); issues.Err() != nil {
		return nil, explainIssue(where, issues.Errors()[0])
	}
	if t := parsed.OutputType(); !t.IsExactType(cel.BoolType) && !t.IsExactType(cel.DynType) {
		return nil, syntaxErrorf("the expression returns %s, not true or false; compare it with a value, as in json.total > 6000",
			typeNames.Replace(t.String()))
	}
	var p plan
	program, err := env.Program(parsed, p.options()...)
	if err != nil {
		return nil, syntaxErrorf("%v", err)
	}
	checked := parsed.NativeRep().Expr()
	return &Expression{
		program: program, tree: tree, required: requirements(checked), fast: compileFast(checked), readsValue: readsValue(checked),
		terms: sync.OnceValue(func() []Term { return termsOf(checked) }), checked: parsed, mayMismatch: mayMismatch(checked),
	}, nil
}
