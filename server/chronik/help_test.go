package main

import (
	"errors"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/config"
)

var grammar = sync.OnceValue(func() *kong.Node {
	return newParser(&CLI{}, Streams{Out: io.Discard, Err: io.Discard}).Model.Node
})

// commands returns the visible commands below n, in the order of the help.
func commands(n *kong.Node) (all []*kong.Node) {
	for _, child := range n.Children {
		if !child.Hidden {
			all = append(append(all, child), commands(child)...)
		}
	}
	return all
}

// checkParses parses the chronik command in a line of shell, if it has one.
func checkParses(t *testing.T, line string) (found bool) {
	t.Helper()
	command := regexp.MustCompile(`(?:^|[ (])chronik (.*?)(?: +[<>#|] .*|\))?$`).FindStringSubmatch(line)
	if command == nil {
		return false
	}
	args, err := splitWords(command[1])
	if err == nil {
		var parsers borrowedParsers
		err = parseOnly(args, parsers.get)
		parsers.release()
	}
	if err != nil && !errors.Is(err, config.ErrFile) { // an example's file does not exist
		t.Errorf("%s: %v", line, err)
	}
	return true
}

func TestEveryCommandHasExamplesThatParse(t *testing.T) {
	root := grammar()
	checked := map[string]bool{}
	for _, n := range append(commands(root), root) {
		own := 0
		for _, line := range examples(n) {
			if _, done := checked[line]; !done {
				checked[line] = checkParses(t, line)
			}
			if checked[line] && (n == root || strings.Contains(line, "chronik "+plainPath(n))) {
				own++
			}
		}
		if own == 0 {
			t.Errorf("the help of %q shows no example", plainPath(n))
		}
	}
}

func TestCommandsInTheReferenceParse(t *testing.T) {
	for _, file := range []string{cliPage, settingsPage} {
		page, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		prose := regexp.MustCompile(`(?s)<!-- generated: .*?<!-- end: `).ReplaceAllString(string(page), "")
		found := regexp.MustCompile("(?m)\\| `(chronik [^`]*)` \\|$|^(chronik .*)$").FindAllStringSubmatch(prose, -1)
		if len(found) == 0 {
			t.Errorf("%s shows no commands", file)
		}
		for _, m := range found {
			checkParses(t, m[1]+m[2])
		}
	}
}

func TestOwnFlagsComeBeforeConnectionFlags(t *testing.T) {
	for command, flag := range map[string]string{"consume": "--retry-for=", "user create": "--no-password", "health": "--timeout="} {
		own, connection, _ := strings.Cut(chronik(t, "", strings.Fields(command+" --help")...).out, "\nConnection flags:\n")
		if !strings.Contains(own, flag) || strings.Contains(own, "--server=") || !strings.Contains(connection, "--server=") {
			t.Errorf("%s:\n%s\nconnection flags:\n%s", command, own, connection)
		}
	}
}
