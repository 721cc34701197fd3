package jsonschema

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// Limits on what a message quotes.
const (
	maxQuotedBytes  = 64
	maxPathBytes    = 256
	maxListedValues = 8
)

// A violation says why a value is rejected. It is formatted late, because anyOf, oneOf, not and if discard most.
type violation struct {
	path   []step // innermost first
	format string
	args   []any
	limit  bool    // a limit is exceeded
	types  typeSet // what is expected, if the type is wrong
	values []any   // what is expected, if enum or const does not match
	tag    bool    // a const does not match
}

type step struct {
	name    string
	isIndex bool
}

func violationf(format string, args ...any) *violation {
	return &violation{format: format, args: args}
}

func overLimit(format string, args ...any) *violation {
	return &violation{format: format, args: args, limit: true}
}

func wrongType(want typeSet, value any) *violation {
	return &violation{format: "expected %s, got %s", args: []any{want, shown{value}}, types: want}
}

func wrongValue(want []any, value any) *violation {
	return &violation{format: "expected %s, got %s", args: []any{choices(want), shown{value}}, values: want, tag: len(want) == 1}
}

func (v *violation) inField(name string) *violation {
	v.path = append(v.path, step{name: name})
	return v
}

func (v *violation) inItem(index int) *violation {
	v.path = append(v.path, step{strconv.Itoa(index), true})
	return v
}

// at puts a location of the library, which does not tell indexes from names, before the path.
func (v *violation) at(location []string) *violation {
	v.path = slices.Grow(v.path, len(location))
	for _, name := range slices.Backward(location) {
		v.inField(name)
	}
	return v
}

// withIndexes follows the path through the document to find its indexes.
func (v *violation) withIndexes(value any) *violation {
	for i, step := range slices.Backward(v.path) {
		switch container := value.(type) {
		case map[string]any:
			value = container[step.name]
		case []any:
			index, _ := strconv.Atoi(step.name)
			value, v.path[i].isIndex = container[index], true
		}
	}
	return v
}

func (v *violation) fieldError() *codec.FieldError {
	var path strings.Builder
	for _, step := range slices.Backward(v.path) {
		switch name := step.name; {
		case step.isIndex:
			fmt.Fprintf(&path, "[%s]", name)
		case name == "" || len(name) > maxQuotedBytes || strings.ContainsFunc(name, needsQuotes):
			fmt.Fprintf(&path, "[%s]", shown{name})
		default:
			path.WriteString("." + name)
		}
	}
	return &codec.FieldError{
		Path: clip(strings.TrimPrefix(path.String(), "."), maxPathBytes), Reason: fmt.Sprintf(v.format, v.args...), Limit: v.limit,
	}
}

func (v *violation) String() string { return v.fieldError().Error() }

func needsQuotes(r rune) bool { return strings.ContainsRune(`.[]" `, r) || !unicode.IsPrint(r) }

// libraryViolation words an error of the library, whose own messages round numbers and quote whole values.
func libraryViolation(failed lib.ErrorKind) *violation {
	switch k := failed.(type) {
	case *kind.Required:
		return violationf("the required property is missing").inField(k.Missing[0])
	case *kind.Dependency:
		return missingDependency(k.Prop, k.Missing[0])
	case *kind.DependentRequired:
		return missingDependency(k.Prop, k.Missing[0])
	case *kind.AdditionalProperties:
		return violationf("the property is not in the schema, which allows no additional properties").inField(slices.Min(k.Properties))
	case *kind.PropertyNames:
		return violationf("the name does not match propertyNames").inField(k.Property)
	case *kind.FalseSchema:
		return violationf(noValueAllowed)
	case *kind.Not:
		return violationf(`the value matches the schema in "not"`)
	case *kind.Contains:
		return violationf(`no item matches "contains"`)
	case *kind.MinContains:
		return violationf("the number of matching items is %d, and minContains is %d", len(k.Got), k.Want)
	case *kind.MaxContains:
		return violationf("the number of matching items is %d, and maxContains is %d", len(k.Got), k.Want)
	case *kind.Const:
		return wrongValue([]any{k.Want}, k.Got)
	case *kind.Type:
		return violationf("expected %s, got %s", strings.Join(k.Want, " or "), k.Got)
	case *kind.Enum:
		return wrongValue(k.Want, k.Got)
	case *kind.UniqueItems:
		return violationf("the item equals item %d, and items must be unique", k.Duplicates[0]).inItem(k.Duplicates[1])
	case *kind.Format:
		return violationf("%s does not have the format %s", shown{k.Got}, k.Want)
	case *kind.Pattern:
		return violationf("%s does not match the pattern %s", shown{k.Got}, shown{k.Want})
	case *kind.MinLength:
		return violationf("the length is %d, and minLength is %d", k.Got, k.Want)
	case *kind.MaxLength:
		return violationf("the length is %d, and maxLength is %d", k.Got, k.Want)
	case *kind.MinItems:
		return violationf("the number of items is %d, and minItems is %d", k.Got, k.Want)
	case *kind.MaxItems:
		return violationf("the number of items is %d, and maxItems is %d", k.Got, k.Want)
	case *kind.MinProperties:
		return violationf("the number of properties is %d, and minProperties is %d", k.Got, k.Want)
	case *kind.MaxProperties:
		return violationf("the number of properties is %d, and maxProperties is %d", k.Got, k.Want)
	case *kind.Minimum:
		return violationf("%s is less than the minimum %s", shown{k.Got}, shown{k.Want})
	case *kind.Maximum:
		return violationf("%s is greater than the maximum %s", shown{k.Got}, shown{k.Want})
	case *kind.ExclusiveMinimum:
		return violationf("%s must be greater than %s", shown{k.Got}, shown{k.Want})
	case *kind.ExclusiveMaximum:
		return violationf("%s must be less than %s", shown{k.Got}, shown{k.Want})
	case *kind.MultipleOf:
		return violationf("%s is not a multiple of %s", shown{k.Got}, shown{k.Want})
	}
	return violationf("the value is not allowed")
}

func missingDependency(present, missing string) *violation {
	return violationf("the property is required when %s is present", shown{present}).inField(missing)
}

// shown prints a value for a message, in limited length.
type shown struct{ value any }

func (s shown) String() string {
	switch value := s.value.(type) {
	case nil:
		return "null"
	case string:
		return strconv.Quote(clip(value, maxQuotedBytes))
	case json.Number:
		return clip(string(value), maxQuotedBytes)
	case *big.Rat:
		decimals, _ := value.FloatPrec()
		return clip(value.FloatString(decimals), maxQuotedBytes)
	case []any:
		return "an array"
	case map[string]any:
		return "an object"
	}
	return fmt.Sprint(s.value)
}

// choices prints the values of an enum or const.
type choices []any

func (c choices) String() string {
	if len(c) == 0 || slices.ContainsFunc(c, isContainer) {
		return "a value from the schema's enum or const"
	}
	if len(c) == 1 {
		return shown{c[0]}.String()
	}
	var texts []string
	for _, value := range c[:min(len(c), maxListedValues)] {
		texts = append(texts, shown{value}.String())
	}
	if len(c) > maxListedValues {
		texts = append(texts, "...")
	}
	return "one of [" + strings.Join(texts, ", ") + "]"
}

// clip keeps both ends of a long text, since the end of a path says the most.
func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit/2]+"..."+text[len(text)-limit/2:], "")
}
