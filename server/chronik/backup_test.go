package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// The binary backs a node up, checks the backup and restores it into a cluster.
func TestBackupCommands(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	command := func(server *servertest.Node, args ...string) (out string, err error) {
		got := chronik(t, "", append(args, "--server", server.URL)...)
		if got.code != exitOK {
			err = fmt.Errorf("exit code %d", got.code)
		}
		return got.out + got.err, err
	}
	n := servertest.Start(t)
	t.Setenv("CHRONIK_SERVER", n.URL)
	must(t, "", "topic", "create", "t", "--replication-factor", "1")
	must(t, "a\nb\nc\n", "produce", "t")
	must(t, "", "consume", "t", "--group", "g", "--limit", "2")
	must(t, "", "schedule", "create", "s", "--cron", "@daily", "--topic", "t", "--paused")
	dir := servertest.TempDir(t) + "/backup"
	taken, err := exec.Command(installCommand(t, t.TempDir()), "cluster", "backup", dir).CombinedOutput()
	if err != nil || !strings.Contains(string(taken), "has 3 record(s)") {
		t.Fatalf("%v: %s", err, taken)
	}
	for _, step := range []struct {
		args []string
		want string
	}{
		{[]string{"cluster", "backup", dir, "--verify"}, "is intact: it has 3 record(s)"},
		{[]string{"cluster", "backup", dir, "--verify", "-o", "json"}, `"records":3,"schedules":1`},
		{[]string{"cluster", "backup", dir, "--verify"}, "; 1 schedule(s)"},
	} {
		if out, err := command(n, step.args...); err != nil || !strings.Contains(out, step.want) {
			t.Fatalf("%v: %v: %s", step.args, err, out)
		}
	}
	for want, args := range map[string][]string{
		"not empty":         {"cluster", "backup", dir},
		"cluster_not_empty": {"cluster", "restore", dir},
		"not a backup":      {"cluster", "restore", t.TempDir()},
		"no such file":      {"cluster", "backup", dir + "x", "--verify"},
		"--parallel":        {"cluster", "restore", dir, "--parallel", "0"},
		"too few nodes":     {"cluster", "restore", dir, "--replication-factor", "3"},
	} {
		if out, err := command(n, args...); err == nil || !strings.Contains(out, want) {
			t.Errorf("%v: %v: %s", args, err, out)
		}
	}
	c := servertest.StartCluster(t, 3)
	out, err := command(c.Nodes[1], "cluster", "restore", dir, "--replication-factor", "3")
	if err != nil || !strings.Contains(out, "is restored: 3 record(s)") {
		t.Fatalf("%v: %s", err, out)
	}
	t.Setenv("CHRONIK_SERVER", c.Nodes[2].URL)
	if got := must(t, "", "consume", "t"); got != "a\nb\nc\n" {
		t.Errorf("consumed %q", got)
	}
	if got := must(t, "", "consume", "t", "--group", "g", "--limit", "1"); got != "c\n" {
		t.Errorf("the group went on with %q", got)
	}

	must(t, "", "topic", "alter", "t", "-c", "min.insync.replicas=2")
	must(t, "", "cluster", "backup", dir+"2")
	out, err = command(servertest.Start(t), "cluster", "restore", dir+"2", "--replication-factor", "1")
	if err != nil || !strings.Contains(out, `warning: topic "t": min.insync.replicas was lowered from 2 to 1`) {
		t.Errorf("%v: %s", err, out)
	}
}

// What a secured cluster has, its users among it, is restored into another one, though
// that has an administrator and an audit log already.
func TestBackupOfSecuredCluster(t *testing.T) {
	_, secretFile := withSecured(t)
	asAdmin(t, secretFile)
	must(t, "", "topic", "create", "orders")
	must(t, "a\nb\n", "produce", "orders")
	bob := writeTemp(t, must(t, "", "user", "create", "bob", "--consume", "orders"))
	dir := t.TempDir() + "/backup"
	must(t, "", "cluster", "backup", dir)

	_, secretFile = withSecured(t)
	asAdmin(t, secretFile)
	wait.Until(t, "the audit log", func() bool { return strings.Contains(must(t, "", "topic", "list"), "__audit") })
	must(t, "", "cluster", "restore", dir)
	if got := must(t, "", as("bob", bob, "consume", "orders", "--from", "earliest")...); got != "a\nb\n" {
		t.Errorf("bob reads %q", got)
	}
	refused(t, "cluster_not_empty", "cluster", "restore", dir)
}
