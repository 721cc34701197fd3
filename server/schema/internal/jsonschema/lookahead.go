package jsonschema

import (
	"errors"
	"regexp/syntax"
	"slices"
	"strings"
)

// A lookahead is a condition at the start of a pattern, where it is the same as a second match.
type lookahead struct {
	source   string
	negative bool
	pattern  *pattern
}

// cutLookaheads splits ^(?=a)(?!b)c into ^(?:a), ^(?:b) and ^(?:c). It returns other patterns unchanged.
func cutLookaheads(source string) (list []lookahead, rest string) {
	rest, anchored := strings.CutPrefix(source, "^")
	if !anchored || indexOutsideGroups(rest, "|)") >= 0 {
		return nil, source
	}
	for strings.HasPrefix(rest, "(?=") || strings.HasPrefix(rest, "(?!") {
		body := rest[len("(?="):]
		end := indexOutsideGroups(body, ")")
		if end < 0 {
			return nil, source
		}
		list = append(list, lookahead{source: "^(?:" + body[:end] + ")", negative: rest[2] == '!'})
		rest = body[end+1:]
	}
	if list == nil {
		return nil, source
	}
	return list, "^(?:" + rest + ")"
}

// indexOutsideGroups is strings.IndexAny, but skips groups, classes and escapes.
func indexOutsideGroups(expr, chars string) int {
	depth, inClass := 0, false
	for i := 0; i < len(expr); i++ {
		switch c := expr[i]; {
		case c == '\\':
			i++
		case inClass || c == '[':
			inClass = c != ']'
		case depth == 0 && strings.IndexByte(chars, c) >= 0:
			return i
		case c == '(':
			depth++
		case c == ')':
			depth--
		}
	}
	return -1
}

// isUnsupported reports whether RE2 has rejected syntax that is valid in ECMA-262 or Java.
func isUnsupported(err error) bool {
	invalid, ok := errors.AsType[*syntax.Error](err)
	if !ok {
		return false
	}
	return invalid.Code == syntax.ErrInvalidRepeatSize || invalid.Code == syntax.ErrInvalidEscape ||
		invalid.Code == syntax.ErrInvalidCharRange && strings.HasPrefix(strings.ToLower(invalid.Expr), `\p{`) ||
		slices.ContainsFunc([]string{"(?=", "(?!", "(?<=", "(?<!", "(?>"}, func(s string) bool { return strings.HasPrefix(invalid.Expr, s) })
}

// checkPatternSupport fails if a value needs a pattern that RE2 cannot run.
// The schema itself is accepted, because serializers validate with their own engines.
func checkPatternSupport(n *node, value any) *violation {
	switch value := value.(type) {
	case string:
		if p, ok := n.assertions.Pattern.(*pattern); ok && p.unsupported != nil {
			return overLimit("%v", p.unsupported)
		}
	case map[string]any:
		for i := 0; i < len(n.patternProperties) && len(value) > 0; i++ {
			if err := n.patternProperties[i].pattern.unsupported; err != nil {
				return overLimit("%v", err)
			}
		}
	}
	return nil
}
