package main

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const testingGuide = "docs/guides/TESTING-APPLICATIONS.md"

// TestGuidesAreIndependent checks that the README, the guides and the example application work in any order on the tutorial's
// node: no two of them use the same name for a resource or a file, and no guide starts a node of its own,
// except the guides to migrating and to testing.
func TestGuidesAreIndependent(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../docs/guides/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("there are no guides: %v", err)
	}
	startsNode := regexp.MustCompile(`(?m)^(make run|(bin/)?chronik serve)\b`)
	owners := map[string]string{}
	// The example applications are one program in three languages, and this file has all of its names.
	for _, path := range append(pages, "../../README.md", "../../docs/examples/python/worker.py") {
		page := strings.TrimPrefix(filepath.ToSlash(path), "../../")
		if page == "docs/guides/MIGRATING.md" {
			continue // It tells the reader to use a new cluster.
		}
		if page == testingGuide {
			continue // Its subject is a throwaway node, which shares no port, directory or name with the tutorial's node.
		}
		text := readPage(t, page)
		if page != "README.md" && page != tutorial && startsNode.MatchString(text) {
			t.Errorf("%s starts a node: add the flags that it needs to the tutorial instead", page)
		}
		for _, name := range namesIn(text) {
			if owner, taken := owners[name]; taken {
				t.Errorf("%s and %s both use the name %q", owner, page, name)
			}
			owners[name] = page
		}
	}
}

func TestNamesOfAGuide(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`curl localhost:8080/v1/topics/a/records localhost:8080/registry/subjects/b-value/versions`: "a b-value",
		`curl --json '{"topics":["a","b"]}' localhost:8080/v1/groups/c/poll`:                        "a b c",
		"chronik consume a --group b\nchronik schema register c d.avsc > e.txt":                     "a b c e.txt",
		`client.group("a").consume(["b"], f); Message(v, topic="c"); send({ topic: "d" })`:          "a b c d",
		`app.Queue("a").Work(ctx, client.WorkOptions{Topics: []string{"b"}})`:                       "a b",
		`  - {name: a, topics: [b]}`:                               "a b",
		"kcat -P -t a\nkafka-configs.sh --entity-name b":           "a b",
		"Run `chronik queue delete QUEUE`. Save this as `a.html`.": "a.html",
	} {
		if got := strings.Join(namesIn(text), " "); got != want {
			t.Errorf("%s has the names %q, want %q", text, got, want)
		}
	}
}

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// namesIn returns the topics, groups, queues, schedules, subjects and files that a page's examples use, in any language.
func namesIn(text string) (names []string) {
	const name = `[a-z][\w.-]*`
	for _, pattern := range []string{
		`/(?:topics|groups|queues|schedules|subjects)/(NAME)`,
		`chronik (?:produce|consume|(?:topic|group|queue|schedule|schema) [a-z-]+) (NAME)`,
		` (?:-t|--topic|--group|--entity-name|--dead-letter-topic) (NAME)`,
		`(?i)\b(?:topic|group|queue|schedule|ensure|register|produceBatch)\("(NAME)"`,
		`\b(?:topic|subject)"?(?:[:=] ?"|: )(NAME)`,
		`(?i)(?:\btopics"?[:=] ?(?:\[\]string\{|\[)|\.(?:consume|batches)\(\[)([^\]}]+)`,
		`- \{name: (NAME)`,
		` > (\w+\.[a-z]+)\b`,
		"\\bas `(\\w+\\.(?:html|py|mjs|mts))`",
	} {
		for _, m := range regexp.MustCompile(strings.ReplaceAll(pattern, "NAME", name)).FindAllStringSubmatch(text, -1) {
			names = append(names, regexp.MustCompile(name).FindAllString(m[1], -1)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// nameWatch compares what pages create on a node with what namesIn finds, so that its patterns cannot miss a resource.
type nameWatch struct {
	address string
	known   []string
}

// check fails if the node has a new resource that page does not name.
func (w *nameWatch) check(t *testing.T, page string) {
	t.Helper()
	named := namesIn(readPage(t, page))
	for _, name := range resourceNames(t, w.address) {
		if slices.Contains(w.known, name) {
			continue
		}
		w.known = append(w.known, name)
		if !slices.Contains(named, strings.TrimSuffix(name, ".dead")) {
			t.Errorf("%s creates %q, which namesIn does not find", page, name)
		}
	}
	if len(w.known) == 0 {
		t.Errorf("the node has no resources after %s", page)
	}
}

// resourceNames lists a node's subjects, groups, queues, schedules and topics, except internal ones.
func resourceNames(t *testing.T, address string) (names []string) {
	t.Helper()
	get := func(path string, response any) {
		text := curl{method: "GET", url: "localhost:8080" + path}.text(t, address, false)
		if err := json.Unmarshal([]byte(text), response); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
	}
	get("/registry/subjects", &names)
	for _, kind := range []string{"topics", "groups", "queues", "schedules"} {
		var list struct {
			Topics, Groups, Queues, Schedules []struct {
				Name, Group string
				Internal    bool
			}
		}
		get("/v1/"+kind, &list)
		for _, resource := range slices.Concat(list.Topics, list.Groups, list.Queues, list.Schedules) {
			if !resource.Internal {
				names = append(names, cmp.Or(resource.Name, resource.Group))
			}
		}
	}
	return names
}
