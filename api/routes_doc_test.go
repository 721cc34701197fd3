package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/manual"
)

// needs describes the permissions that a route requires.
func (a access) needs() string {
	text := "authentication"
	switch {
	case a.public:
		text = "nothing"
	case a.admin:
		text = "the `admin` role"
	case a.op != 0:
		text = a.op.String() + " on the " + strings.ToLower(a.on.String())
	}
	if a.note != "" {
		text += "; " + a.note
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
			rows = append(rows, row{method, pattern, a.needs()})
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
