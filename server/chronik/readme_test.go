package main

import (
	"bufio"
	"context"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/servertest"
)

// command is a command of a shell block and the output that the block shows.
type command struct {
	line string
	want []string // lines after it that begin with "# "
	text string   // its here-document
}

// shellCommands are the commands of a document's sh blocks, in order. A comment
// shows output when it directly follows a command. Scripts with loops are in bash blocks.
func shellCommands(t *testing.T, name string) []command {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var commands []command
	inside, follows, hereDocument := false, false, false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimRight(line, "\n")
		switch {
		case hereDocument && line == "END":
			hereDocument = false
		case hereDocument:
			commands[len(commands)-1].text += line + "\n"
		case strings.HasPrefix(line, "```"):
			inside, follows = line == "```sh", false
		case !inside || strings.TrimSpace(line) == "":
			follows = false
		case follows && unfinished(commands[len(commands)-1].line):
			last := &commands[len(commands)-1]
			last.line = strings.TrimSuffix(last.line, `\`) + line
		case strings.HasPrefix(line, "# ") && follows:
			last := &commands[len(commands)-1]
			last.want = append(last.want, strings.TrimPrefix(line, "# "))
		case strings.HasPrefix(line, "# "):
		default:
			commands = append(commands, command{line: line})
			follows, hereDocument = true, strings.HasSuffix(line, "<<'END'")
		}
	}
	return commands
}

// unfinished reports whether a command continues on the next line.
func unfinished(line string) bool {
	_, err := splitWords(line)
	return err != nil || strings.HasSuffix(line, `\`) || strings.HasSuffix(line, "|")
}

// oneNodePages are the guides whose commands all run in this process, each with its minimum number of commands.
func oneNodePages() map[string]int {
	return map[string]int{
		"docs/guides/WRITING.md": 22, "docs/guides/READING.md": 21, "docs/guides/GROUPS.md": 16, "docs/guides/TOPICS.md": 18,
		"docs/guides/TRANSACTIONS.md": 6, "docs/guides/QUEUES.md": 53, "docs/guides/SCHEMAS.md": 13, "docs/guides/JOBS.md": 26,
		"docs/guides/SIGNED-URLS.md": 6, "docs/guides/SCHEDULES.md": 8, "docs/guides/DURABLE-STREAMS.md": 4,
		"docs/guides/KEYS.md": 30, "docs/guides/ERASURE.md": 16, "docs/guides/CHANGES.md": 9, "docs/guides/APPLY.md": 8,
	}
}

// TestReadmeWorks runs the README on a node without flags, command by command, and compares the output that it shows.
func TestReadmeWorks(t *testing.T) {
	t.Parallel()
	runPage(t, httpAddress(servertest.Start(t)), "README.md", 4)
}

const tutorial = "docs/guides/TUTORIAL.md"

// TestTutorialWorks runs the README, the tutorial and then the guides on one node. One order of the guides is enough,
// because TestGuidesAreIndependent shows that they share nothing.
func TestTutorialWorks(t *testing.T) {
	t.Parallel()
	cluster := servertest.StartCluster(t, 3)
	receiver := httpAddress(cluster.Nodes[1])
	node := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.PushAllow = []string{receiver} }))
	sh := newShell(t, httpAddress(node))
	sh.cluster = cluster
	watch := &nameWatch{address: sh.address}
	runPage(t, sh.address, "README.md", 4)
	watch.check(t, "README.md")
	sh.runAll(tutorial, shellCommands(t, "../../"+tutorial), 20)
	watch.check(t, tutorial)
	pages := oneNodePages()
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		t.Run(filepath.Base(page), func(t *testing.T) {
			defer watch.check(t, page)
			runPage(t, sh.address, page, pages[page])
		})
	}
}

// runReadme runs the README, and the part of the tutorial that needs only one node, against address.
func runReadme(t *testing.T, address string) {
	runPage(t, address, "README.md", 4)
	commands := shellCommands(t, "../../"+tutorial)
	end := slices.IndexFunc(commands, func(c command) bool { return c.line == "make cluster" })
	newShell(t, address).runAll(tutorial, commands[:max(end, 0)], 14)
}

// runPage runs a page's commands against address. The page must have at least least of them.
func runPage(t *testing.T, address, page string, least int) {
	newShell(t, address).runAll(page, shellCommands(t, "../../"+page), least)
}

// runAll runs commands, of which there must be at least least, and compares the output that their page shows.
func (sh *shell) runAll(page string, commands []command, least int) {
	t, ran := sh.t, 0
	for _, c := range commands {
		if strings.HasPrefix(c.line, "make ") || strings.Contains(c.line, "localhost:9092") {
			continue // make compat runs other projects' Kafka clients
		}
		got := strings.TrimRight(sh.run(c), "\r\n")
		if want := strings.Join(c.want, "\n"); len(c.want) > 0 && !matchesShown(timeless(got), timeless(want)) {
			t.Errorf("%s\ngives %s\n%s shows %s", c.line, got, page, want)
		}
		ran++
	}
	if ran < least {
		t.Errorf("only %d commands were found in %s", ran, page)
	}
}

// matchesShown reports whether output is what a page shows, in which … stands for any part of a line.
func matchesShown(output, shown string) bool {
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(shown), "…", ".*") + "$").MatchString(output)
}

// timeless replaces what differs from one run to the next.
func timeless(text string) string {
	text = regexp.MustCompile(`"(timestamp|changed)":\d+`).ReplaceAllString(text, `"$1":0`)
	return regexp.MustCompile(`"(member|ack)":"[^"]*"`).ReplaceAllString(text, `"$1":""`)
}

// followCurl opens a live stream, writes to its topic, and waits until the
// record has come.
func followCurl(t *testing.T, c curl, address string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	resp, err := c.do(ctx, address)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != 200 {
		t.Fatalf("%s: %s", c.url, resp.Status)
	}
	path, _, _ := strings.Cut(c.url, "?")
	write := curl{method: "POST", url: path, body: []byte("while you watch")}
	write.text(t, address, false)
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if strings.Contains(lines.Text(), "while you watch") {
			return
		}
	}
	t.Errorf("%s did not show a record that was written meanwhile", c.url)
}

// runChronik runs a chronik command and returns its output.
func runChronik(t *testing.T, address, in string, args []string) string {
	t.Helper()
	if !slices.Contains(args, "--server") {
		args = append([]string{"--server", address}, args...)
	}
	if slices.Contains(args, "--exit-code") { // A page uses this flag to show drift.
		got := chronik(t, in, args...)
		if got.code != exitDrift {
			t.Fatalf("chronik %s: exit code %d, want %d: %s", strings.Join(args, " "), got.code, exitDrift, got.err)
		}
		return got.out
	}
	if slices.Contains(args, "--dry-run") { // A page shows the warnings, which are on standard error.
		got := chronik(t, in, args...)
		if got.code != 0 {
			t.Fatalf("chronik %s: exit code %d: %s", strings.Join(args, " "), got.code, got.err)
		}
		return got.err + got.out
	}
	return must(t, in, args...)
}
