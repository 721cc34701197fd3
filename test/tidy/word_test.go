package tidy

import (
	"bytes"
	"go/ast"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestNothingIsPutOff(t *testing.T) {
	marks := []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"} // in parts, so that this file passes
	leftover := regexp.MustCompile(`\b(` + strings.Join(marks, "|") + `)\b`)
	for _, s := range sources(t) {
		if !slices.ContainsFunc(marks, func(mark string) bool { return bytes.Contains(s.text, []byte(mark)) }) {
			continue // much faster than the regexp
		}
		for i, line := range s.lines() {
			if mark := leftover.Find(line); mark != nil {
				t.Errorf("%s:%d: %s: do it, or describe what is missing in docs/", s.path, i+1, mark)
			}
		}
	}
}

// hollow are words that say nothing about what a thing is.
var hollow = regexp.MustCompile(`(?i)(helper|manager|util|utils|misc|common)$`)

func TestNamesSaySomething(t *testing.T) {
	for _, s := range sources(t) {
		stem := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(s.path), ".go"), "_test")
		if hollow.MatchString(stem) || hollow.MatchString(s.file.Name.Name) {
			t.Errorf("%s: name the file and package after what they hold", s.path)
		}
		for _, d := range s.file.Decls {
			eachType(d, func(spec *ast.TypeSpec) {
				if hollow.MatchString(spec.Name.Name) {
					t.Errorf("%s:%d: type %s: name it after what it is", s.path, s.line(spec.Pos()), spec.Name.Name)
				}
			})
		}
	}
}

func eachType(d ast.Decl, visit func(*ast.TypeSpec)) {
	g, ok := d.(*ast.GenDecl)
	if !ok || g.Tok != token.TYPE {
		return
	}
	for _, spec := range g.Specs {
		visit(spec.(*ast.TypeSpec))
	}
}

func TestPackagesAreDocumented(t *testing.T) {
	documented := make(map[string]bool)
	for _, s := range sources(t) {
		if s.test() {
			continue
		}
		documented[s.dir()] = documented[s.dir()] || s.file.Doc.Text() != ""
	}
	for dir, ok := range documented {
		if !ok {
			t.Errorf("package %s has no comment that says what it is for", dir)
		}
	}
}
