package tidy

import (
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// markersOf returns the markers on a file's tests. It reports those that the Makefile would miss.
func markersOf(t *testing.T, s source) (markers []string) {
	t.Helper()
	aboveTest := map[*ast.CommentGroup]bool{}
	for _, decl := range s.file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && s.test() && strings.HasPrefix(f.Name.Name, "Test") {
			aboveTest[f.Doc] = true
		}
	}
	intended := regexp.MustCompile(`(?i)^//(test:|\s+test:\s*\w+$)`)
	for _, group := range s.file.Comments {
		for _, c := range group.List {
			if !intended.MatchString(c.Text) {
				continue
			}
			if !aboveTest[group] || !slices.Contains([]string{"//test:quick", "//test:race", "//test:norace", "//test:long"}, c.Text) {
				t.Errorf("%s:%d: write //test:quick, //test:race, //test:norace or //test:long directly above a test", s.path, s.line(c.Pos()))
			}
			markers = append(markers, strings.TrimPrefix(c.Text, "//test:"))
		}
	}
	return markers
}

// A feature is the first word of the file names in test/servertest.
func TestEveryFeatureHasMarkedScenarios(t *testing.T) {
	const many = 10 // scenarios; a smaller subject is part of some feature
	scenarios, markers := map[string]int{}, map[string][]string{}
	for _, s := range sources(t) {
		found := markersOf(t, s)
		if s.dir() == "test/servertest" {
			feature, _, _ := strings.Cut(path.Base(s.path), "_")
			scenarios[feature] += strings.Count(string(s.text), "\nfunc Test")
			markers[feature] = append(markers[feature], found...)
		} else if slices.Contains(found, "quick") {
			t.Errorf("%s: //test:quick has an effect only in test/servertest", s.path)
		}
	}
	for feature, count := range scenarios {
		for _, marker := range []string{"quick", "race"} {
			if count >= many && !slices.Contains(markers[feature], marker) {
				t.Errorf("mark a few of the %d scenarios in test/servertest/%s_* with //test:%s", count, feature, marker)
			}
		}
	}
}

// If a package has tests of its own and external tests that start a node, Go compiles every package between the two again.
func TestNodeTestsRecompileLittle(t *testing.T) {
	nearTheNode := []string{"api", "kafka", "server/client", "server/internal/mirror/aclsync", "test/servertest"}
	internal, startsNodes := map[string]bool{}, map[string]bool{}
	for _, s := range sources(t) {
		if strings.HasSuffix(s.file.Name.Name, "_test") {
			startsNodes[s.dir()] = startsNodes[s.dir()] || strings.Contains(string(s.text), module+`/test/servertest"`)
		} else if s.test() {
			internal[s.dir()] = true
		}
	}
	for dir := range internal {
		if startsNodes[dir] && !slices.Contains(nearTheNode, dir) {
			t.Errorf("%s: move the tests that start a node to test/servertest, or to a folder of their own", dir)
		}
	}
}
