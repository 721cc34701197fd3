package main

import (
	"strings"
	"testing"
)

func TestBenchOverTLS(t *testing.T) {
	node, secretFile := withSecured(t)
	asAdmin(t, secretFile)
	common := []string{"--server", strings.Replace(node.URL, "http:", "https:", 1), "--duration", "50ms", "--warmup", "0s", "-c", "2"}
	for _, args := range [][]string{
		{"produce", "b"},
		{"produce", "b", "--batch", "3", "--secret-file", secretFile}, // its proof differs for each connection
		{"consume", "b", "--rate", "100"},
		{"consume", "b"},
	} {
		if out := must(t, "", append(append([]string{"bench"}, args...), common...)...); !strings.Contains(out, " 0 errors") {
			t.Errorf("%v: %s", args, out)
		}
	}
}
