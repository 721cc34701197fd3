package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

// extract writes the sample module to dir, after replacing pairs of old and new text.
func extract(t *testing.T, dir string, edits ...string) {
	t.Helper()
	text, err := os.ReadFile("testdata/module.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(edits); i += 2 {
		if !strings.Contains(string(text), edits[i]) {
			t.Fatalf("the sample module has no %q", edits[i])
		}
	}
	files, err := txtar.FS(txtar.Parse([]byte(strings.NewReplacer(edits...).Replace(string(text)))))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
}

func TestCheck(t *testing.T) {
	released, dir := t.TempDir(), t.TempDir()
	extract(t, released)
	if err := record(released, dir); err != nil {
		t.Fatal(err)
	}
	const (
		point   = "type Point struct{ X, Y int }"
		alias   = "type Point = impl.Pair"
		change  = `changes: ["lib: Version: value changed from 2 to 3"]`
		excused = "- {reason: a new format version, " + change + "}"
	)
	for _, c := range []struct {
		name       string
		edits      []string
		exceptions string
		want       string // part of the error; empty if the check passes
	}{
		{"unchanged", nil, "", ""},
		{"function added", []string{"func private", "func Public"}, "", ""},
		{"internal function removed", []string{"func Unreachable() {}", ""}, "", ""},
		{"private field changed", []string{"buffer []byte", "index map[int]int"}, "", ""},
		{"function removed", []string{"func Open", "func open"}, "", "lib: Open: removed"},
		{"package removed", []string{"extra/extra.go", "other/extra.go"}, "", "extra: package removed"},
		{"field removed", []string{"X, Y int }", "X int }"}, "", "Point.Y: removed"},
		{"promoted method removed", []string{"Sync()", "sync()"}, "", "Sync"},
		{"generic method removed", []string{"Has(", "has("}, "", "Has: removed"},
		{"reachable internal field removed", []string{"Size int", ""}, "", "Options.Size: removed"},
		{"interface grown", []string{"io.Closer", "io.ReadCloser"}, "", "Read: added"},
		{"embedded interface removed", []string{"io.Closer", ""}, "", "Store.Close: removed"},
		{"no longer comparable", []string{"X, Y int }", "X, Y int; f func() }"}, "", "old is comparable"},
		{"constant changed", []string{"0.1", "0.2"}, "", "Ratio: value changed"},
		{"type moved", []string{point, alias}, "", ""},
		{"type moved without a field", []string{point, alias, "Y, X int", "X int"}, "", "Point.Y: removed"},
		{"internal package moved", []string{"internal/impl", "internal/group/impl"}, "", ""},
		{"internal package and type moved", []string{"internal/impl", "internal/group/impl", point, alias}, "", ""},
		{"internal package moved without a field", []string{"internal/impl", "internal/group/impl", "Size int", ""}, "", "Options.Size: removed"},
		{"types merged into a new one", []string{point, alias, "type Size struct{ Y, X int }", "type Size = impl.Pair"}, "", "Size: changed"},
		{"types merged", []string{point, "type Point = impl.Options", "Size int", "Size, X, Y int"}, "", "Point: changed"},

		{"exception", []string{"uint8 = 2", "uint8 = 3"}, excused, ""},
		{"exception hides nothing else", []string{"uint8 = 2", "uint8 = 3", "0.1", "0.2"}, excused, "Ratio: value changed"},
		{"exception without a reason", []string{"uint8 = 2", "uint8 = 3"}, "- {" + change + "}", "needs a reason"},
		{"stale exception", nil, excused, "stale exception"},

		{"route added", []string{"paths:", "paths:\n  /new: {get: {responses: {'204': {description: ok}}}}"}, "", ""},
		{"error code added", []string{"gone, busy", "gone, busy, full"}, "", ""},
		{"route removed", []string{"/topics:", "/other:"}, "", "GET /topics: API path removed"},
		{"deprecated route removed", []string{"delete:", "put:"}, "", "DELETE /topics: API removed"},
		{"operation renamed", []string{"listTopics", "getTopics"}, "", "listTopics"},
		{"parameter removed", []string{"name: limit", "name: max"}, "", "`limit`"},
		{"parameter required", []string{"in: query", "in: query, required: true"}, "", "became required"},
		{"default changed", []string{"default: 10", "default: 5"}, "", "default"},
		{"response field removed", []string{"next: {type: string}", ""}, "", "`next`"},
		{"response header removed", []string{"ETag", "Other"}, "", "ETag"},
		{"error code removed", []string{"gone, busy", "gone"}, "", "`busy`"},
		{"state added", []string{"up, down", "up, down, slow"}, "", "`slow`"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			extract(t, root, c.edits...)
			if err := os.WriteFile(filepath.Join(dir, exceptionsFile), []byte(c.exceptions), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := check(root, dir); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
