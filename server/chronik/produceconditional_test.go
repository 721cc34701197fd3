package main

import (
	"strings"
	"testing"
)

func TestProduceWithConditionAndTTL(t *testing.T) {
	withNode(t)
	must(t, "", "topic", "create", "locks", "--config", "cleanup.policy=compact")
	const expect = "t -k k --expect-key-offset"
	for _, tt := range []struct {
		in, args string
		want     result
	}{
		{"a\nb\n", expect + " -1", result{exitOK, "1\n", ""}},
		{"x\ny\n", expect + " 0", result{exitConflict, "", `key "k" is at offset 1`}},
		{"x", "t -k new --expect-key-offset 0 -o json", result{exitConflict, `"current_offset":-1`, "has no record"}},
		{"c", expect + " 1 -o json -f - -f " + writeTemp(t, "d"), result{exitOK, `"offset":3`, ""}},
		{strings.Repeat(strings.Repeat("x", 600<<10)+"\n", 2), expect + " 3", result{exitFailed, "", "too_large"}},
		{strings.Repeat("\n", writeRecords+1), expect + " 3", result{exitFailed, "", "in one batch"}},
		{"1\n{", expect + " 3 --input json", result{exitFailed, "", "document 2"}},
		{"k:x\nl:y", "t -K : --expect-key-offset 3", result{exitFailed, "", "key"}},
		{"", expect + " 3", result{exitFailed, "", "empty"}},
		{"x", expect + "=", result{exitUsage, "", "--expect-key-offset"}},
		{"x", expect + " -2", result{exitUsage, "", "or -1"}},
		{"x", expect + " 3 --acks none", result{exitUsage, "", "--acks none"}},
		{"x", "t --expect-key-offset 3", result{exitUsage, "", "requires --key"}},
		{"x", "locks -k k --ttl 0s", result{exitUsage, "", "--ttl"}},
		{"x", "locks -k k --ttl 1h --expect-key-offset -1", result{exitOK, "0\n", ""}},
		{"x", "locks -k k --ttl 1d -f -", result{}},
		{strings.Repeat("x\n", 200), "locks -k k --ttl 1h", result{}},
	} {
		got := chronik(t, tt.in, strings.Fields("produce "+tt.args)...)
		if got.code != tt.want.code || !strings.Contains(strings.ReplaceAll(got.out, " ", ""), tt.want.out) || !strings.Contains(got.err, tt.want.err) {
			t.Errorf("%s: got %+v, want %+v", tt.args, got, tt.want)
		}
	}
	if got := must(t, "", "consume", "t"); got != "a\nb\nc\nd\n" {
		t.Errorf("stored %.50q", got)
	}
	if n := strings.Count(must(t, "", "consume", "locks", "-k", "k", "-o", "json"), "chronik-expires-at"); n != 202 {
		t.Errorf("%d records expire, want 202", n)
	}
}
