package avro

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// failure is an error that gains its path on the way up, so that success pays nothing for paths. It is immutable.
type failure struct {
	reason string
	// limit marks an exceeded limit, after which no other union branch is tried.
	limit bool
	// segment is the outermost part of the path, inner has the rest, and depth counts the parts.
	segment string
	inner   *failure
	depth   int
}

func failf(format string, args ...any) *failure {
	return &failure{reason: fmt.Sprintf(format, args...)}
}

func limitf(format string, args ...any) *failure {
	return &failure{reason: fmt.Sprintf(format, args...), limit: true}
}

func tooLarge() *failure {
	return limitf("the record exceeds the limit of %d bytes, encoded or as JSON", codec.MaxDocumentBytes)
}

func tooDeep() *failure { return limitf("the nesting exceeds the limit of %d levels", codec.MaxDepth) }

func tooManyValues() *failure {
	return limitf("the record exceeds the limit of %d values", codec.MaxValues)
}

func (f *failure) under(segment string) *failure {
	return &failure{reason: f.reason, limit: f.limit, segment: segment, inner: f, depth: f.depth + 1}
}

// in prepends a field name or map key to the path.
func (f *failure) in(name string) *failure {
	if name = abbreviate(name); !isName(name) {
		return f.under("[" + strconv.Quote(name) + "]")
	}
	return f.under("." + name)
}

// at prepends an array index to the path.
func (f *failure) at(index int) *failure { return f.under("[" + strconv.Itoa(index) + "]") }

func (f *failure) fieldError() error {
	var path strings.Builder
	for part := f; part != nil; part = part.inner {
		path.WriteString(part.segment)
	}
	return &codec.FieldError{Path: strings.TrimPrefix(path.String(), "."), Reason: f.reason, Limit: f.limit}
}

func (f *failure) schemaError() error {
	if f.limit {
		return fmt.Errorf("%w: %s", codec.ErrLimit, f.reason)
	}
	return f.fieldError()
}

// abbreviate shortens user text for a message.
func abbreviate(text string) string {
	const limit = 100
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}

// listOf joins the first few items for a message.
func listOf[T any](items []T, name func(T) string) string {
	const limit = 10
	var names []string
	for _, item := range items[:min(len(items), limit)] {
		names = append(names, abbreviate(name(item)))
	}
	if len(items) > limit {
		names = append(names, "...")
	}
	return "[" + strings.Join(names, ", ") + "]"
}
