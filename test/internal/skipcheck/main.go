// Command skipcheck fails if a test was skipped in every step of CI, unless a list of exceptions names the test.
//
//	skipcheck ALLOWED < events
//
// events is the "go test -json" output of all steps. A test that one step skips must
// pass in another, or have a line "PACKAGE TEST: reason" in the file ALLOWED.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

const module = "github.com/chroniklog/chronik/"

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: skipcheck ALLOWED < events")
		os.Exit(2)
	}
	allowed, err := os.ReadFile(os.Args[1])
	if err == nil {
		err = check(string(allowed), os.Stdin)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// result is what all steps together reported about a test.
type result struct {
	passed, skipped bool
	lastOutput      string // of a skipped test, the reason
}

func check(allowed string, events io.Reader) error {
	results, err := readResults(events)
	if err != nil {
		return err
	}
	var errs []error
	for line := range strings.Lines(allowed) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, _, hasReason := strings.Cut(line, ": ")
		if !hasReason {
			errs = append(errs, fmt.Errorf("%q has no reason: write PACKAGE TEST: reason", line))
		} else if _, exists := results[name]; !exists {
			errs = append(errs, fmt.Errorf("%s does not exist: remove it from the allowed skips", name))
		}
		delete(results, name)
	}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		if r := results[name]; r.skipped && !r.passed {
			errs = append(errs, fmt.Errorf("no step ran %s: %s", name, r.lastOutput))
		}
	}
	return errors.Join(errs...)
}

// readResults returns the results by "PACKAGE TEST".
func readResults(events io.Reader) (map[string]result, error) {
	results := make(map[string]result)
	for dec := json.NewDecoder(events); dec.More(); {
		var e struct{ Action, Package, Test, Output string }
		if err := dec.Decode(&e); err != nil {
			return nil, fmt.Errorf("read test events: %w", err)
		}
		if e.Test == "" {
			continue
		}
		name := strings.TrimPrefix(e.Package, module) + " " + e.Test
		r := results[name]
		r.passed = r.passed || e.Action == "pass"
		r.skipped = r.skipped || e.Action == "skip"
		if text := strings.TrimSpace(e.Output); text != "" && !strings.HasPrefix(text, "--- ") {
			r.lastOutput = text
		}
		results[name] = r
	}
	if len(results) == 0 {
		return nil, errors.New("the input has no test events")
	}
	return results, nil
}
