package jsonschema

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// typeSet is a set of JSON types. Numbers are split in two, so that the types are disjoint.
type typeSet uint8

const (
	objectType typeSet = 1 << iota
	arrayType
	stringType
	fractionType
	integerType
	booleanType
	nullType

	numberType = integerType | fractionType
	allTypes   = nullType<<1 - 1
)

// typeNames is in the order of the bits.
func typeNames() []string {
	return []string{"object", "array", "string", "number", "integer", "boolean", "null"}
}

func typesNamed(names []string) typeSet {
	var types typeSet
	for _, name := range names {
		types |= 1 << slices.Index(typeNames(), name)
	}
	if types&fractionType != 0 {
		types |= integerType
	}
	return types
}

func (t typeSet) String() string {
	if t&fractionType != 0 {
		t &^= integerType
	}
	var names []string
	for i, name := range typeNames() {
		if t&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, " or "), "no value")
}

func typeOf(value any) typeSet {
	switch value := value.(type) {
	case map[string]any:
		return objectType
	case []any:
		return arrayType
	case string:
		return stringType
	case bool:
		return booleanType
	case json.Number:
		if _, exponent := decimal(value); exponent < 0 {
			return fractionType
		}
		return integerType
	}
	return nullType
}

func isContainer(value any) bool {
	switch value.(type) {
	case map[string]any, []any:
		return true
	}
	return false
}
