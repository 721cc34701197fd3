package search

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/operators"

	"github.com/chroniklog/chronik/server/internal/base/suggest"
)

// SyntaxError says what is wrong with an expression and how to correct it.
type SyntaxError struct{ text string }

func (e *SyntaxError) Error() string { return e.text }

func syntaxErrorf(format string, args ...any) *SyntaxError {
	return &SyntaxError{fmt.Sprintf(format, args...)}
}

// variables are the names that an expression may begin with.
var variables = []string{"json", "value", "key", "headers", "text", "timestamp", "offset", "partition", "topic"}

// functionAliases maps function names of other languages to those of CEL.
var functionAliases = map[string]string{
	"includes": "contains", "like": "contains", "match": "matches", "regex": "matches", "regexp": "matches", "test": "matches",
	"lower": "lowerAscii", "toLower": "lowerAscii", "toLowerCase": "lowerAscii", "upper": "upperAscii", "toUpper": "upperAscii",
	"toUpperCase": "upperAscii", "strip": "trim", "len": "size", "length": "size", "count": "size", "any": "exists", "some": "exists",
	"every": "all",
}

// functionNames are the functions that error messages suggest.
var functionNames = []string{
	"contains", "startsWith", "endsWith", "matches", "size", "lowerAscii", "upperAscii", "trim", "exists", "all", "filter", "has",
}

// typeNames names CEL's types for messages.
var typeNames = strings.NewReplacer(
	"wrapper(string)", "a string", "string", "a string", "uint", "an integer", "int", "an integer", "double", "a number",
	"bool", "a boolean", "timestamp", "a timestamp", "dyn", "any value", "null", "null", "list", "a list", "map", "an object",
)

// explainIssue rewrites CEL's first error as one plain sentence.
func explainIssue(where string, first *common.Error) *SyntaxError {
	at := byteOffset(where, first.Location)
	message := first.Message
	if name, ok := quotedAfter(message, "undeclared reference to '"); ok {
		message = explainUndeclared(where, name)
	} else if name, ok := quotedAfter(message, "found no matching overload for '"); ok {
		_, taken, _ := strings.Cut(message, "applied to '")
		message = explainOverload(name, strings.TrimSuffix(taken, "'"))
	} else if syntax, ok := strings.CutPrefix(message, "Syntax error: "); ok {
		message = explainSyntax(where[:at], where[at:], syntax)
	} else if strings.HasSuffix(message, "does not support field selection") {
		message = "only json and headers have fields"
	} else if message == "invalid int literal" {
		message = "the number is too large; integers above 9223372036854775807 need the suffix u"
	}
	return syntaxErrorf("at character %d: %s", utf8.RuneCountInString(where[:at])+1, message)
}

// byteOffset converts a CEL line and column to an offset in where.
func byteOffset(where string, l common.Location) int {
	at := 0
	for range l.Line() - 1 {
		at += strings.IndexByte(where[at:], '\n') + 1
	}
	for range l.Column() {
		_, n := utf8.DecodeRuneInString(where[at:])
		at += n
	}
	return at
}

func quotedAfter(message, prefix string) (string, bool) {
	rest, ok := strings.CutPrefix(message, prefix)
	name, _, _ := strings.Cut(rest, "'")
	return name, ok
}

func explainUndeclared(where, name string) string {
	if strings.Contains(where, name+"(") {
		near := functionAliases[name]
		if near == "" {
			near = nearest(name, functionNames)
		}
		if near != "" {
			return fmt.Sprintf("unknown function %s, did you mean %s?", name, near)
		}
		return fmt.Sprintf("unknown function %s; the available functions include %s", name, strings.Join(functionNames, ", "))
	}
	if near := nearest(name, variables); near != "" {
		return fmt.Sprintf("unknown variable %s, did you mean %s?", name, near)
	}
	return fmt.Sprintf(`unknown variable %[1]s; write json.%[1]s for a field of the value, or "%[1]s" for a string`, name)
}

// explainOverload explains a function or an operator that does not accept these types.
func explainOverload(name, taken string) string {
	symbol, operator := operators.FindReverse(name)
	a, b, two := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(taken, "("), ")"), ", ")
	switch {
	case operator && two && strings.Contains(taken, "timestamp"):
		return symbol + " cannot compare a number with a timestamp: timestamp is in Unix milliseconds; " +
			"use from= and until= for a time range"
	case operator && two:
		return fmt.Sprintf("%s cannot be applied to %s and %s; quote strings, but not numbers",
			symbol, typeNames.Replace(a), typeNames.Replace(b))
	case operator:
		return fmt.Sprintf("%s cannot be applied to %s", symbol, typeNames.Replace(a))
	case two && strings.HasPrefix(taken, "("):
		return fmt.Sprintf(`%s is a method: call it as in value.%s("x")`, name, name)
	}
	_, arguments, _ := strings.Cut(strings.TrimSuffix(taken[strings.Index(taken, ".(")+1:], ")"), "(")
	return fmt.Sprintf("%s cannot be applied to %s", name, typeNames.Replace(arguments))
}

// explainSyntax explains why CEL's parser stopped between read and rest.
func explainSyntax(read, rest, syntax string) string {
	word := rest
	if i := strings.IndexAny(rest, " \t\n("); i > 0 {
		word = rest[:i]
	}
	switch strings.ToLower(word) {
	case "":
		return "the expression is incomplete"
	case "and":
		return "write && instead of and"
	case "or":
		return "write || instead of or"
	case "not":
		return "write ! instead of not"
	case "like", "=~", "~", "~=":
		return `write value.contains("x"), or value.matches("a.*b")`
	case "is":
		return "write == instead of is"
	}
	first, _ := utf8.DecodeRuneInString(rest)
	switch {
	case first == '=':
		return "write == to compare"
	case strings.ContainsRune("“”„‘’‚«»", first):
		return `use straight quotes, as in "x"`
	case first == '"' || first == '\'':
		return "this quote is never closed"
	case strings.HasSuffix(strings.TrimSpace(read), "not"):
		return "write ! instead of not"
	case word == "in" && strings.HasSuffix(read, "."):
		return `in is a reserved word; write json["in"] for the field`
	case strings.HasPrefix(syntax, "token recognition") || len(word) < 2:
		return fmt.Sprintf("unexpected %q", first)
	}
	return fmt.Sprintf("unexpected %.40q", word)
}

// nearest returns the candidate that name abbreviates or misspells, ignoring case, or "".
func nearest(name string, candidates []string) string {
	lower := strings.ToLower(name)
	for _, c := range candidates {
		if len(name) > 2 && strings.HasPrefix(strings.ToLower(c), lower) {
			return c
		}
	}
	if c, edits := suggest.Closest(lower, candidates, strings.ToLower); edits <= 2 && 2*edits < len(name) {
		return c
	}
	return ""
}
