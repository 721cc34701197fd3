package jsonschema

import (
	"encoding/json"
	"math/big"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// keywordSteps estimates the library's work for the keywords of n. Subschemas and enums are charged separately.
func keywordSteps(n *node, value any, depth int) int {
	a, steps := n.assertions, 0
	if n.searchesScope {
		steps += depth / 8
	}
	switch value := value.(type) {
	case json.Number:
		steps += valueSteps(value) + limitSteps(a)
	case string:
		steps += len(value) / 256
		if p, ok := a.Pattern.(*pattern); ok {
			steps += p.steps(value)
		}
		if a.Format != nil {
			steps += len(value) / 16
		}
	case []any:
		steps += len(value) / 2
		if n.uniqueItems {
			steps += uniqueSteps(value)
		}
	case map[string]any:
		steps += nameSteps(a.Required...)
		for _, d := range n.dependencies {
			steps += nameSteps(d.name) + nameSteps(d.required...)
		}
		for name := range value {
			steps += nameSteps(name)
			for i := 0; i < len(n.patternProperties) && steps <= maxSteps; i++ {
				steps += n.patternProperties[i].pattern.steps(name)
			}
		}
	}
	return steps
}

// valueSteps is the cost of hashing a value, or of comparing it with another.
func valueSteps(value any) (steps int) {
	switch value := value.(type) {
	case json.Number:
		_, exponent := splitExponent(value)
		return 1 + (len(value)+max(exponent, -exponent))/16
	case string:
		return len(value) / 256
	case []any:
		for _, item := range value {
			steps += 1 + valueSteps(item)
		}
	case map[string]any:
		for name, field := range value {
			steps += nameSteps(name) + valueSteps(field)
		}
	}
	return steps
}

// uniqueSteps counts the pairs that the library compares: all in a short array, and otherwise those with equal hashes.
func uniqueSteps(array []any) int {
	steps := valueSteps(array)
	if len(array) <= 20 {
		return steps * (1 + len(array)/4)
	}
	seen, collisions := map[string]bool{}, map[string]int{}
	for _, item := range array {
		// Few different scalars collide, and the library stops at the first duplicate.
		if isContainer(item) && steps <= maxSteps {
			key := string(appendKey(nil, item))
			if seen[key] {
				break
			}
			seen[key] = true
			input := string(appendHashInput(nil, item))
			steps += (1 + collisions[input]) * valueSteps(item)
			collisions[input]++
		}
	}
	return steps
}

// appendHashInput appends what the library hashes. It has no signs or lengths, so a document can make all items collide.
func appendHashInput(dst []byte, value any) []byte {
	switch value := value.(type) {
	case map[string]any:
		dst = append(dst, 0)
		for _, name := range sortedKeys(value) {
			dst = appendHashInput(appendHashInput(dst, name), value[name])
		}
		return dst
	case []any:
		dst = append(dst, 1)
		for _, item := range value {
			dst = appendHashInput(dst, item)
		}
		return dst
	case bool:
		if value {
			return append(dst, 3, 1)
		}
		return append(dst, 3, 0)
	case string:
		return append(append(dst, 4), value...)
	case json.Number:
		number, _ := new(big.Rat).SetString(string(value))
		return append(append(append(dst, 5), number.Num().Bytes()...), number.Denom().Bytes()...)
	}
	return append(dst, 2)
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

// keyOf returns the key of a value in an enum.
func (b *budget) keyOf(value any) string {
	b.spend(valueSteps(value))
	return string(appendKey(nil, value))
}

// checkFormatSize exempts URIs, which can hold data.
func checkFormatSize(format *lib.Format, value any) *violation {
	if text, _ := value.(string); format != nil && len(text) > maxFormatBytes && format.Name != "uri" {
		return overLimit("the string has %d bytes, and the limit for the format %s is %d", len(text), format.Name, maxFormatBytes)
	}
	return nil
}
