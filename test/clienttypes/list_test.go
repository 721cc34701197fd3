package clienttypes

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"go.yaml.in/yaml/v3"
)

const (
	root     = "../.."
	listFile = "test/clienttypes/testdata/clients.yaml"
)

// list is one client's section of listFile, which explains the fields.
type list struct {
	Structs map[string]string
	Copied  map[string]string
	Passed  string
	Unused  []excuse
	Omitted []excuse
	Foreign []excuse
}

type excuse struct{ Names, Reason string }

var loadSpec = sync.OnceValues(func() (*openapi3.T, error) {
	return openapi3.NewLoader().LoadFromFile(filepath.Join(root, "openapi.yaml"))
})

// checker compares one client with openapi.yaml.
type checker struct {
	*testing.T
	list
	spec    *openapi3.T
	omitted *excuses
}

func newChecker(t *testing.T, client string) *checker {
	t.Helper()
	spec, err := loadSpec()
	if err != nil {
		t.Fatal(err)
	}
	var lists map[string]list
	decoder := yaml.NewDecoder(strings.NewReader(read(t, listFile)))
	decoder.KnownFields(true)
	if err := decoder.Decode(&lists); err != nil {
		t.Fatal(err)
	}
	return &checker{t, lists[client], spec, newExcuses(t, "omitted", lists[client].Omitted)}
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// excuses are the names in one list of exceptions. Those that were not needed fail the test when it ends.
type excuses struct{ needed map[string]bool }

func newExcuses(t *testing.T, section string, entries []excuse) *excuses {
	e := &excuses{map[string]bool{}}
	for _, entry := range entries {
		if entry.Reason == "" {
			t.Errorf("%s: the entry %q of %s needs a reason", listFile, entry.Names, section)
		}
		for group := range strings.FieldsSeq(entry.Names) {
			end := strings.LastIndex(group, ".") + 1
			for name := range strings.SplitSeq(group[end:], ",") {
				e.needed[group[:end]+name] = false
			}
		}
	}
	t.Cleanup(func() {
		for _, name := range sortedKeys(e.needed) {
			if !e.needed[name] {
				t.Errorf("%s: remove %s from %s, because it no longer applies", listFile, name, section)
			}
		}
	})
	return e
}

func (e *excuses) cover(name string) bool {
	_, listed := e.needed[name]
	if listed {
		e.needed[name] = true
	}
	return listed
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// object is a schema with properties.
type object struct {
	name       string // for one without a name, that of its parent and its property, as in Transaction.partitions
	properties openapi3.Schemas
}

// objectIn returns the object that a schema is, or that it is a list or map of. name applies if that has none.
func objectIn(ref *openapi3.SchemaRef, name string) (o object, ok bool) {
	if ref == nil {
		return o, false
	}
	if ref.Ref != "" {
		name = path.Base(ref.Ref)
	}
	switch schema := ref.Value; {
	case len(schema.Properties) > 0:
		return object{name, schema.Properties}, true
	case schema.Items != nil:
		return objectIn(schema.Items, name)
	default:
		return objectIn(schema.AdditionalProperties.Schema, name)
	}
}

func (o object) child(property string) (object, bool) {
	return objectIn(o.properties[property], o.name+"."+property)
}

// object returns the object with a name from listFile.
func (c *checker) object(name string) object {
	c.Helper()
	schema, property, nested := strings.Cut(name, ".")
	o, ok := objectIn(c.spec.Components.Schemas[schema], schema)
	if ok && nested {
		o, ok = o.child(property)
	}
	if !ok {
		c.Errorf("%s: openapi.yaml has no schema %s with properties", listFile, name)
	}
	return o
}

// require checks that a holder, which is a struct or a copied schema, has each property or is listed as omitting it.
// A request needs no read-only property.
func (c *checker) require(holder string, o object, where string, has func(property string) bool) {
	c.Helper()
	for _, property := range sortedKeys(o.properties) {
		if !o.properties[property].Value.ReadOnly && !has(property) && !c.omitted.cover(holder+"."+property) {
			c.Errorf("%s.%s is missing in %s: add it, or list %s.%s under omitted in %s", o.name, property, where, holder, property, listFile)
		}
	}
}

// language says how to find the properties that hand-written code handles.
type language struct {
	dir      string
	ignored  *regexp.Regexp // comments and imports
	mentions func(code, property string) bool
}

// checkCopies requires that the files that copy a schema's fields name each of them.
func (c *checker) checkCopies(l language) {
	for _, name := range sortedKeys(c.Copied) {
		var code string
		for file := range strings.FieldsSeq(c.Copied[name]) {
			code += l.ignored.ReplaceAllString(read(c.T, path.Join(l.dir, file)), "")
		}
		c.require(name, c.object(name), path.Join(l.dir, c.Copied[name]), func(property string) bool { return l.mentions(code, property) })
	}
}

func matches(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }
