package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/servertest"
)

// backupPage runs the commands of a page about backups in the working directory.
type backupPage struct {
	t         *testing.T
	examples  map[string]string // the page's example addresses and times, and what replaces them
	variables map[string]string
}

func (p backupPage) run(commands []command) {
	p.t.Helper()
	if len(commands) == 0 {
		p.t.Fatal("the page lacks the commands")
	}
	for _, c := range commands {
		line := c.line
		for example, actual := range p.examples {
			line = strings.ReplaceAll(line, example, actual)
		}
		programs, err := splitPipeline(line, p.variables)
		if err != nil || len(programs) != 1 {
			p.t.Fatalf("%q is not a simple command: %v", c.line, err)
		}
		words := programs[0]
		switch name, value, assigns := strings.Cut(words[0], "="); {
		case assigns:
			p.variables[name] = value
		case name != "chronik":
			p.t.Fatalf("the page runs %q, which this test does not know", c.line)
		default:
			must(p.t, "", words[1:]...)
		}
	}
}

// sectionCommands returns the commands below the given headings of an operations page, without those of subsections.
func sectionCommands(t *testing.T, page string, headings ...string) (commands []command) {
	t.Helper()
	text, err := os.ReadFile("../../docs/operations/" + page + ".md")
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range headings {
		_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n##")
		found := shellCommands(t, writeTemp(t, section))
		if len(found) == 0 {
			t.Fatalf("%s has no commands below %q", page, heading)
		}
		commands = append(commands, found...)
	}
	return commands
}

// TestBackupPages takes the full backups of BACKUP.md. It then follows RESTORE.md: it restores the cluster, backs up the
// surviving replicas, and restores a deleted topic in both ways.
func TestBackupPages(t *testing.T) {
	backup := sectionCommands(t, "BACKUP", "Take a full backup", "Back up to an object store")
	restore := sectionCommands(t, "RESTORE", "Restore a full backup", "If a majority of the disks is lost")
	fromPoint := sectionCommands(t, "RESTORE", "Restore from the continuous backup", "If the topic exists")
	fromBackup := sectionCommands(t, "RESTORE", "Restore from another backup")
	store := s3test.Start(t)
	next, secretFile := withSecured(t)
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) {
		c.ObjectStore = store.URL("chronik")
	}))
	nextAddress := strings.TrimPrefix(next.URL, "http://")
	t.Setenv("CHRONIK_SERVER", n.URL)
	t.Chdir(t.TempDir())
	must(t, "", "topic", "create", "orders", "--partitions", "1")
	must(t, "a\nb\n", "produce", "orders")
	must(t, "", "consume", "orders", "--group", "billing", "--limit", "1")
	must(t, "", "storage", "backup")
	page := backupPage{t: t, variables: map[string]string{}, examples: map[string]string{
		"s3://backups/monday?region=eu-central-1&credentials=env": store.URL("monday"),

		"node1:8080":          nextAddress,
		",https://node2:8080": "",
		" chronik.secret":     " '" + secretFile + "'",
		"2026-12-29 09:00":    time.Now().Add(time.Hour).Format(time.RFC3339),
	}}
	wantOrders := func(where ...string) {
		t.Helper()
		consume := append([]string{"consume", "orders"}, where...)
		if got := must(t, "", consume...); got != "a\nb\n" {
			t.Errorf("the restored topic has %q", got)
		}
		if got := must(t, "", append(consume, "--group", "billing", "--limit", "1")...); got != "b\n" {
			t.Errorf("the group resumed with %q", got)
		}
	}

	page.run(backup)
	page.run(restore)
	wantOrders("--server", nextAddress, "--secret-file", secretFile)
	must(t, "", "cluster", "backup", "backups/rescued", "--verify")
	must(t, "", "cluster", "backup", store.URL("monday"), "--verify")

	for _, commands := range [][]command{fromPoint, fromBackup} {
		must(t, "", "topic", "delete", "orders")
		page.run(commands)
		wantOrders()
		must(t, "c\n", "produce", "orders")
	}
	if got := must(t, "", "consume", "orders-old"); got != "a\nb\n" {
		t.Errorf("the topic that was restored under another name has %q", got)
	}
}

func TestDamagedBackupPage(t *testing.T) {
	store := s3test.Start(t)
	t.Setenv("CHRONIK_SERVER", servertest.Start(t).URL)
	for _, topic := range []string{"orders", "payments", "debug"} {
		must(t, topic+" record\n", "produce", topic)
	}
	must(t, "", "cluster", "backup", store.URL(""))
	for key, data := range store.Objects() {
		store.Set(key, bytes.ReplaceAll(data, []byte("debug record"), []byte("debug RECORD")))
	}
	page := backupPage{t: t, variables: map[string]string{"STORE": store.URL("")}}
	for _, c := range sectionCommands(t, "RESTORE", "Restore a damaged backup") {
		t.Setenv("CHRONIK_SERVER", servertest.Start(t).URL)
		page.run([]command{c})
		if got := must(t, "", "consume", "payments"); got != "payments record\n" {
			t.Errorf("%s has restored %q", c.line, got)
		}
	}
	if got := must(t, "", "topic", "restore", "debug", "--as", "copy", "--from", store.URL(""), "--allow-gaps"); !strings.Contains(got, "1 offset(s) are lost") {
		t.Error(got)
	}
}
