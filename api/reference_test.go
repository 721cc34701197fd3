package api

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/test/manual"
)

// docs/reference/ERRORS.md lists every code of problem.Table with its description from openapi.yaml.
func TestReferenceErrors(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var spec struct {
		Components struct {
			Problems map[string]struct{ Description string } `yaml:"x-problems"`
		}
	}
	if err := yaml.Unmarshal(text, &spec); err != nil {
		t.Fatal(err)
	}
	rows := slices.SortedFunc(slices.Values(problem.Table[:]), func(a, b problem.Row) int {
		return cmp.Or(cmp.Compare(a.Status, b.Status), cmp.Compare(a.Code, b.Code))
	})
	var table strings.Builder
	table.WriteString("| Code | Status | Title | Retryable | Cause and remedy |\n|-|-|-|-|-|\n")
	for _, r := range rows {
		remedy := spec.Components.Problems[r.Code].Description
		if remedy == "" || strings.ContainsAny(remedy, "|\n") {
			t.Errorf("openapi.yaml: components.x-problems.%s needs a description that fits a table cell, has %q", r.Code, remedy)
		}
		retryable := "no"
		if r.Retryable {
			retryable = "yes"
		}
		if r.Outcome == problem.Unknown {
			retryable += ", outcome `unknown`"
		}
		fmt.Fprintf(&table, "| `%s` | %d | %s | %s | %s |\n", r.Code, r.Status, r.Title, retryable, remedy)
	}
	manual.CheckSection(t, "../docs/reference/ERRORS.md", "codes", table.String())
}

// needs describes the permissions that a route requires.
func needs(a authz.Access) string {
	text := "authentication"
	switch {
	case a.Public:
		text = "nothing"
	case a.Admin:
		text = "the `admin` role"
	case a.Op != 0:
		text = a.Op.String() + " on the " + strings.ToLower(a.On.String())
	}
	if a.Note != "" {
		text += "; " + a.Note
	}
	return text
}

// docs/reference/PERMISSIONS.md lists every route with the permissions that it requires.
func TestReferenceRoutePermissions(t *testing.T) {
	t.Parallel()
	type row struct{ method, pattern, needs string }
	var rows []row
	for route, a := range routeAccess(t) {
		if method, pattern, _ := strings.Cut(route, " "); method != http.MethodHead { // the same as GET
			rows = append(rows, row{method, pattern, needs(a)})
		}
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Or(cmp.Compare(a.pattern, b.pattern), cmp.Compare(a.method, b.method)) })
	var b strings.Builder
	b.WriteString("| Route | Requires |\n|-|-|\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "| `%s %s` | %s |\n", r.method, r.pattern, r.needs)
	}
	manual.CheckSection(t, "../docs/reference/PERMISSIONS.md", "routes", b.String())
}
