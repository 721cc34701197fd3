package tidy

import (
	"go/ast"
	"os"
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

// packagesIn returns the folders that a variable of the Makefile names.
func packagesIn(t *testing.T, variable string) []string {
	t.Helper()
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^` + variable + ` *:= (.*)`).FindSubmatch(makefile)
	if line == nil {
		t.Fatalf("the Makefile has no %s", variable)
	}
	return strings.Fields(strings.ReplaceAll(string(line[1]), "./", ""))
}

// It accepts //test:norace in a package that "make race" omits as a whole, where it does no harm.
func TestMarkersAreInTheirPackages(t *testing.T) {
	raceNodes, longOnly, ownTarget := packagesIn(t, "RACE_NODES"), packagesIn(t, "LONG_ONLY"), packagesIn(t, "OWN_TARGET")
	for _, s := range sources(t) {
		in := func(lists ...[]string) bool { return slices.Contains(slices.Concat(lists...), s.dir()) }
		effective := map[string]bool{
			"quick": in([]string{"test/servertest"}, packagesIn(t, "LISTENERS")), "race": in(raceNodes),
			"norace": !in(raceNodes, ownTarget), "long": !in(longOnly, ownTarget),
		}
		for _, marker := range markersOf(t, s) {
			if !effective[marker] {
				t.Errorf("%s: //test:%s has no effect in this package; see Markers in docs/internals/TESTING.md", s.path, marker)
			}
		}
	}
}

// "make test-long" skips the quick scenarios by name, so neither a test of the same name nor a long form would ever run.
func TestQuickScenariosHideNoTest(t *testing.T) {
	longOnly := packagesIn(t, "LONG_ONLY")
	longForm := regexp.MustCompile(`\blong\.[A-Z]`)
	files := map[string][]string{} // by function name
	var quick []string
	for _, s := range sources(t) {
		if !slices.Contains(longOnly, s.dir()) {
			continue
		}
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			files[f.Name.Name] = append(files[f.Name.Name], s.path)
			if f.Doc == nil || !slices.ContainsFunc(f.Doc.List, func(c *ast.Comment) bool { return c.Text == "//test:quick" }) {
				continue
			}
			quick = append(quick, f.Name.Name)
			if longForm.Match(s.text[f.Pos()-s.file.FileStart : f.End()-s.file.FileStart]) {
				t.Errorf("%s: %s has a long form; remove //test:quick", s.path, f.Name)
			}
		}
	}
	for _, name := range quick {
		if len(files[name]) > 1 {
			t.Errorf("the quick scenario %s needs a name of its own, but is in %v", name, files[name])
		}
	}
}

// CI omits these tests by name in every package, so a second test of the same name would be omitted unnoticed.
func TestNightlyTestsExistOnce(t *testing.T) {
	list, err := os.ReadFile("../../.ci/nightly")
	if err != nil {
		t.Fatal(err)
	}
	all := sources(t)
	for _, name := range regexp.MustCompile(`(?m)^Test\w*`).FindAllString(string(list), -1) {
		count := 0
		for _, s := range all {
			count += strings.Count(string(s.text), "\nfunc "+name+"(")
		}
		if count != 1 {
			t.Errorf(".ci/nightly names %s, which is declared %d times", name, count)
		}
	}
}

// A feature is the first word of the file names in test/servertest.
func TestEveryFeatureHasMarkedScenarios(t *testing.T) {
	const many = 10 // scenarios; a smaller subject is part of some feature
	scenarios, markers := map[string]int{}, map[string][]string{}
	for _, s := range sources(t) {
		if s.dir() == "test/servertest" {
			feature, _, _ := strings.Cut(path.Base(s.path), "_")
			scenarios[feature] += strings.Count(string(s.text), "\nfunc Test")
			markers[feature] = append(markers[feature], markersOf(t, s)...)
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
