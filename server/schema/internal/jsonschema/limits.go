package jsonschema

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strings"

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
	maxSteps           = 32_000_000
	maxComparisonSteps = 8_000_000
	maxRecursion       = 10_000
)

// Limits on a schema with the references that it uses. Each covers a cost of the library that is not linear.
const (
	maxSchemaValues  = 200_000
	maxSubschemas    = 20_000    // it finds each in a list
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

// compileCost measures documents before the library sees them.
// Every object and boolean counts as a subschema, because a $ref can point anywhere.
type compileCost struct {
	values, subschemas, locationBytes, lookups, uniqueWork int
	targets                                                map[string]bool
}

func (c *compileCost) addDocument(url string, document any) error {
	c.targets = map[string]bool{}
	return c.add(document, "", "", len(url))
}

// add measures a value. Key is its name, parent the name of its object, and location the length of its URL.
func (c *compileCost) add(value any, parent, key string, location int) error {
	c.values++
	c.locationBytes += location
	switch value := value.(type) {
	case bool:
		c.subschemas++
	case json.Number:
		if err := checkCount(key, value); err != nil {
			return err
		}
	case string:
		c.addLookup(key, value)
	case map[string]any:
		c.subschemas++
		location += len(stringField(value, "$id")) + len(stringField(value, "id"))
		for _, name := range sortedKeys(value) {
			if err := c.add(value[name], key, name, location+1+len(name)); err != nil {
				return err
			}
		}
	case []any:
		before, containers := c.values, 0
		for _, item := range value {
			if err := c.add(item, key, "", location+2); err != nil {
				return err
			}
			if isContainer(item) {
				containers++
			}
		}
		if key == "enum" || key == "required" || key == "type" || parent == "dependencies" || parent == "dependentRequired" {
			c.uniqueWork += containers * (c.values - before)
		}
	}
	return c.check(location)
}

func (c *compileCost) addLookup(key, text string) {
	switch key {
	case "$id", "id":
		if !strings.HasPrefix(text, "#") {
			c.lookups++
		}
	case "$dynamicAnchor":
		c.lookups++
	case "$ref", "$dynamicRef", "$recursiveRef":
		if _, fragment, _ := strings.Cut(text, "#"); fragment != "" && !c.targets[text] {
			c.targets[text] = true
			c.lookups++
		}
	}
}

func (c *compileCost) check(location int) error {
	switch {
	case c.values > maxSchemaValues:
		return limitErrorf("it has more than %d values with its references", maxSchemaValues)
	case c.subschemas > maxSubschemas:
		return limitErrorf("it has more than %d subschemas (objects and booleans) with its references", maxSubschemas)
	case location > maxLocationBytes:
		return limitErrorf("a path in it has more than %d bytes; shorten its property names or $id", maxLocationBytes)
	case c.locationBytes > maxAllLocations:
		return limitErrorf("the paths of its values add up to more than %d bytes; move nested schemas to definitions", maxAllLocations)
	case c.lookups*c.subschemas > maxLookupWork:
		return limitErrorf("its $id and $ref targets times its subschemas exceed %d; remove unused definitions", maxLookupWork)
	case c.uniqueWork > maxUniqueWork:
		return limitErrorf("the objects and arrays in its enums times their values exceed %d", maxUniqueWork)
	}
	return nil
}

// checkCount rejects the counts that the library would silently truncate.
func checkCount(key string, number json.Number) error {
	switch key {
	case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains", "maxContains":
		if count, ok := new(big.Rat).SetString(string(number)); ok && count.Cmp(big.NewRat(math.MaxInt, 1)) > 0 {
			return limitErrorf("%s is %s, and the limit is %d", key, shown{number}, math.MaxInt)
		}
	}
	return nil
}
