package main

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
)

// Started under the name "chronik", the test binary is the command, so that
// tests of processes need no build.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "chronik" {
		main()
	}
	debug.SetGCPercent(400) // each command line builds the whole grammar
	m.Run()
}

// installCommand puts the chronik command into dir and returns its path.
func installCommand(t *testing.T, dir string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "chronik")
	if err := os.Symlink(self, path); err != nil {
		t.Fatal(err)
	}
	return path
}
