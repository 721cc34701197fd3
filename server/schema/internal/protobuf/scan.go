package protobuf

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/reporter"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// wrapColumn is where scan begins to look for a place to break a line.
const wrapColumn = 256

// scannedText is .proto text without comments and long lines. The parser rescans a line for each position in it,
// which takes quadratic time for a schema on one line.
type scannedText struct {
	original string
	code     []byte
	// breaks has the offsets in code of the inserted line breaks.
	breaks []int
}

// explain gives a compiler error its position in the original text.
func (t *scannedText) explain(err reporter.ErrorWithPos) error {
	offset := err.Start().Offset
	inserted, _ := slices.BinarySearch(t.breaks, offset)
	before := t.original[:min(offset-inserted, len(t.original))]
	column := utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
	reason := strings.Replace(err.Unwrap().Error(), "$end", "end of file", 1)
	if len(t.breaks) > 0 {
		reason, _, _ = strings.Cut(reason, " at "+err.Start().Filename+":") // a second position, which would be wrong
	}
	reason = strings.Replace(reason, " at "+rootPath+":", " at ", 1)
	return fmt.Errorf("line %d, column %d: %.1000s", strings.Count(before, "\n")+1, column, reason)
}

// scan checks the limits that protect the parser, and leaves syntax errors to it.
func (b *schemaBudget) scan(text string) (*scannedText, error) {
	t := &scannedText{original: text, code: make([]byte, 0, len(text))}
	depth, dots, lineStart := 0, 0, 0
	for i, n := 0, 0; i < len(text); i += n {
		n = tokenLength(text[i:])
		token := text[i : i+n]
		if i-lineStart > wrapColumn && strings.Contains(";,{}", token) {
			t.breaks = append(t.breaks, len(t.code))
			t.code, lineStart = append(t.code, '\n'), i
		}
		t.code = append(t.code, token...)
		switch first := token[0]; {
		case first == '\n':
			lineStart = i
			continue
		case first <= ' ':
			continue
		case strings.HasPrefix(token, "//") || strings.HasPrefix(token, "/*") && strings.HasSuffix(token[2:], "*/"):
			blank(t.code[len(t.code)-n:])
			continue
		case first == '{' || first == '[' || first == '<':
			depth, dots = depth+1, 0
			if b.brackets++; b.brackets > maxElements {
				return nil, limitError("with its imports, it has more than %d pairs of brackets; remove unused types", maxElements)
			}
		case first == '}' || first == ']' || first == '>':
			depth, dots = max(depth-1, 0), 0
		case first == ';' || first == ',' || first == ':' || first == '=':
			dots = 0
		case first == '.':
			dots++ // the option (a).b.c nests like (a) = {b {c ...}}
		case isWordByte(first) && n > maxNameBytes:
			return nil, longNameError(text[i:])
		}
		if depth+dots > codec.MaxDepth {
			line := strings.Count(text[:i], "\n") + 1
			return nil, limitError("line %d is nested more than %d levels deep; flatten it", line, codec.MaxDepth)
		}
		if b.tokens++; b.tokens > maxTokens {
			return nil, limitError("with its imports, it has more than %d tokens; remove unused types", maxTokens)
		}
	}
	return t, nil
}

// tokenLength returns the length of the comment, string, word or single byte that begins text.
func tokenLength(text string) int {
	n := 1
	switch first := text[0]; {
	case strings.HasPrefix(text, "//"):
		line, _, _ := strings.Cut(text, "\n")
		n = len(line)
	case strings.HasPrefix(text, "/*"):
		_, rest, _ := strings.Cut(text[2:], "*/")
		n = len(text) - len(rest)
	case first == '"' || first == '\'':
		for ; n < len(text) && text[n] != first && text[n] != '\n'; n++ {
			if text[n] == '\\' {
				n++
			}
		}
		n = min(n+1, len(text))
	case isWordByte(first):
		for n < len(text) && isWordByte(text[n]) {
			n++
		}
	}
	return n
}

func isWordByte(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

func blank(comment []byte) {
	for i, c := range comment {
		if c != '\n' {
			comment[i] = ' '
		}
	}
}
