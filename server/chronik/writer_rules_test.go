package main

import (
	"fmt"
	"strings"
	"testing"
)

// A user who may write but not see the configs places and sizes records as an administrator does.
func TestProduceWithoutDescribeConfigs(t *testing.T) {
	_, secretFile := withSecured(t)
	root := func(in string, args ...string) string {
		return must(t, in, append(args, "--secret-file", secretFile)...)
	}
	password := writeTemp(t, root("", "user", "create", "shop", "--produce", "t"))
	lines := "long=" + strings.Repeat("x", 880) + "\n" // too long for an Idempotency-Key
	for i := range 20 {
		lines += fmt.Sprintf("k%d=v\n", i)
	}
	for _, topic := range []string{"t", "reference"} {
		root("", "topic", "create", topic, "-P", "2", "-c", "chronik.partitioner=crc32", "-c", "max.message.bytes=1000")
	}
	root(lines, "produce", "reference", "--key-separator", "=")
	must(t, lines, "produce", "t", "--key-separator", "=", "--user", "shop", "--password-file", password)
	read := func(topic string) string {
		return root("", "consume", topic, "--partition", "0", "--key-separator", "=")
	}
	if got, want := read("t"), read("reference"); got != want || got == "" {
		t.Errorf("partition 0 has %q, want %q", got, want)
	}

	reader := writeTemp(t, root("", "user", "create", "reader", "--consume", "t"))
	out := must(t, "", "topic", "describe", "t", "--output", "json", "--user", "reader", "--password-file", reader)
	if strings.Contains(out, "crc32") {
		t.Errorf("a reader sees the partitioner: %s", out)
	}
}
