package search

import (
	"cmp"
	"math"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/chroniklog/chronik/storage/record"
)

// requirement is a necessary condition of an expression: a record cannot match unless it meets
// one of anyOf. The prefilter checks requirements on raw bytes, before parsing anything.
type requirement struct {
	anyOf      []condition
	infallible bool // if it is not met, the expression is false and cannot fail
}

// condition is either a substring that a record must contain, or a test of its position or time.
type condition struct {
	text        needle
	in          source
	altSpelling interface{ in(b []byte) bool } // finds other JSON spellings of the text
	inRange     func(*batchRange) bool
}

// source is the part of a record that a value comes from.
type source int

const (
	nowhere source = iota
	inKey
	inValue
	inDocument
	inHeaders
	inHeaderNames
	inAll
)

// batchRange is what is known about records before they are read.
type batchRange struct {
	topic                    string
	partition                int32
	firstOffset, lastOffset  int64
	earliestTime, latestTime int64
}

// rangeOf returns the range of a batch. Its header has only the latest timestamp.
func rangeOf(topic string, partition int32, h *record.Header) batchRange {
	s := batchRange{topic, partition, h.BaseOffset, h.LastOffset(), math.MinInt64, h.MaxTimestamp}
	if h.LogAppendTime() {
		s.earliestTime = s.latestTime
	}
	return s
}

const (
	maxConditions   = 4 // checking more takes as long as reading the records
	maxRequirements = 4
)

// requirements returns the requirements of an expression, the most selective first.
func requirements(tree ast.Expr) []requirement {
	found := scope(nil).requirements(tree)
	slices.SortStableFunc(found, func(a, b requirement) int { return cmp.Compare(b.selectivity(), a.selectivity()) })
	return found[:min(len(found), maxRequirements)]
}

// selectivity estimates how many records n excludes, by the length of its shortest substring.
func (n *requirement) selectivity() int {
	least := 1 << 10 // checking the header is free
	for _, c := range n.anyOf {
		if c.inRange == nil {
			least = min(least, len(c.text.text))
		}
	}
	return least
}

// scope holds the variables of the enclosing macros, which shadow those of the record.
type scope []variable

type variable struct {
	name string
	from source
}

func (s scope) requirements(e ast.Expr) []requirement {
	switch e.Kind() {
	case ast.CallKind:
		call := e.AsCall()
		args := call.Args()
		if call.IsMemberFunction() {
			args = append([]ast.Expr{call.Target()}, args...)
		}
		return s.call(call.FunctionName(), args)
	case ast.SelectKind: // has() is a test-only select
		if m := e.AsSelect(); m.IsTestOnly() {
			switch s.sourceOf(m.Operand()) {
			case inDocument:
				return s.contains(m.Operand(), anchorBoth, m.FieldName())
			case inHeaders:
				return headerNamed(m.FieldName())
			}
		}
	case ast.ComprehensionKind:
		return s.exists(e.AsComprehension())
	}
	return nil
}

func (s scope) call(name string, args []ast.Expr) []requirement {
	switch name {
	case operators.LogicalAnd:
		var all []requirement
		for _, arg := range args {
			all = append(all, s.requirements(arg)...)
		}
		return all
	case operators.LogicalOr:
		return s.anyOf(args)
	}
	if len(args) != 2 {
		return nil
	}
	if name == operators.Equals {
		if found := s.equals(args[0], args[1]); found != nil {
			return found
		}
	}
	literal, ok := stringLiteral(args[1])
	switch {
	case name == operators.In:
		return s.in(args[0], args[1])
	case name == operators.Equals && args[0].Kind() == ast.LiteralKind && args[1].Kind() != ast.LiteralKind:
		return s.call(name, []ast.Expr{args[1], args[0]})
	case name == overloads.Contains && ok:
		return s.contains(args[0], anchorNone, literal)
	case name == overloads.StartsWith && ok:
		return s.contains(args[0], anchorStart, literal)
	case name == overloads.EndsWith && ok:
		return s.contains(args[0], anchorEnd, literal)
	case name == overloads.Matches && ok:
		if re, err := syntax.Parse(literal, syntax.Perl); err == nil {
			needed, anyCase := regexpLiteral(re)
			return s.containsFold(args[0], anchorNone, needed, anyCase)
		}
	}
	return s.ordered(name, args[0], args[1])
}

// equals returns the requirement of e == literal.
func (s scope) equals(e, literal ast.Expr) []requirement {
	if t, ok := stringLiteral(literal); ok {
		return s.contains(e, anchorBoth, t)
	}
	if literal.Kind() != ast.LiteralKind || s.sourceOf(e) != inDocument {
		return nil
	}
	n, ok := literal.AsLiteral().(types.Int)
	digits := significantDigitsOf(int64(n))
	if !ok || digits == "" {
		return nil
	}
	return []requirement{{anyOf: []condition{{text: newNeedle(string(digits)), in: inDocument, altSpelling: digits}}}}
}

func stringLiteral(e ast.Expr) (string, bool) {
	if e.Kind() != ast.LiteralKind {
		return "", false
	}
	s, ok := e.AsLiteral().(types.String)
	return string(s), ok
}

// anyOf returns the requirement of ||, which joins the most selective requirement of each term.
func (s scope) anyOf(terms []ast.Expr) []requirement {
	one := requirement{infallible: true}
	for _, term := range terms {
		of := s.requirements(term)
		if len(of) == 0 {
			return nil
		}
		best := slices.MaxFunc(of, func(a, b requirement) int { return cmp.Compare(a.selectivity(), b.selectivity()) })
		one.anyOf = append(one.anyOf, best.anyOf...)
		one.infallible = one.infallible && best.infallible
	}
	if len(one.anyOf) > maxConditions {
		return nil
	}
	return []requirement{one}
}

// exists returns the requirements of an exists() macro, which are those of its condition.
func (s scope) exists(c ast.ComprehensionExpr) []requirement {
	step := c.LoopStep()
	if c.HasIterVar2() || c.AccuInit().Kind() != ast.LiteralKind || c.AccuInit().AsLiteral() != types.False ||
		c.Result().Kind() != ast.IdentKind || c.Result().AsIdent() != c.AccuVar() ||
		step.Kind() != ast.CallKind || step.AsCall().FunctionName() != operators.LogicalOr {
		return nil
	}
	from := s.sourceOf(c.IterRange())
	if from == inHeaders {
		from = nowhere // the macro iterates over header names
	}
	inner := append(slices.Clip(s), variable{c.IterVar(), from}, variable{c.AccuVar(), nowhere})
	var found []requirement
	for _, arg := range step.AsCall().Args() {
		if arg.Kind() != ast.IdentKind || arg.AsIdent() != c.AccuVar() {
			found = append(found, inner.requirements(arg)...)
		}
	}
	for i := range found {
		found[i].infallible = false // the list may be missing
	}
	return found
}

// sourceOf returns the part of the record that e reads.
func (s scope) sourceOf(e ast.Expr) source {
	switch {
	case e.Kind() == ast.IdentKind:
		for _, v := range slices.Backward(s) {
			if v.name == e.AsIdent() {
				return v.from
			}
		}
		switch e.AsIdent() {
		case "key":
			return inKey
		case "value":
			return inValue
		case "json":
			return inDocument
		case "headers":
			return inHeaders
		case "text":
			return inAll
		}
	case e.Kind() == ast.SelectKind && !e.AsSelect().IsTestOnly():
		return s.sourceOf(e.AsSelect().Operand())
	case isIndex(e):
		return s.sourceOf(e.AsCall().Args()[0])
	}
	return nowhere
}

// anchor says where in a value a substring must be.
type anchor int

const (
	anchorNone  anchor = 0
	anchorStart anchor = 1
	anchorEnd   anchor = 2
	anchorBoth  anchor = anchorStart | anchorEnd
)

// contains returns the requirement that the value of e contains literal.
func (s scope) contains(e ast.Expr, how anchor, literal string) []requirement {
	return s.containsFold(e, how, literal, false)
}

func (s scope) containsFold(e ast.Expr, how anchor, literal string, anyCase bool) []requirement {
	e, change := cutCaseChange(e)
	anyCase = anyCase || change != nil
	in := s.sourceOf(e)
	c := condition{in: in}
	switch in {
	case nowhere:
		return nil
	case inDocument:
		text, runes := verbatimPart(literal, how)
		if anyCase {
			runes = strings.Map(lower, runes) + strings.Map(upper, runes)
		}
		if runes != "" {
			c.altSpelling = new(escapesOf(runes))
		}
		if how == anchorBoth && runes != "" && spelled([]byte(literal)) != nil {
			c.altSpelling = newBareSpelling(literal, c.altSpelling)
		}
		literal = text
	case inAll:
		literal = linePart(literal)
		c.altSpelling = textEscapesOf(literal, anyCase)
	case inHeaders:
		if e.Kind() == ast.IdentKind {
			return nil // the whole map, not one header
		}
	}
	if literal == "" {
		return nil
	}
	if c.text = newNeedle(literal); anyCase {
		c.text = newFoldedNeedle(literal)
	}
	infallible := in == inAll || how == anchorBoth && change == nil && (in == inKey || in == inValue)
	return []requirement{{anyOf: []condition{c}, infallible: infallible}}
}

func headerNamed(name string) []requirement {
	if name == "" {
		return nil
	}
	return []requirement{{anyOf: []condition{{text: newNeedle(name), in: inHeaderNames}}, infallible: true}}
}

// in returns the requirement of x in ["a", "b"] or "a" in json.tags.
func (s scope) in(element, list ast.Expr) []requirement {
	if literal, ok := stringLiteral(element); ok {
		switch s.sourceOf(list) {
		case inDocument:
			return s.contains(list, anchorBoth, literal)
		case inHeaders:
			return headerNamed(literal)
		}
		return nil
	}
	if list.Kind() != ast.ListKind || list.AsList().Size() == 0 {
		return nil
	}
	one := requirement{infallible: true}
	for _, e := range list.AsList().Elements() {
		of := s.equals(element, e)
		if len(of) == 0 || len(one.anyOf) == maxConditions {
			return nil
		}
		one.anyOf = append(one.anyOf, of[0].anyOf...)
		one.infallible = one.infallible && of[0].infallible
	}
	return []requirement{one}
}

// verbatimPart returns the longest part of a string that JSON encoders normally write without
// escapes, and the runes in it, which may be escaped anyway. Some encoders always escape non-ASCII
// and HTML characters, so non-ASCII is used only if the string has nothing else.
func verbatimPart(literal string, how anchor) (text, escapable string) {
	plain := func(r rune) bool { return ' ' <= r && r <= '~' && !strings.ContainsRune(`"\/<>&'`, r) }
	if strings.IndexFunc(literal, plain) < 0 {
		plain = func(r rune) bool { return r >= ' ' && r != utf8.RuneError && !strings.ContainsRune(`"\/`, r) }
	}
	for from := 0; from <= len(literal); {
		to := strings.IndexFunc(literal[from:], func(r rune) bool { return !plain(r) })
		next := len(literal) + 1
		if to < 0 {
			to = len(literal)
		} else {
			to += from
			_, n := utf8.DecodeRuneInString(literal[to:])
			next = to + n
		}
		run := literal[from:to]
		if from == 0 && how&anchorStart != 0 {
			run = `"` + run
		}
		if to == len(literal) && how&anchorEnd != 0 {
			run += `"`
		}
		if len(run) > len(text) {
			text, escapable = run, literal[from:to]
		}
		from = next
	}
	return text, escapable
}

// regexpLiteral returns a substring of every match of re, or "".
func regexpLiteral(re *syntax.Regexp) (text string, anyCase bool) {
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 {
			return string(re.Rune), false
		}
		return foldedPart(re.Rune), true
	case syntax.OpCapture, syntax.OpPlus:
		return regexpLiteral(re.Sub[0])
	case syntax.OpRepeat:
		if re.Min > 0 {
			return regexpLiteral(re.Sub[0])
		}
	case syntax.OpConcat:
		for _, sub := range re.Sub {
			if t, folded := regexpLiteral(sub); len(t) > len(text) {
				text, anyCase = t, folded
			}
		}
		return text, anyCase
	}
	return "", false
}

// foldedPart returns the longest part of a case-insensitive literal whose case variants are all
// ASCII. That excludes k and s, which also match the Kelvin sign and the long s.
func foldedPart(runes []rune) string {
	return longestPart(string(runes), func(r rune) bool { return r > unicode.MaxASCII || strings.ContainsRune("kKsS", r) })
}

// longestPart splits text at the runes that cut selects, and returns the longest part.
func longestPart(text string, cut func(rune) bool) (longest string) {
	for part := range strings.FieldsFuncSeq(text, cut) {
		if len(part) > len(longest) {
			longest = part
		}
	}
	return longest
}

// ordered returns the requirement of a comparison that a batch header can decide.
func (s scope) ordered(operator string, a, b ast.Expr) []requirement {
	if op, ok := mirrored(operator); ok && a.Kind() == ast.LiteralKind {
		a, b, operator = b, a, op
	}
	if a.Kind() != ast.IdentKind || b.Kind() != ast.LiteralKind {
		return nil
	}
	if slices.ContainsFunc(s, func(v variable) bool { return v.name == a.AsIdent() }) {
		return nil // a macro's variable shadows it
	}
	var known func(*batchRange) (least, most int64)
	switch a.AsIdent() {
	case "topic":
		if name, ok := stringLiteral(b); ok && operator == operators.Equals {
			return []requirement{{anyOf: []condition{{inRange: func(s *batchRange) bool { return s.topic == name }}}, infallible: true}}
		}
		return nil
	case "partition":
		known = func(s *batchRange) (int64, int64) { return int64(s.partition), int64(s.partition) }
	case "offset":
		known = func(s *batchRange) (int64, int64) { return s.firstOffset, s.lastOffset }
	case "timestamp":
		known = func(s *batchRange) (int64, int64) { return s.earliestTime, s.latestTime }
	default:
		return nil
	}
	limit, ok := b.AsLiteral().(types.Int)
	if !ok {
		return nil
	}
	n := int64(limit)
	var may func(least, most int64) bool
	switch operator {
	case operators.Equals:
		may = func(least, most int64) bool { return least <= n && n <= most }
	case operators.Less:
		may = func(least, _ int64) bool { return least < n }
	case operators.LessEquals:
		may = func(least, _ int64) bool { return least <= n }
	case operators.Greater:
		may = func(_, most int64) bool { return most > n }
	case operators.GreaterEquals:
		may = func(_, most int64) bool { return most >= n }
	default:
		return nil
	}
	return []requirement{{anyOf: []condition{{inRange: func(s *batchRange) bool { return may(known(s)) }}}, infallible: true}}
}

func (c *condition) inText(b []byte) bool {
	return c.text.index(b) >= 0 || c.altSpelling != nil && c.altSpelling.in(b)
}

// inRecord reports whether r, whose range is s, may meet the condition.
func (c *condition) inRecord(s *batchRange, r *record.Record) bool {
	switch c.in {
	case inKey:
		return c.inText(r.Key)
	case inValue, inDocument:
		return c.inText(r.Value)
	case inHeaders, inHeaderNames:
		for i := range r.Headers {
			if h := &r.Headers[i]; c.in == inHeaders && c.inText(h.Value) || c.in == inHeaderNames && h.Key == string(c.text.text) {
				return true
			}
		}
		return false
	case inAll:
		return c.inText(r.Key) || c.inText(r.Value) || slices.ContainsFunc(r.Headers, func(h record.HeaderKV) bool {
			return c.inText([]byte(h.Key)) || c.inText(h.Value)
		})
	}
	return c.inRange(s)
}

// inBatch reports whether a record of a batch may meet the requirement. records are the
// batch's record bytes, or nil if they are compressed.
func (n *requirement) inBatch(s *batchRange, records []byte) bool {
	for i := range n.anyOf {
		if c := &n.anyOf[i]; c.inRange != nil {
			if c.inRange(s) {
				return true
			}
		} else if records == nil || c.inText(records) {
			return true
		}
	}
	return false
}

func (n *requirement) inRecord(s *batchRange, r *record.Record) bool {
	for i := range n.anyOf {
		if n.anyOf[i].inRecord(s, r) {
			return true
		}
	}
	return false
}
