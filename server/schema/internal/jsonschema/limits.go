package jsonschema

import (
	"fmt"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// Limits on single values. The library expands each number into a big.Rat, and splits strings to check their format.
const (
	maxNumberLength = 400
	maxExponent     = 400
	maxFormatBytes  = 64 << 10
)

// Limits on validation and comparison. A step is about the work of applying one subschema to one value.
const (
	baseSteps          = 2_000
	stepsPerSubschema  = 8
	stepsPerByte       = 200
	maxSteps           = 8_000_000
	maxComparisonSteps = 4_000_000
	maxRecursion       = 2_000
	maxPooledSize      = 10_000 // of all copies of a schema, unless there is only one
)

// Limits on a schema with the references that it uses. Each covers a cost of the library that is not linear.
const (
	maxSchemaValues  = 200_000
	maxSubschemas    = 10_000    // it finds each in a list
	maxLocationBytes = 2_048     // it stores and compares the URL of each subschema
	maxAllLocations  = 8 << 20   // and keeps a path for each error
	maxLookupWork    = 8_000_000 // it can copy or search all subschemas for each $ref target and $id
	maxUniqueWork    = 500_000   // it can compare the objects and arrays of an enum in pairs
	maxExpansion     = 100_000   // subschemas that apply to one value
)

func limitErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", codec.ErrLimit, fmt.Sprintf(format, args...))
}

// A budget ends a recursive walk. Once it is exhausted, the result of the walk has no meaning.
type budget struct{ steps, depth int }

func (b *budget) exhausted() bool { return b.steps < 0 }

func (b *budget) spend(steps int) bool {
	b.steps = max(b.steps-steps, -1)
	return !b.exhausted()
}

// enter starts a recursive call. If it succeeds, the caller must call leave.
func (b *budget) enter(steps int) bool {
	if b.depth == maxRecursion || !b.spend(steps) {
		b.steps = -1
		return false
	}
	b.depth++
	return true
}

func (b *budget) leave() { b.depth-- }

func checkSourceSize(source codec.Source) error {
	size := len(source.Text)
	if size > codec.MaxSchemaBytes {
		return limitErrorf("it has %d bytes, and the limit is %d", size, codec.MaxSchemaBytes)
	}
	for _, imported := range source.Imports {
		size += len(imported.Text)
	}
	if size > codec.MaxSourceBytes {
		return limitErrorf("it has %d bytes with its references, and the limit is %d", size, codec.MaxSourceBytes)
	}
	return nil
}
