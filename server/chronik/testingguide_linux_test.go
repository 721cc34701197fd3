package main

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// testingGuideBlock returns the code block of the testing guide that is in a language.
func testingGuideBlock(t *testing.T, language string) string {
	t.Helper()
	blocks := regexp.MustCompile("(?s)\n```"+language+"\n(.*?)```").FindAllStringSubmatch(readPage(t, testingGuide), -1)
	if len(blocks) != 1 {
		t.Fatalf("%s has %d blocks of %s, want 1", testingGuide, len(blocks), language)
	}
	return blocks[0][1]
}

// TestTestingGuideQuotesTheExamples checks that each snippet is a shortened test of an example application, which test/examples runs.
func TestTestingGuideQuotesTheExamples(t *testing.T) {
	t.Parallel()
	for language, file := range map[string]string{
		"python": "docs/examples/python/test_signup.py",
		"ts":     "docs/examples/typescript/src/signup.test.ts",
		"go":     "docs/examples/go/signup_test.go",
	} {
		rest := slices.Collect(strings.Lines(readPage(t, file)))
		for line := range strings.Lines(testingGuideBlock(t, language)) {
			i := slices.Index(rest, line)
			if i < 0 {
				t.Errorf("%s shows the line %q, which %s lacks or has in another order", testingGuide, line, file)
				break
			}
			rest = rest[i+1:]
		}
	}
}

// TestTestingGuideScript runs the guide's script with tests that pass, tests that fail, a node that cannot start, and
// variables that are meant for another node.
func TestTestingGuideScript(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"bash", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the script needs %s: %v", tool, err)
		}
	}
	bin := t.TempDir()
	installCommand(t, bin)
	script := writeTemp(t, testingGuideBlock(t, "bash"))
	for name, c := range map[string]struct {
		variable, tests, output string
		status                  int
	}{
		"pass":                 {"", `echo hi | chronik produce t && echo "$(chronik consume t) $KAFKA_BROKERS"`, "hi 127.0.0.1:", 0},
		"fail":                 {"", "exit 7", "", 7},
		"no node":              {"CHRONIK_BINARY=cat", "exit 0", "--data-dir", 1},
		"settings of the user": {"CHRONIK_NODE_ID=0 CHRONIK_LOG_LEVEL=warn", "exit 0", "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			temp := t.TempDir()
			cmd := exec.CommandContext(ctx, "bash", script, "bash", "-c", c.tests)
			cmd.Env = append([]string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "TMPDIR=" + temp},
				strings.Fields(c.variable)...)
			cmd.WaitDelay = time.Second
			output, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != c.status || !strings.Contains(string(output), c.output) {
				t.Errorf("the script returned %v, want status %d and %q in its output:\n%s", err, c.status, c.output, output)
			}
			if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
				t.Errorf("the script left %v behind: %v", left, err)
			}
		})
	}
}
