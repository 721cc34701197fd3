// Package long marks tests that take too much time or CPU for "make test".
package long

import (
	"os"
	"testing"
)

// Enabled reports whether CHRONIK_TEST_LONG=1 is set. A test can use it to choose the size of its load.
func Enabled() bool { return os.Getenv("CHRONIK_TEST_LONG") == "1" }

// Only skips the test unless CHRONIK_TEST_LONG=1 is set, as it is in one step of CI.
func Only(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("a long test: set CHRONIK_TEST_LONG=1 to run it")
	}
}

// Size returns full if long tests are enabled, and otherwise quick. It chooses a number of seeds or records.
func Size[T any](quick, full T) T {
	if Enabled() {
		return full
	}
	return quick
}

// Repeats reports whether CHRONIK_TEST_REPEATS=1 is set, as it is by "make check-full". A test that CI runs in its
// long form can use it for further rounds of the same checks.
func Repeats() bool { return os.Getenv("CHRONIK_TEST_REPEATS") == "1" }
