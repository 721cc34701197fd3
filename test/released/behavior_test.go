package released

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/test/long"
)

// TestReleasedBehavior runs the tests of the release CHRONIK_RELEASE against the current code. Exactly those that
// testdata/differences-COMMIT.yaml lists must fail.
func TestReleasedBehavior(t *testing.T) {
	commit := os.Getenv("CHRONIK_RELEASE")
	if commit == "" {
		t.Skip("runs the tests of an earlier release: make behavior")
	}
	root, err := filepath.Abs("../..")
	must(t, err)
	r := release{commit: commit, root: root, node: filepath.Join(t.TempDir(), "chronik")}
	mustRun(t, root, "go", "build", "-buildvcs=false", "-o", r.node, "./server/chronik")
	t.Setenv("CHRONIK_BIN", r.node)
	t.Setenv("CHRONIK_TEST_DOCS", "1")

	const (
		allTests = `^(Test|Example|Fuzz)`
		manual   = `^Test(ReadmeWorks|TutorialWorks|ManualCommandsExist|Runbook|(Autoscaling|Backup|DamagedBackup|Operations|Security)Pages?)$`
	)
	suites := []struct {
		name string
		full bool // only the long form runs it
		run  func(*testing.T) results
	}{
		{"python", false, func(t *testing.T) results { return r.python(t, "tests", "README.md") }},
		{"manual", false, func(t *testing.T) results { return r.goTests(t, "server/chronik", manual) }},
		{"typescript", false, func(t *testing.T) results { return r.typescript(t, "test") }},
		{"go", false, func(t *testing.T) results { return r.goTests(t, "server/client", allTests) }},
		{"old-python", true, func(t *testing.T) results { return r.python(t, "tests", "README.md", "src") }},
		{"old-typescript", true, func(t *testing.T) results { return r.typescript(t, "test", "src") }},
		{"old-go", true, func(t *testing.T) results { return r.oldGoClient(t, allTests) }},
	}
	intended := readDifferences(t, "testdata/differences-"+commit+".yaml")
	for _, suite := range suites {
		listed := intended[suite.name]
		delete(intended, suite.name)
		if suite.full && !long.Enabled() {
			continue
		}
		// One suite runs at a time, because each runs several tests at once and nodes have fixed timeouts.
		t.Run(suite.name, func(t *testing.T) {
			got := suite.run(t)
			t.Logf("%d tests, of which %d are listed as different", len(got), len(listed))
			for _, problem := range compare(got, listed) {
				t.Error(problem)
			}
		})
	}
	for name := range intended {
		t.Errorf("the list of differences names the suite %q, which does not exist", name)
	}
}

// release is an earlier release whose tests run against the checkout in root, and against its binary node.
type release struct{ commit, root, node string }

// extract returns a new directory with the files of the release.
func (r release) extract(t *testing.T) string {
	t.Helper()
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	if out, err := run(t, r.root, "git", "-c", "safe.directory=*", "archive", "-o", archive, r.commit); err != nil {
		t.Fatalf("this needs a clone with its whole history: %v %s", err, out)
	}
	mustRun(t, dir, "tar", "-xf", archive)
	return dir
}

// sdk returns a copy of a client's directory, in which the files and directories named by released are the release's.
func (r release) sdk(t *testing.T, client string, released []string) string {
	t.Helper()
	current, dir := filepath.Join(r.root, "api/sdk", client), filepath.Join(r.extract(t), "api/sdk", client)
	entries, err := os.ReadDir(current)
	must(t, err)
	for _, entry := range entries {
		if name := entry.Name(); !slices.Contains(released, name) {
			must(t, os.RemoveAll(filepath.Join(dir, name)))
			mustRun(t, current, "cp", "-R", name, dir)
		}
	}
	return dir
}

func (r release) python(t *testing.T, released ...string) results {
	dir, report := r.sdk(t, "python", released), filepath.Join(t.TempDir(), "report.xml")
	// A parameter of one test is a private function for Python 3.10. Without it, the whole file would fail to load.
	file := filepath.Join(dir, "tests/test_asyncio.py")
	source, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, []byte(strings.Replace(string(source), ", runtime.resolve_in_task]", "]", 1)), 0o600))
	out, err := run(t, dir, "./run", "test", "--junit-xml", report)
	return readJUnit(t, report, out, err)
}

func (r release) typescript(t *testing.T, released ...string) results {
	dir, report := r.sdk(t, "typescript", released), filepath.Join(t.TempDir(), "report.xml")
	// The first destination is that of the script's own reporter.
	const script = `./run test --test-reporter-destination=stdout --test-reporter=junit --test-reporter-destination="$0" test/*.test.mjs`
	out, err := run(t, dir, "bash", "-c", script, report)
	return readJUnit(t, report, out, err)
}

// junitSuite is an element of a JUnit report that contains tests.
type junitSuite struct {
	Suites []junitSuite `xml:"testsuite"`
	Cases  []struct {
		Name     string `xml:"name,attr"`
		Class    string `xml:"classname,attr"`
		Elements []struct {
			XMLName xml.Name
			Message string `xml:"message,attr"`
			Text    string `xml:",chardata"`
		} `xml:",any"`
	} `xml:"testcase"`
}

func (s junitSuite) addTo(got results) {
	for _, suite := range s.Suites {
		suite.addTo(got)
	}
	for _, c := range s.Cases {
		name := c.Name
		if c.Class != "test" { // Node.js gives all tests this class.
			name = strings.TrimPrefix(c.Class, "tests.") + "." + name
		}
		got[name] += ""
		for _, e := range c.Elements {
			if kind := e.XMLName.Local; kind == "failure" || kind == "error" || kind == "skipped" {
				got[name] += fmt.Sprintf("%s: %s\n%s\n", kind, e.Message, e.Text)
			}
		}
	}
}

// readJUnit returns the results in the report of a test runner, which has printed out and ended with exit.
func readJUnit(t *testing.T, report, out string, exit error) results {
	t.Helper()
	var suite junitSuite
	text, err := os.ReadFile(report)
	if err == nil {
		err = xml.Unmarshal(text, &suite)
	}
	got := results{}
	suite.addTo(got)
	// Both runners exit with 1 if tests fail. With any other error, the report may be incomplete.
	failed, ok := exit.(*exec.ExitError)
	if err != nil || exit != nil && !(ok && failed.ExitCode() == 1 && got.failures() > 0) {
		t.Fatalf("the tests did not run to their end (exit: %v, report: %v):\n%s", exit, err, out)
	}
	return got
}

// goTests runs those of the release's tests of a package that match pattern, with the current code of the package.
func (r release) goTests(t *testing.T, pkg, pattern string) results {
	dir, overlay := filepath.Join(r.extract(t), pkg), map[string]string{}
	for _, file := range glob(t, filepath.Join(r.root, pkg), "*_test.go") {
		overlay[file] = ""
	}
	for _, file := range glob(t, dir, "*_test.go") {
		overlay[filepath.Join(r.root, pkg, filepath.Base(file))] = file
	}
	return r.runGo(t, pkg, dir, pattern, overlay)
}

// oldGoClient runs the release's Go client and its tests under another import path, because the node uses the current client.
func (r release) oldGoClient(t *testing.T, pattern string) results {
	const pkg = "server/oldclient"
	dir, overlay := filepath.Join(r.extract(t), "server/client"), map[string]string{}
	for _, file := range glob(t, dir, "*.go") {
		source, err := os.ReadFile(file)
		must(t, err)
		must(t, os.WriteFile(file, bytes.ReplaceAll(source, []byte(`/server/client"`), []byte("/"+pkg+`"`)), 0o644))
		overlay[filepath.Join(r.root, pkg, filepath.Base(file))] = file
	}
	return r.runGo(t, pkg, dir, pattern, overlay)
}

// runGo compiles the tests of pkg with an overlay of files from dir, and runs them in dir, so that they read the release's
// manual. Each test has its own process, so that a panic fails only that test.
func (r release) runGo(t *testing.T, pkg, dir, pattern string, overlay map[string]string) results {
	binary, got := r.compile(t, pkg, dir, overlay)
	selected := regexp.MustCompile(pattern)
	maps.DeleteFunc(got, func(name, _ string) bool { return !selected.MatchString(name) })
	verdict := regexp.MustCompile(`(?m)^ *--- (PASS|FAIL|SKIP): (\S+) \(`)
	var mu sync.Mutex
	var tests errgroup.Group
	tests.SetLimit(4)
	for name := range strings.FieldsSeq(mustRun(t, dir, binary, "-test.list", pattern)) {
		tests.Go(func() error {
			out, err := run(t, dir, binary, "-test.v", "-test.parallel=4", "-test.timeout=5m", "-test.run=^"+name+"$")
			mu.Lock()
			defer mu.Unlock()
			for _, m := range verdict.FindAllStringSubmatch(out, -1) {
				if got[m[2]] = ""; m[1] != "PASS" {
					got[m[2]] = out
				}
			}
			if _, ended := got[name]; err != nil || !ended {
				got[name] = fmt.Sprintf("%s\nexit: %v", out, err)
			}
			return nil
		})
	}
	must(t, tests.Wait())
	return got
}

// compile returns a test binary, and the errors of the functions that it lacks. A test may use private names that have
// changed since, so the declarations that do not compile are removed until the rest does.
func (r release) compile(t *testing.T, pkg, dir string, overlay map[string]string) (string, results) {
	t.Helper()
	binary, overlayFile := filepath.Join(t.TempDir(), "released.test"), filepath.Join(t.TempDir(), "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	must(t, err)
	must(t, os.WriteFile(overlayFile, text, 0o644))
	position := regexp.MustCompile(`(\w+_test\.go):(\d+):\d+: .*`)
	removed, causes := results{}, ""
	for {
		out, err := run(t, r.root, "go", "test", "-c", "-vet=off", "-overlay", overlayFile, "-o", binary, "./"+pkg)
		if err == nil {
			return binary, removed
		}
		progress := false
		for _, m := range position.FindAllStringSubmatch(out, -1) {
			line, err := strconv.Atoi(m[2])
			must(t, err)
			if name, found := removeDeclaration(t, filepath.Join(dir, m[1]), line); found {
				causes += m[0] + "\n" // An earlier error can be the cause of this one.
				removed[name], progress = "it does not compile:\n"+causes, true
			}
		}
		if !progress || removed["TestMain"] != "" {
			t.Fatalf("the release's tests of %s do not compile:\n%s%s", pkg, causes, out)
		}
	}
}

// removeDeclaration blanks the import or top-level declaration at a line, so that all other lines keep their numbers.
// It returns the name of a function, and otherwise "".
func removeDeclaration(t *testing.T, file string, line int) (name string, found bool) {
	t.Helper()
	source, err := os.ReadFile(file)
	must(t, err)
	positions := token.NewFileSet()
	parsed, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	must(t, err)
	var nodes []ast.Node
	for _, spec := range parsed.Imports {
		nodes = append(nodes, spec)
	}
	for _, declaration := range parsed.Decls {
		if d, ok := declaration.(*ast.GenDecl); !ok || d.Tok != token.IMPORT {
			nodes = append(nodes, declaration)
		}
	}
	lines := strings.Split(string(source), "\n")
	for _, node := range nodes {
		if first, last := positions.Position(node.Pos()).Line, positions.Position(node.End()).Line; first <= line && line <= last {
			clear(lines[first-1 : last])
			must(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o644))
			if function, ok := node.(*ast.FuncDecl); ok {
				name = function.Name.Name
			}
			return name, true
		}
	}
	return "", false
}

func run(t *testing.T, dir, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func mustRun(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	out, err := run(t, dir, program, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return out
}

func glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no files named %s: %v", dir, pattern, err)
	}
	return files
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
