package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"math/big"
	"slices"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// A validator applies subschemas to a document in a fixed order, and stops at the first violation.
type validator struct {
	budget
	scope []*node // the entered nodes that have dynamic anchors
	key   []byte
}

// evaluated marks the items of an array, or the sorted properties of an object, that a subschema has checked.
// It is nil unless unevaluatedItems or unevaluatedProperties needs it.
type evaluated []bool

func (e evaluated) mark(i int) {
	if e != nil {
		e[i] = true
	}
}

func outOfSteps() *violation { return overLimit("validation takes too many steps") }

// validate checks a value. If it is valid, what n evaluated is added to outer.
func (v *validator) validate(n *node, value any, outer evaluated) *violation {
	if n == nil {
		return nil
	}
	var seen evaluated
	if outer != nil || n.unevaluatedProperties != nil || n.unevaluatedItems != nil {
		object, _ := value.(map[string]any)
		array, _ := value.([]any)
		seen = make(evaluated, len(object)+len(array))
	}
	if !v.enter(1 + len(seen)/4) {
		return outOfSteps()
	}
	entered := len(v.scope)
	if len(n.anchors) > 0 {
		v.scope = append(v.scope, n)
	}
	err := v.keywords(n, value, seen)
	v.scope = v.scope[:entered]
	v.leave()
	if err == nil {
		for i := range outer {
			outer[i] = outer[i] || seen[i]
		}
	}
	return err
}

func (v *validator) keywords(n *node, value any, seen evaluated) *violation {
	t := typeOf(value)
	switch {
	case n.isFalse():
		return violationf("the schema allows no value here")
	case n.types&t == 0:
		return wrongType(n.types, value)
	case n.enum != nil && (n.enum.types&t == 0 || !n.enum.keys[string(v.keyOf(value))]):
		return wrongValue(n.enum.values, value)
	}
	switch value := value.(type) {
	case map[string]any:
		return v.object(n, value, seen)
	case []any:
		return v.array(n, value, seen)
	}
	if err := v.assert(n, value, t); err != nil {
		return err
	}
	return v.combinators(n, value, nil)
}

// keyOf returns a buffer that is valid until the next call.
func (v *validator) keyOf(value any) []byte {
	v.key = appendKey(v.key[:0], value)
	if isContainer(value) {
		v.spend(len(v.key) / 4)
	}
	v.spend(len(v.key) / 256)
	return v.key
}

// assert lets the library check the keywords that have no subschemas.
func (v *validator) assert(n *node, value any, t typeSet) *violation {
	if n.asserted&t == 0 {
		return nil
	}
	// Only a URI has a reason to be that long: it can hold data.
	text, _ := value.(string)
	if format := n.assertions.Format; format != nil && len(text) > maxFormatBytes && format.Name != "uri" {
		return violationf("the string has %d bytes, and the limit for the format %s is %d", len(text), format.Name, maxFormatBytes)
	}
	if !v.spend(2 + assertionSteps(n.assertions, value)) {
		return outOfSteps()
	}
	if err, ok := errors.AsType[*lib.ValidationError](n.assertions.Validate(value)); ok {
		return libraryViolation(err.Causes[0].ErrorKind)
	}
	return nil
}

func assertionSteps(a *lib.Schema, value any) (steps int) {
	switch value := value.(type) {
	case map[string]any:
		return len(value)/4 + nameSteps(a.Required...)
	case json.Number:
		_, exponent := splitExponent(value)
		return 4 + (len(value)+max(exponent, -exponent))/8 + limitSteps(a)
	case string:
		if p, ok := a.Pattern.(*pattern); ok {
			steps += p.steps(value)
		}
		if a.Format != nil {
			steps += len(value) / 8
		}
		return steps + len(value)/64
	}
	return 0
}

// limitSteps is the cost of arithmetic with the numbers of a schema.
func limitSteps(a *lib.Schema) (steps int) {
	for _, limit := range []*big.Rat{a.Minimum, a.Maximum, a.ExclusiveMinimum, a.ExclusiveMaximum, a.MultipleOf} {
		if limit != nil {
			steps += 1 + (limit.Num().BitLen()+limit.Denom().BitLen())/64
		}
	}
	return steps
}

// nameSteps is the cost of looking up or sorting names.
func nameSteps(names ...string) (steps int) {
	for _, name := range names {
		steps += 1 + len(name)/128
	}
	return steps
}

func (v *validator) object(n *node, object map[string]any, seen evaluated) *violation {
	// Tags such as "kind": {"const": "circle"} come first. They rule out the wrong alternatives of a recursive oneOf
	// before those descend, which would take exponential time.
	v.spend(nameSteps(n.tags...) / 8)
	for _, name := range n.tags {
		if value, ok := object[name]; ok {
			if err := v.validate(n.properties[name], value, nil); err != nil {
				return err.inField(name)
			}
		}
	}
	if err := v.assert(n, object, objectType); err != nil {
		return err
	}
	var names []string
	if len(n.properties)+len(n.patternProperties) > 0 || cmp.Or(n.additionalProperties, n.unevaluatedProperties, n.propertyNames) != nil {
		names = sortedKeys(object)
		v.spend(nameSteps(names...))
	}
	for i, name := range names {
		checked, err := v.property(n, name, object[name])
		if err != nil {
			return err.inField(name)
		}
		if checked {
			seen.mark(i)
		}
	}
	if err := v.dependencies(n, object, seen); err != nil {
		return err
	}
	if err := v.combinators(n, object, seen); err != nil || n.unevaluatedProperties == nil {
		return err
	}
	for i, name := range names {
		if !seen[i] {
			if err := v.additionalProperty(n.unevaluatedProperties, object[name]); err != nil {
				return err.inField(name)
			}
			seen.mark(i)
		}
	}
	return nil
}

func (v *validator) property(n *node, name string, value any) (checked bool, err *violation) {
	if n.propertyNames != nil {
		if err := v.validate(n.propertyNames, name, nil); err != nil {
			return false, violationf("invalid property name: %s", err)
		}
	}
	declared, checked := n.properties[name]
	if err := v.validate(declared, value, nil); err != nil {
		return false, err
	}
	for _, p := range n.patternProperties {
		if !v.spend(p.pattern.steps(name)) {
			return false, outOfSteps()
		}
		if p.pattern.MatchString(name) {
			if err := v.validate(p.schema, value, nil); err != nil {
				return false, err
			}
			checked = true
		}
	}
	if checked || n.additionalProperties == nil {
		return checked, nil
	}
	return true, v.additionalProperty(n.additionalProperties, value)
}

func (v *validator) additionalProperty(n *node, value any) *violation {
	if n.isFalse() {
		return violationf("the property is not in the schema, which allows no additional properties")
	}
	return v.validate(n, value, nil)
}

func (v *validator) dependencies(n *node, object map[string]any, seen evaluated) *violation {
	for _, d := range n.dependencies {
		v.spend(nameSteps(d.name))
		if _, ok := object[d.name]; !ok {
			continue
		}
		v.spend(nameSteps(d.required...))
		for _, name := range d.required {
			if _, ok := object[name]; !ok {
				return missingDependency(d.name, name)
			}
		}
		if err := v.validate(d.schema, object, seen); err != nil {
			return err
		}
	}
	return nil
}

func (v *validator) array(n *node, array []any, seen evaluated) *violation {
	if err := v.assert(n, array, arrayType); err != nil {
		return err
	}
	for i := 0; i < len(array) && n.item(i) != nil; i++ {
		if err := v.validate(n.item(i), array[i], nil); err != nil {
			return err.inItem(i)
		}
		seen.mark(i)
	}
	if err := v.uniqueItems(n, array); err != nil {
		return err
	}
	if err := v.contains(n, array, seen); err != nil {
		return err
	}
	if err := v.combinators(n, array, seen); err != nil || n.unevaluatedItems == nil {
		return err
	}
	for i, item := range array {
		if !seen[i] {
			if err := v.validate(n.unevaluatedItems, item, nil); err != nil {
				return err.inItem(i)
			}
			seen.mark(i)
		}
	}
	return nil
}

func (v *validator) uniqueItems(n *node, array []any) *violation {
	if !n.uniqueItems || len(array) < 2 {
		return nil
	}
	indexes := map[string]int{}
	for i := 0; i < len(array) && v.spend(3); i++ {
		key := string(v.keyOf(array[i]))
		if first, ok := indexes[key]; ok {
			return duplicateItem(first, i)
		}
		indexes[key] = i
	}
	return nil
}

func (v *validator) contains(n *node, array []any, seen evaluated) *violation {
	if n.contains == nil {
		return nil
	}
	matches := 0
	for i := 0; i < len(array) && !v.exhausted(); i++ {
		if v.validate(n.contains, array[i], nil) == nil {
			if matches++; n.containsEvaluates {
				seen.mark(i)
			}
		}
	}
	switch {
	case matches < n.minContains:
		return violationf(`the number of items that match "contains" is %d, and the minimum is %d`, matches, n.minContains)
	case n.maxContains != nil && matches > *n.maxContains:
		return violationf(`the number of items that match "contains" is %d, and the maximum is %d`, matches, *n.maxContains)
	}
	return nil
}

func (v *validator) combinators(n *node, value any, seen evaluated) *violation {
	for _, sub := range n.allOf {
		if err := v.validate(sub, value, seen); err != nil {
			return err
		}
	}
	if n.dynamicRef != nil {
		v.spend(len(v.scope) / 4)
		if err := v.validate(n.dynamicRef.resolve(v.scope), value, seen); err != nil {
			return err
		}
	}
	if err := v.alternatives(n.anyOf, false, value, seen); err != nil {
		return err
	}
	if err := v.alternatives(n.oneOf, true, value, seen); err != nil {
		return err
	}
	switch {
	case n.not != nil && v.validate(n.not, value, nil) == nil:
		return violationf(`the value matches the schema in "not"`)
	case n.when == nil:
		return nil
	case v.validate(n.when, value, seen) == nil:
		return v.validate(n.then, value, seen)
	}
	return v.validate(n.orElse, value, seen)
}

// alternatives checks anyOf or, if exclusive, oneOf.
func (v *validator) alternatives(subs []*node, exclusive bool, value any, seen evaluated) *violation {
	var closest *violation
	match := -1
	for i, sub := range subs {
		switch err := v.validate(sub, value, seen); {
		case v.exhausted():
			return outOfSteps()
		case err != nil:
			closest = closer(closest, err)
		case !exclusive && seen == nil:
			return nil
		case exclusive && match >= 0:
			return violationf("the value matches alternatives %d and %d of oneOf, and must match only one", match, i)
		default:
			match = i
		}
	}
	if match >= 0 {
		return nil
	}
	return closest
}

// closer returns the violation of the alternative that the value was more likely meant for.
// If both expect a type, or both a value, at the same path, it lists what either accepts.
func closer(a, b *violation) *violation {
	switch {
	case a == nil || b.progress() > a.progress():
		return b
	case !slices.Equal(a.path, b.path):
	case a.types != 0 && b.types != 0:
		a.types |= b.types
		a.args[0] = a.types
	case a.values != nil && len(a.values) <= maxListedValues:
		for _, value := range b.values[:min(len(b.values), maxListedValues+1)] {
			if isContainer(value) || !slices.Contains(a.values, value) {
				a.values = append(slices.Clip(a.values), value)
			}
		}
		a.args[0] = choices(a.values)
	}
	return a
}

// progress ranks how far an alternative matched. A wrong type or a wrong tag suggests that another one was meant.
func (v *violation) progress() int {
	switch depth := len(v.path); {
	case depth == 0 && v.types != 0:
		return 0
	case depth <= 1 && v.tag:
		return 1
	default:
		return 2 + depth
	}
}
