package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	maxPatternBytes = 8 << 10
	// maxPatternCost limits all patterns of a schema, in about the instructions that they compile to.
	maxPatternCost = 200_000

	// The contents of the classes \s and \S of ECMA-262. In RE2, they are ASCII.
	spaces    = `\t-\r\x{a0}\x{1680}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff} \x{2000}-\x{200a}`
	nonSpaces = `\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}` +
		`\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`
)

type pattern struct {
	re          *regexp.Regexp
	lookaheads  []lookahead
	unsupported error // why the pattern cannot be matched
	source      string
	size        int
	prefix      string // every matching text starts with it
}

func (p *pattern) String() string { return p.source }

// MatchString must follow a charge of steps, which fails for an unsupported pattern.
func (p *pattern) MatchString(text string) bool {
	for _, l := range p.lookaheads {
		if l.pattern.MatchString(text) == l.negative {
			return false
		}
	}
	return p.re.MatchString(text)
}

func (p *pattern) mayOverlap(other *pattern) bool {
	return strings.HasPrefix(p.prefix, other.prefix) || strings.HasPrefix(other.prefix, p.prefix)
}

// steps is the worst case of a match, in which every instruction runs for every byte.
func (p *pattern) steps(text string) int {
	if p.unsupported != nil {
		return maxSteps + 1
	}
	return 1 + int(min(int64(len(text)+1)*int64(p.size)/16, maxSteps))
}

// patternCompiler compiles each pattern of a schema once. It keeps the first error, which the library would bury.
type patternCompiler struct {
	compiled map[string]*pattern
	cost     int
	err      error
}

func (c *patternCompiler) compile(source string) (lib.Regexp, error) {
	if c.err == nil && c.compiled[source] == nil {
		c.compiled[source], c.err = c.newPattern(source)
	}
	return c.compiled[source], c.err
}

func (c *patternCompiler) newPattern(source string) (*pattern, error) {
	if len(source) > maxPatternBytes {
		return nil, limitErrorf("the pattern %s has %d bytes, and the limit is %d", shown{source}, len(source), maxPatternBytes)
	}
	lookaheads, rest := cutLookaheads(source)
	p, err := c.compilePart(source, rest)
	if err != nil {
		return nil, err
	}
	for _, l := range lookaheads {
		if l.pattern, err = c.compilePart(source, l.source); err != nil {
			return nil, err
		}
		p.lookaheads, p.size, p.unsupported = append(p.lookaheads, l), p.size+l.pattern.size, cmp.Or(p.unsupported, l.pattern.unsupported)
	}
	return p, nil
}

func (c *patternCompiler) compilePart(source, part string) (*pattern, error) {
	translated := toRE2(part)
	if err := c.charge(parseCost(translated)); err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(translated, syntax.Perl)
	if isUnsupported(err) {
		return &pattern{source: source, unsupported: patternError(source, err)}, c.charge(len(part))
	}
	if err != nil {
		return nil, patternError(source, err)
	}
	size, ranges := programSize(tree)
	if err := c.charge(size + ranges/16); err != nil {
		return nil, err
	}
	compiled, err := regexp.Compile(translated)
	if err != nil {
		return nil, patternError(source, err)
	}
	return &pattern{re: compiled, source: source, size: size - idleInstructions(tree), prefix: anchoredPrefix(tree)}, nil
}

// idleInstructions counts the copies of the class in a pattern such as ^[a-z]{1,255}, of which only one runs for each byte.
func idleInstructions(tree *syntax.Regexp) int {
	if tree.Op == syntax.OpConcat && tree.Sub[0].Op == syntax.OpBeginText && tree.Sub[1].Op == syntax.OpRepeat {
		repeat := tree.Sub[1]
		if size, _ := programSize(repeat.Sub[0]); size == 1 && (len(repeat.Sub[0].Rune) > 0 || repeat.Sub[0].Op == syntax.OpAnyCharNotNL) {
			return max(repeat.Min, repeat.Max, 1) - 1
		}
	}
	return 0
}

func anchoredPrefix(tree *syntax.Regexp) string {
	if tree.Op == syntax.OpConcat && tree.Sub[0].Op == syntax.OpBeginText {
		if next := tree.Sub[1]; next.Op == syntax.OpLiteral && next.Flags&syntax.FoldCase == 0 {
			return string(next.Rune)
		}
	}
	return ""
}

func (c *patternCompiler) charge(cost int) error {
	if c.cost += cost; c.cost > maxPatternCost {
		return limitErrorf("its patterns expand to more than %d instructions; use maxLength instead of large repeat counts", maxPatternCost)
	}
	return nil
}

func patternError(source string, err error) error {
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		err = fmt.Errorf("%s %s", invalid.Code, shown{invalid.Expr})
	}
	return fmt.Errorf("cannot compile the pattern %s: %w; patterns use RE2, which has no lookahead (except after a leading ^), lookbehind, "+
		"backreferences or repeat counts over 1000", shown{source}, err)
}

// parseCost counts what is slow to parse: Unicode classes and, under the flag i, ranges, which are folded rune by rune.
func parseCost(expr string) int {
	cost := 50 * (strings.Count(expr, `\p`) + strings.Count(expr, `\P`))
	for _, group := range strings.Split(expr, "(?")[1:] {
		if strings.HasPrefix(strings.TrimLeft(group, "msU"), "i") {
			return cost + 500*strings.Count(expr, "-")
		}
	}
	return cost
}

// programSize estimates the instructions and character ranges of a pattern once its repeats are expanded.
func programSize(tree *syntax.Regexp) (size, ranges int) {
	if tree.Op == syntax.OpLiteral {
		return len(tree.Rune), 0
	}
	for _, sub := range tree.Sub {
		subSize, subRanges := programSize(sub)
		size, ranges = size+subSize, ranges+subRanges
	}
	copies := 1
	if tree.Op == syntax.OpRepeat {
		copies = max(tree.Min, tree.Max, 1)
	}
	return 1 + copies*size, copies*ranges + len(tree.Rune)/2
}

// toRE2 translates the syntax of ECMA-262 that RE2 lacks or reads differently.
func toRE2(source string) string {
	var out strings.Builder
	for inClass := false; source != ""; {
		text, length := source[:1], 1
		switch {
		case text == `\` && len(source) > 1:
			text, length = translateEscape(source, inClass)
		case !inClass && strings.HasPrefix(source, "[^]"):
			text, length = `[\s\S]`, 3
		case text == "[" || text == "]":
			inClass = text == "["
		}
		out.WriteString(text)
		source = source[length:]
	}
	return out.String()
}

// translateEscape returns the RE2 form of the escape that source starts with, and the bytes that it replaces.
func translateEscape(source string, inClass bool) (string, int) {
	if r, ok := codeUnit(source); ok {
		if low, ok := codeUnit(source[6:]); ok && utf16.DecodeRune(r, low) != unicode.ReplacementChar {
			return fmt.Sprintf(`\x{%x}`, utf16.DecodeRune(r, low)), 12
		}
		return fmt.Sprintf(`\x{%x}`, r), 6
	}
	switch letter := source[1]; {
	case strings.HasPrefix(source, `\u{`):
		return `\x`, 2
	case letter == 'c' && len(source) > 2 && source[2] < unicode.MaxASCII && unicode.IsLetter(rune(source[2])):
		return fmt.Sprintf(`\x{%x}`, source[2]%32), 3
	case letter == 'b' && inClass:
		return `\x08`, 2
	case letter == 's' && inClass:
		return spaces, 2
	case letter == 'S' && inClass:
		return nonSpaces, 2
	case letter == 's':
		return "[" + spaces + "]", 2
	case letter == 'S':
		return "[^" + spaces + "]", 2
	}
	return source[:2], 2
}

// codeUnit reads \uXXXX.
func codeUnit(source string) (rune, bool) {
	if len(source) < 6 || !strings.HasPrefix(source, `\u`) {
		return 0, false
	}
	unit, err := strconv.ParseUint(source[2:6], 16, 16)
	return rune(unit), err == nil
}
