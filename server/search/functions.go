package search

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/cost"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// What an expression may do for one record is counted in CEL's units: one for
// reading a member, one for each turn of a macro. CEL itself would take a text
// of 100 KB for too long to be searched, so the bytes are counted here.
const (
	maxCost     = 10_000
	perSearched = 16 << 10 // bytes that a unit looks through
	perWorked   = 256      // bytes that a unit copies, or compares with a pattern
	maxPattern  = 1000     // steps that a regular expression is made of
	perPattern  = 32       // steps that cost as much again
)

var errCost = errors.New("the expression exceeded its cost limit on this record")

// textFunctions are those that CEL's standard lacks.
func textFunctions() []cel.EnvOption {
	var options []cel.EnvOption
	for name, f := range map[string]func(string) string{
		"lowerAscii": func(s string) string { return strings.Map(lower, s) },
		"upperAscii": func(s string) string { return strings.Map(upper, s) },
		"trim":       strings.TrimSpace,
	} {
		options = append(options, cel.Function(name, cel.MemberOverload("string_"+name,
			[]*cel.Type{cel.StringType}, cel.StringType,
			cel.UnaryBinding(func(v ref.Val) ref.Val { return types.String(f(string(v.(types.String)))) }))))
	}
	return options
}

func lower(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		r += 'a' - 'A'
	}
	return r
}

func upper(r rune) rune {
	if 'a' <= r && r <= 'z' {
		r -= 'a' - 'A'
	}
	return r
}

// plan changes how CEL calculates an expression.
type plan struct {
	patterns map[string]uint64 // what a unit's worth of bytes costs, by regular expression
}

func (p *plan) options() []cel.ProgramOption {
	p.patterns = make(map[string]uint64)
	worked := func(args []ref.Val, _ ref.Val) *uint64 { return units(args[0], perWorked, 1) }
	return []cel.ProgramOption{
		cel.EvalOptions(cel.OptOptimize),
		cel.CustomDecoratorV2(p.step),
		cel.CostLimit(maxCost),
		cel.CostTrackerOptions(
			cost.OverloadTracker(overloads.ContainsString, func(args []ref.Val, _ ref.Val) *uint64 {
				return units(args[0], perSearched, 1)
			}),
			cost.OverloadTracker(overloads.Equals, compared),
			cost.OverloadTracker(overloads.NotEquals, compared),
			cost.OverloadTracker(matching, func(args []ref.Val, _ ref.Val) *uint64 {
				pattern, _ := args[1].(types.String)
				return units(args[0], perWorked, p.patterns[string(pattern)])
			}),
			cost.OverloadTracker("string_lowerAscii", worked),
			cost.OverloadTracker("string_upperAscii", worked),
			cost.OverloadTracker("string_trim", worked),
			cost.OverloadTracker(overloads.StringToBytes, worked),
			cost.OverloadTracker(overloads.BytesToString, worked),
		),
	}
}

// compared is the cost of an equality of texts; that of other things is CEL's.
func compared(args []ref.Val, _ ref.Val) *uint64 {
	if _, ok := args[0].(types.String); !ok {
		return nil
	}
	return units(args[0], perSearched, 1)
}

// units is the cost of going through a text, each so many bytes.
func units(v ref.Val, each int, price uint64) *uint64 {
	n := 0
	switch v := v.(type) {
	case types.String:
		n = len(v)
	case types.Bytes:
		n = len(v)
	}
	return new(1 + uint64(n/each)*price)
}

// matching is the name of matches() once its pattern is compiled.
const matching = "matching"

// step may replace a part of the program.
func (p *plan) step(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := i.(interpreter.InterpretableCall)
	if !ok {
		return i, nil
	}
	switch name := call.Function(); name {
	case overloads.Matches:
		return p.matches(call)
	case operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo:
		return interpreter.NewCall(call.ID(), name, call.OverloadID(), call.Args(), calculate(name)), nil
	}
	return i, nil
}

// matches compiles the pattern once, and refuses a text that is too long for
// it before it begins: CEL would count only afterwards.
func (p *plan) matches(call interpreter.InterpretableCall) (interpreter.InterpretableV2, error) {
	var pattern types.String
	if c, ok := call.Args()[1].(interpreter.InterpretableConst); ok {
		pattern, _ = c.Value().(types.String)
	}
	if pattern == "" {
		return nil, errors.New(`the pattern of matches must be a string literal, as in value.matches("a.*b")`)
	}
	size, err := types.RegexProgramSize(string(pattern))
	if err != nil {
		return nil, fmt.Errorf("invalid pattern in matches: %s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	if size > maxPattern {
		return nil, fmt.Errorf("the pattern in matches compiles to %d instructions, and the limit is %d; use smaller repeat counts",
			size, maxPattern)
	}
	re, err := regexp.Compile(string(pattern))
	if err != nil {
		return nil, fmt.Errorf("invalid pattern in matches: %w", err)
	}
	price := 1 + uint64(size/perPattern)
	p.patterns[string(pattern)] = price
	return interpreter.NewCall(call.ID(), matching, matching, call.Args(), func(args ...ref.Val) ref.Val {
		text, ok := args[0].(types.String)
		if !ok {
			return types.MaybeNoSuchOverloadErr(args[0])
		}
		if *units(text, perWorked, price) > maxCost {
			return types.WrapErr(errCost)
		}
		return types.Bool(re.MatchString(string(text)))
	}), nil
}

// calculate is an operator that takes numbers of different types: 1.5 in one
// document and 2 in the next are the same member.
func calculate(operator string) functions.FunctionOp {
	return func(args ...ref.Val) ref.Val {
		a, b := alike(args[0], args[1])
		switch operator {
		case operators.Add:
			if a, ok := a.(traits.Adder); ok {
				return a.Add(b)
			}
		case operators.Subtract:
			if a, ok := a.(traits.Subtractor); ok {
				return a.Subtract(b)
			}
		case operators.Multiply:
			if a, ok := a.(traits.Multiplier); ok {
				return a.Multiply(b)
			}
		case operators.Divide:
			if a, ok := a.(traits.Divider); ok {
				return a.Divide(b)
			}
		case operators.Modulo:
			if a, ok := a.(traits.Modder); ok {
				return a.Modulo(b)
			}
		}
		return types.MaybeNoSuchOverloadErr(a)
	}
}

// alike makes two numbers of different types the same type.
func alike(a, b ref.Val) (ref.Val, ref.Val) {
	if a.Type() == b.Type() {
		return a, b
	}
	if a.Type() == types.DoubleType || b.Type() == types.DoubleType {
		return double(a), double(b)
	}
	return unsigned(a), unsigned(b)
}

func double(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.Int:
		return types.Double(v)
	case types.Uint:
		return types.Double(v)
	}
	return v
}

func unsigned(v ref.Val) ref.Val {
	if n, ok := v.(types.Int); ok && n >= 0 {
		return types.Uint(n)
	}
	return v
}
