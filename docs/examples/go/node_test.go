package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// startNode runs a throwaway node until the test ends, and points client.Open at it.
func startNode(t *testing.T) {
	const anyPort = "127.0.0.1:0"
	node := exec.CommandContext(t.Context(), cmp.Or(os.Getenv("CHRONIK_BINARY"), "chronik"), "serve",
		"--data-dir", t.TempDir(), "--http", anyPort, "--kafka", anyPort, "--peer", anyPort, "--log-format", "json")
	node.Env = []string{}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "CHRONIK_") {
			t.Setenv(name, "")
		}
	}
	log, err := node.StderrPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		t.Fatalf("put chronik on your PATH, or set CHRONIK_BINARY: %v", err)
	}
	t.Cleanup(func() { _ = node.Wait() }) // The end of the test's context kills it.
	for lines := bufio.NewScanner(log); lines.Scan(); t.Log(lines.Text()) {
		var line struct{ Msg, HTTP string }
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "ready" {
			t.Setenv("CHRONIK_SERVER", line.HTTP)
			go io.Copy(io.Discard, log)
			return
		}
	}
	t.Fatal("the node has exited")
}
