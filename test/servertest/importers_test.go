package servertest

import (
	"os"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/manual"
)

// The manual shows example_test.go, so its example compiles and passes.
//
//test:quick
func TestReferenceGoExample(t *testing.T) {
	source, err := os.ReadFile("example_test.go")
	if err != nil {
		t.Fatal(err)
	}
	example := strings.Replace(string(source), "package servertest_test", "package greetings", 1)
	manual.CheckSection(t, "../../docs/reference/COMPATIBILITY.md", "go-test", "```go\n"+example+"```\n")
}

// The tests of another module run in a directory without Chronik's files, and may have an openapi.yaml of their own.
func TestSpecIsIndependentOfTheWorkingDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("openapi.yaml", []byte("another API"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := loadSpec(); err != nil {
		t.Error(err)
	}
}
