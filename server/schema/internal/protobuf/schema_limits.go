package protobuf

import (
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const (
	// maxTokens limits the syntax trees of a schema and its imports, which are far larger than their text.
	maxTokens = 500_000
	// maxNameBytes limits a qualified name, which the compiler copies for each element in its scope.
	maxNameBytes = 512
	// maxSteps limits the work in the parts of the libraries that are not linear. A step is about one name lookup.
	maxSteps = 5_000_000
)

var errTextTooLarge = fmt.Errorf("%w: its text is larger than %d bytes; split it into references", codec.ErrLimit, codec.MaxSchemaBytes)

func limitError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", codec.ErrLimit, fmt.Sprintf(format, args...))
}

func checkSize(source codec.Source) error {
	size := len(source.Text)
	if size > codec.MaxSchemaBytes {
		return errTextTooLarge
	}
	for _, reference := range source.Imports {
		size += len(reference.Text)
	}
	if size > codec.MaxSourceBytes {
		return limitError("with its references, it is larger than %d bytes; remove unused ones", codec.MaxSourceBytes)
	}
	return nil
}

// schemaBudget counts what a schema and its imports have used.
type schemaBudget struct {
	tokens, steps int
}

// scan checks the limits that protect the parser, and leaves syntax errors to it.
// It returns the text with blanks for comments, because the parser rescans the line for each comment.
func (b *schemaBudget) scan(text string) ([]byte, error) {
	code := []byte(text)
	depth, dots := 0, 0
	for i, n := 0, 0; i < len(code); i += n {
		n = tokenLength(text[i:])
		switch first := code[i]; {
		case first <= ' ':
			continue
		case first == '/' && n > 1:
			if token := text[i : i+n]; token[1] == '/' || strings.HasSuffix(token[2:], "*/") {
				blank(code[i : i+n])
			}
			continue
		case first == '{' || first == '[' || first == '<':
			depth, dots = depth+1, 0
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
			return nil, limitError("line %d is nested more than %d levels deep; flatten it", strings.Count(text[:i], "\n")+1, codec.MaxDepth)
		}
		if b.tokens++; b.tokens > maxTokens {
			return nil, limitError("with its imports, it has more than %d tokens; remove unused types", maxTokens)
		}
	}
	return code, nil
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

func longNameError(name string) error {
	return limitError("the name that begins with %.60q is longer than %d bytes; shorten it", name, maxNameBytes)
}

// checkDescriptor checks the limits that protect the linker.
func (b *schemaBudget) checkDescriptor(file *descriptorpb.FileDescriptorProto, imports linker.Files) error {
	return walk.DescriptorProtos(file, func(name protoreflect.FullName, _ proto.Message) error {
		if len(name) > maxNameBytes {
			return longNameError(string(name))
		}
		return nil
	})
}
