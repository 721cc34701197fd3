package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/api/client" //lint:ignore SA1019 the test checks that it gains no operations
	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/registry"
)

// description is what the tests look at of openapi.yaml.
type description struct {
	OpenAPI string                          `yaml:"openapi"`
	Paths   map[string]map[string]yaml.Node `yaml:"paths"`
	Parts   struct {
		Schemas  map[string]yaml.Node  `yaml:"schemas"`
		Problems map[string]problemDoc `yaml:"x-problems"`
	} `yaml:"components"`
	Tags []struct{ Name string } `yaml:"tags"`
}

type problemDoc struct {
	Description string
	Status      int
	Title       string
	Retryable   bool
	Outcome     problem.Outcome
}

type operation struct {
	OperationID string   `yaml:"operationId"`
	Tags        []string `yaml:"tags"`
	Summary     string   `yaml:"summary"`
	Parameters  []yaml.Node
	RequestBody yaml.Node            `yaml:"requestBody"`
	Responses   map[string]yaml.Node `yaml:"responses"`
}

// parsedYAML maps a file's name to its root, because many tests read openapi.yaml.
var parsedYAML sync.Map

// ReadYAML returns the root of a YAML or JSON file. Callers must not change it.
func ReadYAML(t testing.TB, file string) *yaml.Node {
	t.Helper()
	if root, ok := parsedYAML.Load(file); ok {
		return root.(*yaml.Node)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	parsedYAML.Store(file, document.Content[0])
	return document.Content[0]
}

func readDescription(t testing.TB) description {
	t.Helper()
	var d description
	if err := ReadYAML(t, "../openapi.yaml").Decode(&d); err != nil {
		t.Fatal(err)
	}
	return d
}

// eachOperation visits every operation as "METHOD /path".
func (d description) eachOperation(t testing.TB, visit func(route string, op operation)) {
	t.Helper()
	for path, item := range d.Paths {
		for method, node := range item {
			if method == "parameters" {
				continue
			}
			var op operation
			if err := node.Decode(&op); err != nil {
				t.Fatalf("%s %s: %v", method, path, err)
			}
			visit(strings.ToUpper(method)+" "+path, op)
		}
	}
}

// Every route of the router is described, and everything described is a route.
// HEAD goes without saying: it works wherever GET does.
//
//test:quick
func TestRoutesAreDescribed(t *testing.T) {
	var described []string
	readDescription(t).eachOperation(t, func(route string, _ operation) {
		if _, path, _ := strings.Cut(route, " "); registry.Owns(path) { // see that package's TestRoutesAreDescribed
			return
		}
		described = append(described, route)
		if path, ok := strings.CutPrefix(route, "GET "); ok {
			described = append(described, "HEAD "+path)
		}
	})
	slices.Sort(described)
	described = slices.Compact(described)
	if diff := cmp.Diff(described, slices.Sorted(maps.Keys(routeAccess(t)))); diff != "" {
		t.Errorf("openapi.yaml (-) and the router (+) differ:\n%s", diff)
	}
}

// The problem table, ErrorCode and x-problems say the same.
//
//test:quick
func TestCodesAreDescribed(t *testing.T) {
	d := readDescription(t)
	var schema struct{ Enum []string }
	node := d.Parts.Schemas["ErrorCode"]
	if err := node.Decode(&schema); err != nil {
		t.Fatal(err)
	}
	var codes []string
	table := make(map[string]problemDoc)
	for _, r := range problem.Table {
		codes = append(codes, r.Code)
		table[r.Code] = problemDoc{d.Parts.Problems[r.Code].Description, r.Status, r.Title, r.Retryable, r.Outcome}
	}
	slices.Sort(codes)
	slices.Sort(schema.Enum)
	if diff := cmp.Diff(schema.Enum, codes); diff != "" {
		t.Errorf("ErrorCode (-) and problemTable (+) differ:\n%s", diff)
	}
	if diff := cmp.Diff(d.Parts.Problems, table); diff != "" {
		t.Errorf("x-problems (-) and problemTable (+) differ:\n%s", diff)
	}
}

// What generators, and readers, need of every operation.
func TestDescriptionIsComplete(t *testing.T) {
	d := readDescription(t)
	if !strings.HasPrefix(d.OpenAPI, "3.1") {
		t.Errorf("openapi: %s, want 3.1", d.OpenAPI)
	}
	ids := make(map[string]string)
	d.eachOperation(t, func(route string, op operation) {
		if other := ids[op.OperationID]; op.OperationID == "" || other != "" {
			t.Errorf("%s: operationId %q is missing or that of %s", route, op.OperationID, other)
		}
		ids[op.OperationID] = route
		if op.Summary == "" || len(op.Tags) != 1 {
			t.Errorf("%s: wants a summary and one tag", route)
		}
		for _, tag := range op.Tags {
			if !slices.ContainsFunc(d.Tags, func(t struct{ Name string }) bool { return t.Name == tag }) {
				t.Errorf("%s: tag %s is not declared", route, tag)
			}
		}
		checkStatuses(t, route, op)
	})
}

// checkStatuses holds that operations declare what any request can meet.
func checkStatuses(t *testing.T, route string, op operation) {
	t.Helper()
	want := []string{"400", "403", "429", "500", "503", "504"}
	if strings.Contains(route, "{topic}") {
		want = append(want, "404")
	}
	if op.RequestBody.Kind != 0 {
		want = append(want, "408", "413", "415")
	}
	_, path, _ := strings.Cut(route, " ")
	if opsPath(path) {
		want = nil
	}
	if registry.Owns(path) {
		want = []string{"default"}
	}
	if strings.HasPrefix(route, "PUT /v1/topics/{topic}") && strings.HasSuffix(route, "{topic}") {
		want = slices.DeleteFunc(want, func(s string) bool { return s == "404" }) // it creates
	}
	for _, status := range want {
		if _, ok := op.Responses[status]; !ok {
			t.Errorf("%s: status %s is not declared", route, status)
		}
	}
}

// References resolve, and every object that needs a description has one.
func TestDescriptionReferences(t *testing.T) {
	root := ReadYAML(t, "../openapi.yaml")
	used := make(map[string]bool)
	walkYAML(root, func(n *yaml.Node) {
		for i := 0; i+1 < len(n.Content); i += 2 {
			key, value := n.Content[i].Value, n.Content[i+1]
			if strings.ContainsAny(key, " ") {
				t.Errorf("line %d: the member %q is a piece of text: quote what it was cut from", value.Line, key)
			}
			if key != "$ref" {
				continue
			}
			used[value.Value] = true
			if lookup(root, strings.TrimPrefix(value.Value, "#/")) == nil {
				t.Errorf("line %d: %s does not resolve", value.Line, value.Value)
			}
		}
	})
	for _, kind := range []string{"parameters", "headers", "requestBodies", "responses", "schemas"} {
		list := lookup(root, "components/"+kind)
		for i := 0; i < len(list.Content); i += 2 {
			name, part := list.Content[i].Value, list.Content[i+1]
			if ref := "#/components/" + kind + "/" + name; !used[ref] && lookup(part, "deprecated") == nil {
				t.Errorf("line %d: %s is never used", part.Line, ref)
			}
			if kind != "schemas" && lookup(part, "description") == nil {
				t.Errorf("line %d: %s %s has no description", part.Line, kind, name)
			}
		}
	}
}

func walkYAML(n *yaml.Node, visit func(*yaml.Node)) {
	if n.Kind == yaml.MappingNode {
		visit(n)
	}
	for _, c := range n.Content {
		walkYAML(c, visit)
	}
}

func lookup(n *yaml.Node, path string) *yaml.Node {
	for _, name := range strings.Split(path, "/") {
		var next *yaml.Node
		for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
			if n.Content[i].Value == name {
				next = n.Content[i+1]
			}
		}
		if next == nil {
			return nil
		}
		n = next
	}
	return n
}

// What is served is what openapi.yaml says.
func TestServedDescriptionIsCurrent(t *testing.T) {
	fresh := t.TempDir() + "/openapi.json"
	out, err := exec.Command("go", "run", "./gen/specjson", "../openapi.yaml", fresh).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(fresh)
	if err != nil {
		t.Fatal(err)
	}
	if string(text) != string(gen.Spec) {
		t.Error("api/gen/openapi.json is stale: run make gen")
	}
}

// The generated types know each code, so they were made from this openapi.yaml.
func TestGeneratedCodeIsCurrent(t *testing.T) {
	text, err := os.ReadFile("gen/control.gen.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range problem.Table {
		if !strings.Contains(string(text), fmt.Sprintf("ErrorCode = %q", r.Code)) {
			t.Errorf("api/gen/control.gen.go lacks the code %s: run make gen", r.Code)
		}
	}
}

// The generated packages are released: their interfaces, which programs may implement, must not grow.
func TestGeneratedOperationsAreFrozen(t *testing.T) {
	for typ, want := range map[reflect.Type]int{
		reflect.TypeFor[gen.StrictServerInterface](): 54,
		reflect.TypeFor[client.ClientInterface]():    111,
	} {
		if typ.NumMethod() != want {
			t.Errorf("%s has %d methods, want %d: restore include-operation-ids in its config.yaml", typ, typ.NumMethod(), want)
		}
	}
}

// The tests in this file check what openapi-generator needs. "make clients" runs the generator itself.

func servedSpec(t *testing.T) *yaml.Node {
	t.Helper()
	return ReadYAML(t, "gen/openapi.json")
}

// A generated client sends credentials only to operations that declare them.
func TestSpecDeclaresAuthentication(t *testing.T) {
	var spec struct {
		Security   []map[string][]string
		Components struct {
			SecuritySchemes map[string]struct{ Type, Scheme string }
		}
	}
	if err := json.Unmarshal(gen.Spec, &spec); err != nil {
		t.Fatal(err)
	}
	var schemes []string
	for _, alternative := range spec.Security {
		for name := range alternative {
			s := spec.Components.SecuritySchemes[name]
			schemes = append(schemes, s.Type+" "+s.Scheme)
		}
	}
	if want := []string{"http bearer", "http basic"}; !slices.Equal(schemes, want) {
		t.Errorf("security offers %q, want %q", schemes, want)
	}
	routes := routeAccess(t)
	for path, item := range readDescription(t).Paths {
		for method, op := range item {
			if method == "parameters" {
				continue
			}
			a := routes[strings.ToUpper(method)+" "+path]
			if public := a.Public && a.Note == ""; public != (lookup(&op, "security") != nil) {
				t.Errorf("%s %s: exactly the operations that ignore credentials must have `security: []`", method, path)
			}
		}
	}
}

// An absolute URL would send the requests of /docs to another host.
func TestSpecServerIsRelative(t *testing.T) {
	for _, server := range lookup(servedSpec(t), "servers").Content {
		if url := lookup(server, "url").Value; url != "/" {
			t.Errorf("server URL %q, want /", url)
		}
	}
}

// The Go generator writes a function NewX for each schema X, and a method HasY for each optional field y.
func TestSpecNamesDoNotCollide(t *testing.T) {
	schemas := readDescription(t).Parts.Schemas
	for name, schema := range schemas {
		var object struct{ Properties map[string]any }
		if err := schema.Decode(&object); err != nil {
			t.Fatal(err)
		}
		for field := range object.Properties {
			if _, ok := object.Properties["has_"+field]; ok {
				t.Errorf("%s: the field has_%s collides with a method of the field %[2]s", name, field)
			}
		}
		if _, ok := schemas["New"+name]; ok {
			t.Errorf("schema New%s collides with the constructor of %[1]s: rename it, and keep its Go name with x-go-name", name)
		}
	}
}

// For a union, Java and Go send a type name as the parameter, and Python picks the wrong alternative.
func TestSpecHasNoUnions(t *testing.T) {
	walkYAML(servedSpec(t), func(n *yaml.Node) {
		for _, keyword := range []string{"anyOf", "oneOf"} {
			if lookup(n, keyword) != nil {
				t.Errorf("%s at column %d of openapi.json: use one schema with optional fields, or no type", keyword, n.Column)
			}
		}
		types := lookup(n, "type")
		if types != nil && types.Kind == yaml.SequenceNode && (len(types.Content) != 2 || types.Content[1].Value != "null") {
			t.Errorf("type list at column %d of openapi.json: only [T, 'null'] is safe", n.Column)
		}
	})
}
