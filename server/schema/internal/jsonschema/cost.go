package jsonschema

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net/url"
	"strconv"
	"strings"
)

// compileCost measures documents before the library sees them.
// Every object and boolean counts as a subschema, because a $ref can point anywhere.
type compileCost struct {
	values, subschemas, locationBytes, lookups, targetBytes, uniqueWork int

	targets map[string]string // the fragment of each $ref
	objects map[string]int    // the locationBytes of all objects with a key
	arrays  map[string]bool   // the keys of arrays
}

func newCompileCost() *compileCost {
	return &compileCost{targets: map[string]string{}, objects: map[string]int{}, arrays: map[string]bool{}}
}

func (c *compileCost) addDocument(location string, document any) error {
	if err := c.add(document, "", "", len(location)); err != nil {
		return err
	}
	// All targets are checked again for each document, since they may point into it.
	c.locationBytes += c.targetBytes / 4
	return c.checkTargets()
}

// checkTargets limits what the library processes twice: targets inside other targets, and item 0 if it is also spelled 00.
// It matches targets by key, which needs no resolution and can only overestimate.
func (c *compileCost) checkTargets() error {
	counted, total := map[string]bool{}, 0
	for _, fragment := range c.targets {
		key := ""
		for token := range strings.SplitSeq(fragment, "/") {
			if index, err := strconv.Atoi(token); c.arrays[key] && err == nil && token != strconv.Itoa(index) {
				return fmt.Errorf("$ref %s: write the array index as %d", shown{"#" + fragment}, index)
			}
			key = strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")
		}
		if !counted[key] {
			counted[key], total = true, total+c.objects[key]
		}
	}
	if total > maxAllLocations {
		return limitErrorf("the paths in its $ref targets add up to more than %d bytes; move nested targets to definitions", maxAllLocations)
	}
	return nil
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
		before := c.locationBytes
		location += len(stringField(value, "$id")) + len(stringField(value, "id"))
		for _, name := range sortedKeys(value) {
			if err := c.add(value[name], key, name, location+1+len(name)); err != nil {
				return err
			}
		}
		c.objects[key] += c.locationBytes - before
	case []any:
		c.arrays[key] = true
		before, containers := c.values, 0
		for i, item := range value {
			if err := c.add(item, key, strconv.Itoa(i), location+2); err != nil {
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
		if _, fragment, _ := strings.Cut(text, "#"); fragment != "" && c.targets[text] == "" {
			c.targets[text], _ = url.PathUnescape(fragment) // the library reports a bad escape
			c.targetBytes += len(fragment)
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
