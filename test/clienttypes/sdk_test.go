package clienttypes

import (
	"path"
	"regexp"
	"slices"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

func TestPython(t *testing.T) {
	c := newChecker(t, "python")
	const dir = "api/sdk/python/src/chronik"
	ignored := regexp.MustCompile(`(?ms)""".*?"""|(^|\s)# [^\n]*`)
	c.checkGenerated(path.Join(dir, "types.py"), ignored,
		`(?m)^(?:class (\w+)\(TypedDict\):|(\w+) = TypedDict\()((?:\n(?: .*)?)*)`, `(?m)^ {4}(?: {4}")?(\w+)"?: `)
	c.checkCopies(language{dir, ignored, func(code, property string) bool {
		return matches(`"`+property+`"|[(, ]`+property+`=`, code) // a key, or a keyword argument
	}})
	c.checkEverySchemaIsListed()
}

func TestTypeScript(t *testing.T) {
	c := newChecker(t, "typescript")
	const dir = "api/sdk/typescript/src"
	ignored := regexp.MustCompile(`(?ms)/\*.*?\*/|(^|\s)// [^\n]*|^import [^\n]*`)
	c.checkGenerated(path.Join(dir, "wire.ts"), ignored, `(?ms)^ {8}(\w+)(): \{$(.*?)^ {8}\}`, `(?m)^ {12}(?:readonly )?(\w+)\??: `)
	c.checkCopies(language{dir, ignored, func(code, property string) bool {
		return matches(`\.`+property+`\b|"`+property+`"|[{,]\s*`+property+`\s*[,:=}]`, code) // an access, or a part of an object
	}})
	c.checkEverySchemaIsListed()
}

// checkGenerated compares the names of the properties in generated types. "make sdk" also compares their types and comments.
// A match of typePattern has the type's name in one of its first two groups, and its body in the third.
func (c *checker) checkGenerated(file string, ignored *regexp.Regexp, typePattern, fieldPattern string) {
	code, field := ignored.ReplaceAllString(read(c.T, file), ""), regexp.MustCompile(fieldPattern)
	var found []string
	for _, match := range regexp.MustCompile(typePattern).FindAllStringSubmatch(code, -1) {
		name := match[1] + match[2]
		o, ok := objectIn(c.spec.Components.Schemas[name], name)
		if !ok {
			continue // the generator has named a nested object
		}
		var fields []string
		for _, line := range field.FindAllStringSubmatch(match[3], -1) {
			fields = append(fields, line[1])
		}
		for _, property := range slices.Concat(sortedKeys(o.properties), fields) {
			if o.properties[property] == nil || !slices.Contains(fields, property) {
				c.Errorf("%s.%s differs between openapi.yaml and %s: run make sdk-gen", name, property, file)
			}
		}
		found = append(found, name)
	}
	for _, name := range []string{"Queue", "QueueSettings", "Schedule", "Topic"} {
		if !slices.Contains(found, name) {
			c.Errorf("%s has no type %s in the form that this test expects", file, name)
		}
	}
}

// checkEverySchemaIsListed requires a decision about each object that an operation sends or receives.
func (c *checker) checkEverySchemaIsListed() {
	unused := newExcuses(c.T, "unused", c.Unused)
	passed := newExcuses(c.T, "passed", []excuse{{c.Passed, "Its parts are passed on too."}})
	visited := map[string]bool{}
	var visit func(o object, route string)
	visit = func(o object, route string) {
		if visited[o.name] {
			return
		}
		visited[o.name] = true
		if c.Copied[o.name] == "" {
			if !passed.cover(o.name) && !unused.cover(o.name) {
				c.Errorf("%s uses the schema %s: list it under copied, passed or unused in %s", route, o.name, listFile)
			}
			return
		}
		for property, schema := range o.properties {
			if child, ok := o.child(property); ok && !schema.Value.ReadOnly && !c.omitted.needed[o.name+"."+property] {
				visit(child, route)
			}
		}
	}
	for route, item := range c.spec.Paths.Map() {
		if !slices.ContainsFunc(prefixesOf(route), unused.cover) {
			for _, o := range bodiesOf(route, item) {
				visit(o, route)
			}
		}
	}
	for name := range c.Copied {
		if !visited[name] {
			c.Errorf("%s: remove %s from copied, because no operation of the client uses it", listFile, name)
		}
	}
}

// prefixesOf returns a route and its parents.
func prefixesOf(route string) (prefixes []string) {
	for ; route != "/"; route = path.Dir(route) {
		prefixes = append(prefixes, route)
	}
	return prefixes
}

// bodiesOf returns the objects in the requests and responses of a route.
func bodiesOf(route string, item *openapi3.PathItem) (bodies []object) {
	add := func(content openapi3.Content) {
		for _, media := range content {
			if o, ok := objectIn(media.Schema, route); ok {
				bodies = append(bodies, o)
			}
		}
	}
	for _, operation := range item.Operations() {
		if operation.RequestBody != nil {
			add(operation.RequestBody.Value.Content)
		}
		for _, response := range operation.Responses.Map() {
			add(response.Value.Content)
		}
	}
	return bodies
}
