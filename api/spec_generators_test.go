package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/api/gen"
)

// The tests in this file check what openapi-generator needs. "make clients" runs the generator itself.

func servedSpec(t *testing.T) *yaml.Node {
	t.Helper()
	var root yaml.Node
	if err := yaml.Unmarshal(gen.Spec, &root); err != nil {
		t.Fatal(err)
	}
	return root.Content[0]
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
			if public := a.public && a.note == ""; public != (lookup(&op, "security") != nil) {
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

// The Go generator writes a function NewX for each schema X.
func TestSpecNamesDoNotCollide(t *testing.T) {
	schemas := readDescription(t).Parts.Schemas
	for name := range schemas {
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
