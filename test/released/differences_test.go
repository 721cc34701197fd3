package released

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// results has the output of each test that has failed or was skipped, and "" for each that has passed.
type results map[string]string

func (r results) failures() (count int) {
	for _, failure := range r {
		if failure != "" {
			count++
		}
	}
	return count
}

// difference is an intended change, for which tests of a release fail. The list explains the fields.
type difference struct {
	Reason, Documented, Failure string
	Private                     bool
	Tests                       map[string][]string
}

// readDifferences returns the differences in a file by suite and test. A missing file has none.
func readDifferences(t *testing.T, file string) map[string]map[string]difference {
	t.Helper()
	text, err := os.ReadFile(file)
	if !errors.Is(err, fs.ErrNotExist) {
		must(t, err)
	}
	var list []difference
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&list); err != nil && !errors.Is(err, io.EOF) {
		t.Fatalf("%s: %v", file, err)
	}
	var notes []byte
	for _, page := range []string{"../../CHANGELOG.md", "../../docs/reference/OLDER-RELEASES.md"} {
		text, err := os.ReadFile(page)
		must(t, err)
		notes = append(notes, text...)
	}
	suites := map[string]map[string]difference{}
	for _, d := range list {
		if d.Reason == "" || d.Failure == "" || len(d.Tests) == 0 || d.Private != (d.Documented == "") {
			t.Errorf("%s: %+v needs a reason, a failure, tests, and either documented or private", file, d)
		}
		if !bytes.Contains(notes, []byte(d.Documented)) {
			t.Errorf("%s: neither CHANGELOG.md nor OLDER-RELEASES.md says %q", file, d.Documented)
		}
		for suite, tests := range d.Tests {
			if suites[suite] == nil {
				suites[suite] = map[string]difference{}
			}
			for _, test := range tests {
				suites[suite][test] = d
			}
		}
	}
	return suites
}

// compare returns the ways in which the results of a suite contradict its listed differences.
func compare(got results, listed map[string]difference) (problems []string) {
	if got.failures() == len(got) {
		problems = append(problems, fmt.Sprintf("none of %d tests passed", len(got)))
	}
	for _, name := range slices.Sorted(maps.Keys(got)) {
		if d, ok := listed[name]; got[name] != "" && !(ok && strings.Contains(got[name], d.Failure)) {
			problems = append(problems, fmt.Sprintf("%q no longer passes; restore the behavior, or document and list the difference:\n%s", name, got[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if got[name] == "" {
			problems = append(problems, fmt.Sprintf("%q passes or does not exist; remove it from the list of differences", name))
		}
	}
	return problems
}

func TestDifferencesAreDocumented(t *testing.T) {
	for _, file := range glob(t, "testdata", "differences-*.yaml") {
		t.Run(filepath.Base(file), func(t *testing.T) { readDifferences(t, file) })
	}
}

func TestBehaviorCheckDetectsChanges(t *testing.T) {
	listed := map[string]difference{"b": {Failure: "503"}}
	for _, c := range []struct {
		name   string
		got    results
		listed map[string]difference
		want   string
	}{
		{"all pass", results{"a": "", "b": ""}, nil, ""},
		{"listed failure", results{"a": "", "b": "got 503"}, listed, ""},
		{"unlisted failure", results{"a": "", "b": "got 503"}, nil, `"b" no longer passes`},
		{"listed test passes", results{"a": "", "b": ""}, listed, `"b" passes or does not exist`},
		{"listed test is missing", results{"a": ""}, listed, `"b" passes or does not exist`},
		{"listed test fails in another way", results{"a": "", "b": "got 404"}, listed, `"b" no longer passes`},
		{"nothing ran", results{}, nil, "none of 0 tests passed"},
		{"everything is listed", results{"b": "got 503"}, listed, "none of 1 tests passed"},
	} {
		problems := strings.Join(compare(c.got, c.listed), "\n")
		if (problems == "") != (c.want == "") || !strings.Contains(problems, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, problems, c.want)
		}
	}
}
