package compat

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

// FastStream decodes every header as UTF-8, and skips a record if that fails.
func TestFastStreamReceivesHTTPWrites(t *testing.T) {
	wanted(t)
	python := pythonWith(t, "faststream", "drivers/python/faststream-requirements.txt")
	t.Parallel()
	n := servertest.Start(t, servertest.Unchecked())
	out := command{env: []string{"PYTHONPATH=../../api/sdk/python/src"}, only: true}.
		must(t, python, "-B", "drivers/python/faststream_app.py", n.URL, n.Kafka)
	if got, want := strings.Join(strings.Fields(out), " "), "write producer key schedule end"; got != want {
		t.Errorf("the handler got %q, want %q", got, want)
	}
}
