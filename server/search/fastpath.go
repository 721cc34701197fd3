package search

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// predicate evaluates an expression without cel-go's interpreter, which takes about as long
// as scanning a small document. It covers what most searches consist of: fields compared
// with literals, joined by &&, || and !. It must return the same result and error as CEL.
type predicate func(v *activation) result

type result int8

const (
	no result = iota
	yes
	failed   // activation.err is the reason
	needsCEL // only CEL can evaluate this record
)

func resultOf(matches bool) result {
	if matches {
		return yes
	}
	return no
}

// compileFast returns the predicate that is equivalent to e, or nil if there is none.
func compileFast(e ast.Expr) predicate {
	switch e.Kind() {
	case ast.LiteralKind:
		if b, ok := e.AsLiteral().(types.Bool); ok {
			return func(*activation) result { return resultOf(bool(b)) }
		}
	case ast.SelectKind:
		if e.AsSelect().IsTestOnly() {
			return has(e)
		}
		return boolField(e)
	case ast.CallKind:
		call := e.AsCall()
		args := call.Args()
		if call.IsMemberFunction() {
			args = append([]ast.Expr{call.Target()}, args...)
		}
		switch name := call.FunctionName(); name {
		case operators.LogicalAnd:
			return logical(args, no)
		case operators.LogicalOr:
			return logical(args, yes)
		case operators.LogicalNot:
			return not(compileFast(args[0]))
		case operators.Index:
			return boolField(e)
		default:
			if len(args) == 2 {
				return compare(e, name, args[0], args[1])
			}
		}
	}
	return nil
}

func not(t predicate) predicate {
	if t == nil {
		return nil
	}
	return func(v *activation) result {
		switch t(v) {
		case yes:
			return no
		case no:
			return yes
		case failed:
			return failed
		}
		return needsCEL
	}
}

// logical compiles && or ||. One term with the deciding result is enough, even if the others
// fail or have no predicate. Otherwise the first term that fails supplies the error.
func logical(terms []ast.Expr, decides result) predicate {
	var tests []predicate
	for _, term := range terms {
		if t := compileFast(term); t != nil {
			tests = append(tests, t)
		}
	}
	if len(tests) == 0 {
		return nil
	}
	return func(v *activation) result {
		undecided := len(tests) < len(terms)
		var reason error
		for _, t := range tests {
			switch got := t(v); got {
			case decides:
				return decides
			case needsCEL:
				undecided = true
			case failed:
				if reason == nil {
					reason = v.err
				}
			}
		}
		switch {
		case undecided:
			return needsCEL
		case reason != nil:
			v.err = reason
			return failed
		}
		return yes + no - decides
	}
}

// boolField compiles a field that is used as a condition.
func boolField(e ast.Expr) predicate {
	p := pathTo(e)
	if p == nil {
		return nil
	}
	return func(v *activation) result {
		if got := p.read(v); got != yes {
			return got
		}
		if v.raw.kind != isTrue && v.raw.kind != isFalse {
			return needsCEL
		}
		return resultOf(v.raw.kind == isTrue)
	}
}

// compare compiles an operator or a string method that is applied to a field and a literal.
func compare(e ast.Expr, name string, a, b ast.Expr) predicate {
	if op, ok := mirrored(name); ok && a.Kind() == ast.LiteralKind {
		a, b, name = b, a, op
	}
	of, change := cutCaseChange(a)
	if of.Kind() == ast.IdentKind && of.AsIdent() == "text" {
		return textContains(name, b, change)
	}
	p := pathTo(of)
	if p == nil {
		return nil
	}
	var matches func(d *rawValue) result
	wrongType := &typeError{e}
	switch literals := literalList(b); {
	case change != nil:
		wrongType.call = a // the case conversion fails first
		matches = caseFoldedRelation(name, b, change)
	case name == operators.In && literals != nil:
		matches = func(d *rawValue) result {
			for _, literal := range literals {
				if d.equals(literal) {
					return yes
				}
			}
			return no
		}
	case b.Kind() != ast.LiteralKind:
		return nil
	default:
		matches = relation(name, b.AsLiteral())
	}
	if matches == nil {
		return nil
	}
	var isNearMiss func(*rawValue) bool
	if isEquality(name) && p.root == "json" {
		isNearMiss = nearMisses(b)
	}
	return func(v *activation) result {
		got := p.read(v)
		if got != yes {
			return got
		}
		v.nearMiss = v.nearMiss || isNearMiss != nil && isNearMiss(&v.raw)
		if got = matches(&v.raw); got == failed {
			v.err = wrongType
		}
		return got
	}
}

// mirrored returns the operator that gives the same result with swapped operands.
func mirrored(operator string) (string, bool) {
	switch operator {
	case operators.Equals, operators.NotEquals:
		return operator, true
	case operators.Less:
		return operators.Greater, true
	case operators.LessEquals:
		return operators.GreaterEquals, true
	case operators.Greater:
		return operators.Less, true
	case operators.GreaterEquals:
		return operators.LessEquals, true
	}
	return "", false
}

// literalList returns the elements of a list of scalar literals, or nil if e is something else.
func literalList(e ast.Expr) []ref.Val {
	if e.Kind() != ast.ListKind {
		return nil
	}
	literals := []ref.Val{}
	for _, element := range e.AsList().Elements() {
		if element.Kind() != ast.LiteralKind || !scalar(element.AsLiteral()) {
			return nil
		}
		literals = append(literals, element.AsLiteral())
	}
	return literals
}

func scalar(literal ref.Val) bool {
	switch literal.(type) {
	case types.String, types.Int, types.Uint, types.Double, types.Bool, types.Null:
		return true
	}
	return false
}

// relation returns a function that applies the operator or method name to a value and the
// literal, or nil if name is not supported. The function fails on a type mismatch.
func relation(name string, literal ref.Val) func(*rawValue) result {
	switch name {
	case operators.Equals, operators.NotEquals:
		if n, ok := numberLiteralOf(literal); ok {
			return func(d *rawValue) result {
				order, ok := n.compare(d)
				return resultOf((ok && order == 0) == (name == operators.Equals))
			}
		}
		if scalar(literal) {
			return func(d *rawValue) result { return resultOf(d.equals(literal) == (name == operators.Equals)) }
		}
	case operators.Less:
		return ordered(literal, func(order int) bool { return order < 0 })
	case operators.LessEquals:
		return ordered(literal, func(order int) bool { return order <= 0 })
	case operators.Greater:
		return ordered(literal, func(order int) bool { return order > 0 })
	case operators.GreaterEquals:
		return ordered(literal, func(order int) bool { return order >= 0 })
	}
	wanted, ok := literal.(types.String)
	if !ok {
		return nil
	}
	text := []byte(wanted)
	switch name {
	case overloads.Contains:
		return func(d *rawValue) result { return d.testString(text, bytes.Contains) }
	case overloads.StartsWith:
		return func(d *rawValue) result { return d.testString(text, bytes.HasPrefix) }
	case overloads.EndsWith:
		return func(d *rawValue) result { return d.testString(text, bytes.HasSuffix) }
	}
	return nil
}

// caseFoldedRelation is relation for x.lowerAscii() or x.upperAscii().
func caseFoldedRelation(name string, literal ast.Expr, change func(rune) rune) func(*rawValue) result {
	wanted, ok := stringLiteral(literal)
	if !ok || strings.Map(change, wanted) != wanted {
		return nil
	}
	s := newFoldedNeedle(wanted)
	switch name {
	case operators.Equals:
		return func(d *rawValue) result {
			return d.testString(s.text, func(b, text []byte) bool { return len(b) == len(text) && s.same(b, text) })
		}
	case overloads.Contains:
		return func(d *rawValue) result {
			return d.testString(s.text, func(b, _ []byte) bool { return s.index(b) >= 0 })
		}
	}
	return nil
}

func ordered(literal ref.Val, fits func(order int) bool) func(*rawValue) result {
	if literal, ok := literal.(types.String); ok {
		return func(d *rawValue) result {
			if !d.isText() {
				return failed
			}
			return resultOf(fits(strings.Compare(d.string(), string(literal))))
		}
	}
	limit, ok := numberLiteralOf(literal)
	if !ok {
		return nil
	}
	return func(d *rawValue) result {
		order, ok := limit.compare(d)
		if !ok {
			return failed
		}
		return resultOf(fits(order))
	}
}

// numberLiteral is a number in the expression, converted in advance.
type numberLiteral struct {
	literal ref.Val
	whole   bool
	n       int64
	f       float64
}

func numberLiteralOf(literal ref.Val) (numberLiteral, bool) {
	switch n := literal.(type) {
	case types.Int:
		return numberLiteral{literal, true, int64(n), float64(n)}, true
	case types.Double:
		return numberLiteral{literal: literal, f: float64(n)}, true
	case types.Uint:
		return numberLiteral{literal: literal}, true
	}
	return numberLiteral{}, false
}

// compare returns a negative number if d is less than a, and false if d is not a number.
func (a *numberLiteral) compare(d *rawValue) (int, bool) {
	if _, unsigned := a.literal.(types.Uint); !unsigned {
		switch {
		case d.kind == isInt && a.whole:
			return cmp.Compare(d.n, a.n), true
		case d.kind == isInt:
			return cmp.Compare(float64(d.n), a.f), true
		case d.kind == isDouble:
			return cmp.Compare(d.f, a.f), true
		}
	}
	n := d.number()
	if n == nil {
		return 0, false
	}
	order, ok := n.(traits.Comparer).Compare(a.literal).(types.Int)
	return int(order), ok
}

// rawValue is a value that aliases the record, so that reading it does not allocate.
type rawValue struct {
	kind kind
	text []byte // for isBytes, isQuoted and isNumber
	n    int64
	f    float64
}

type kind int8

const (
	isNull   kind = iota
	isBytes       // the bytes of a key, value or header, which may not be UTF-8
	isQuoted      // a JSON string without its quotes, still escaped
	isNumber      // a JSON number that is not parsed yet
	isInt
	isDouble
	isTrue
	isFalse
	isNested // an object or array
)

// isText reports whether d is a string. Bytes that are not UTF-8 count as null.
func (d *rawValue) isText() bool {
	return d.kind == isQuoted || d.kind == isBytes && utf8.Valid(d.text)
}

func (d *rawValue) string() string {
	if d.kind == isQuoted {
		return unquote(d.text)
	}
	return string(d.text)
}

func (d *rawValue) testString(text []byte, how func(b, text []byte) bool) result {
	if !d.isText() {
		return failed
	}
	if d.kind == isQuoted && bytes.IndexByte(d.text, '\\') >= 0 {
		return resultOf(how([]byte(unquote(d.text)), text))
	}
	return resultOf(how(d.text, text))
}

// number returns nil if d is not a number.
func (d *rawValue) number() ref.Val {
	switch d.kind {
	case isInt:
		return types.Int(d.n)
	case isDouble:
		return types.Double(d.f)
	case isNumber:
		return number(string(d.text))
	}
	return nil
}

func (d *rawValue) equals(literal ref.Val) bool {
	switch literal := literal.(type) {
	case types.String:
		switch {
		case d.kind == isBytes, d.kind == isQuoted && bytes.IndexByte(d.text, '\\') < 0:
			return string(d.text) == string(literal)
		case d.kind == isQuoted:
			return unquote(d.text) == string(literal)
		}
	case types.Bool:
		return d.kind == isTrue && bool(literal) || d.kind == isFalse && !bool(literal)
	case types.Null:
		return d.kind == isNull || d.kind == isBytes && !utf8.Valid(d.text)
	default:
		n := d.number()
		return n != nil && n.Equal(literal) == types.True
	}
	return false
}

// path is a variable followed by field names, such as json.customer.id.
type path struct {
	root    string
	names   []string
	missing []error // the error for each name
}

// pathTo returns nil if e is not a path.
func pathTo(e ast.Expr) *path {
	p := &path{}
	for {
		switch {
		case e.Kind() == ast.IdentKind:
			p.root = e.AsIdent()
			hasFields := p.root == "json" || p.root == "headers"
			if hasFields != (len(p.names) > 0) || p.root == "headers" && len(p.names) > 1 {
				return nil
			}
			slices.Reverse(p.names)
			slices.Reverse(p.missing)
			return p
		case e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly():
			p.add(e, e.AsSelect().FieldName())
			e = e.AsSelect().Operand()
		case isIndex(e):
			name, ok := stringLiteral(e.AsCall().Args()[1])
			if !ok {
				return nil
			}
			p.add(e, name)
			e = e.AsCall().Args()[0]
		default:
			return nil
		}
	}
}

func (p *path) add(field ast.Expr, name string) {
	p.names = append(p.names, name)
	p.missing = append(p.missing, &missingFieldError{field})
}

func rawBytes(b []byte) rawValue {
	if b == nil {
		return rawValue{}
	}
	return rawValue{kind: isBytes, text: b}
}

// read stores the path's value in v.raw, and returns yes if it exists.
func (p *path) read(v *activation) result {
	switch p.root {
	case "key":
		v.raw = rawBytes(v.r.Key)
	case "value":
		v.raw = rawBytes(v.r.Value)
	case "offset":
		v.raw = rawValue{kind: isInt, n: v.r.Offset}
	case "timestamp":
		v.raw = rawValue{kind: isInt, n: v.r.Timestamp}
	case "partition":
		v.raw = rawValue{kind: isInt, n: int64(v.partition)}
	case "headers":
		i := v.headers.find(p.names[0])
		if i < 0 {
			v.err = p.missing[0]
			return failed
		}
		v.raw = rawBytes(v.r.Headers[i].Value)
	case "json":
		last := len(p.names) - 1
		t, got := p.object(v, last)
		if got != yes {
			return got
		}
		i := -1
		if t != nil {
			i = t.find(p.names[last])
		}
		if i < 0 {
			v.err = p.missing[last]
			return failed
		}
		v.raw = v.document.rawValue(t.entries.(*objectFields).entries[i].Value)
	default:
		return needsCEL
	}
	return yes
}

// object follows the first names of the path. The table is nil if they lead to a scalar.
func (p *path) object(v *activation, names int) (*table, result) {
	if err := v.open(); err != nil {
		v.err = err
		return nil, failed
	}
	if v.document.text[jsonscan.Space(v.document.text, 0)] != '{' {
		return nil, needsCEL
	}
	t := &v.document.object
	for step, name := range p.names[:names] {
		if t == nil {
			v.err = p.missing[step]
			return nil, failed
		}
		i := t.find(name)
		if i < 0 {
			v.err = p.missing[step]
			return nil, failed
		}
		m := t.entries.(*objectFields)
		switch v.document.text[m.entries[i].Value.From] {
		case '[':
			return nil, needsCEL
		case '{':
			t = m.value(i).(*table)
			if t.entries.(*objectFields).open() != nil {
				return nil, needsCEL
			}
		default:
			t = nil
		}
	}
	return t, yes
}

func (d *document) rawValue(s jsonscan.Span) rawValue {
	text := d.text[s.From:s.To]
	switch text[0] {
	case '"':
		return rawValue{kind: isQuoted, text: text[1 : len(text)-1]}
	case '{', '[':
		return rawValue{kind: isNested}
	case 't':
		return rawValue{kind: isTrue}
	case 'f':
		return rawValue{kind: isFalse}
	case 'n':
		return rawValue{}
	}
	return parseShortNumber(text)
}

// powers holds the powers of ten that parseShortNumber needs. Each is exact as a double.
var powers = [...]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15}

// parseShortNumber parses a number of few digits and no exponent without allocating, and leaves
// others unparsed. Both operands of the division are exact doubles, so the result is rounded
// once, as by strconv.
func parseShortNumber(text []byte) rawValue {
	digits := bytes.TrimPrefix(text, []byte("-"))
	if len(digits) > len(powers) {
		return rawValue{kind: isNumber, text: text}
	}
	n, behind := int64(0), 0
	for i, c := range digits {
		switch {
		case c == '.':
			behind = len(digits) - 1 - i
		case '0' <= c && c <= '9':
			n = n*10 + int64(c-'0')
		default:
			return rawValue{kind: isNumber, text: text}
		}
	}
	if len(digits) < len(text) {
		n = -n
	}
	if n%powers[behind] == 0 {
		return rawValue{kind: isInt, n: n / powers[behind]}
	}
	return rawValue{kind: isDouble, f: float64(n) / float64(powers[behind])}
}

// has compiles has(), which tests for a field without reading it.
func has(e ast.Expr) predicate {
	field := e.AsSelect()
	if of := field.Operand(); of.Kind() == ast.IdentKind && of.AsIdent() == "headers" {
		return func(v *activation) result { return resultOf(v.headers.find(field.FieldName()) >= 0) }
	} else if of.Kind() == ast.IdentKind && of.AsIdent() == "json" {
		return (&path{root: "json"}).has(field.FieldName())
	} else if p := pathTo(of); p != nil && p.root == "json" {
		return p.has(field.FieldName())
	}
	return nil
}

func (p *path) has(name string) predicate {
	return func(v *activation) result {
		t, got := p.object(v, len(p.names))
		if got != yes {
			return got
		}
		return resultOf(t != nil && t.find(name) >= 0)
	}
}
