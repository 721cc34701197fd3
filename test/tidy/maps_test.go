package tidy

import (
	"fmt"
	"go/doc"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/manual"
)

// forUsers are the packages that the manual offers to users.
var forUsers = []string{"server/chronik", "server/client", "test/servertest"}

// groupJobs describes the folders with a layer that have packages, but are no package.
var groupJobs = map[string]string{
	"server/internal/backup":   "The continuous backup and tiered storage, as a node runs them.",
	"server/internal/base":     "Retries, wakeups, errors between nodes, sorted key files, and parsers of user input.",
	"server/internal/broker":   "The parts from which `server.New` assembles the broker.",
	"server/internal/metadata": "Access to the metadata log, and the entries that features keep in it.",
	"server/internal/objects":  "Access to the object store, and the formats of the objects in it.",
	"server/internal/spec":     "The types and rules that belong to a feature, such as mirrors, but that packages in lower layers also need.",
}

// runBy names the make targets that run each suite and program in test/. The other packages there are kits.
var runBy = map[string]string{
	"test/bench":                     "bench bench-cluster bench-cloud bench-kafka bench-failover",
	"test/browser":                   "browser browser-jaeger",
	"test/chaos":                     "chaos upgrade test-root",
	"test/clienttypes":               "test",
	"test/containers":                "full-containers",
	"test/coordinator":               "test-long",
	"test/endurance":                 "test-long",
	"test/failover":                  "bench-failover",
	"test/internal/skipcheck":        "check-full",
	"test/powerloss":                 "test-root full-power-loss",
	"test/realrun":                   "realrun",
	"test/released":                  "test behavior",
	"test/released/apicheck":         "api-check",
	"test/durablestreams":            "durable-streams",
	"test/sdk":                       "sdk-scenarios",
	"test/servertest":                "test test-long",
	"test/servertest/internal/model": "model",
	"test/sim":                       "test sim",
	"test/tidy":                      "test",
	"test/tracedemo":                 "trace-demo jaeger-test",
	"test/transactions":              "test-long",
}

// A mapEntry is what the maps say about one package.
type mapEntry struct {
	doc       string
	imported  bool
	variables []string
}

var testVariable = regexp.MustCompile(`"((?:BENCH|CHAOS|CHRONIK|ENDURANCE|MODEL|REALRUN|RECORD|SIM)_[A-Z_]*[A-Z])"`)

// mapEntries describes the packages that match pattern, by directory.
func mapEntries(t *testing.T, pattern string) map[string]mapEntry {
	t.Helper()
	entries, imported := map[string]mapEntry{}, map[string]bool{}
	for _, s := range sources(t) {
		for _, dir := range s.imports() {
			imported[dir] = imported[dir] || dir != s.dir()
		}
		if !matches(pattern, s.dir()) {
			continue
		}
		e := entries[s.dir()]
		if text := s.file.Doc.Text(); text != "" && (e.doc == "" || !s.test()) {
			e.doc = text
		}
		for _, m := range testVariable.FindAllSubmatch(s.text, -1) {
			e.variables = append(e.variables, string(m[1]))
		}
		entries[s.dir()] = e
	}
	for dir, e := range entries {
		e.imported = imported[dir]
		slices.Sort(e.variables)
		e.variables = slices.Compact(e.variables)
		entries[dir] = e
	}
	return entries
}

var firstSentence = regexp.MustCompile(`^(?:Package|Command) \S+ (?:is )?(.)(.*\.)$`)

// job returns the first sentence of the package doc without its subject.
func (e mapEntry) job(t *testing.T, dir string) string {
	t.Helper()
	m := firstSentence.FindStringSubmatch(new(doc.Package).Synopsis(e.doc))
	if m == nil {
		t.Errorf(`the package doc of %s must start with a whole sentence such as "Package %s stores records."`, dir, path.Base(dir))
		return ""
	}
	return strings.ToUpper(m[1]) + m[2]
}

func (e mapEntry) audience(dir string) string {
	switch {
	case slices.Contains(forUsers, dir):
		return "**users**"
	case strings.Contains(e.doc, "\nDeprecated:"):
		return "old path"
	}
	return "implementation"
}

// folderLink links to dir from the README in its top-level folder.
func folderLink(dir string) string {
	_, rest, nested := strings.Cut(dir, "/")
	if !nested {
		return "[`" + dir + "`](doc.go)"
	}
	return "[`" + rest + "`](" + rest + ")"
}

func quoted(prefix string, names []string) string {
	var all []string
	for _, name := range names {
		all = append(all, "`"+prefix+name+"`")
	}
	return strings.Join(all, ", ")
}

func TestReferenceServerMap(t *testing.T) {
	entries := mapEntries(t, "server/...")
	dirs := slices.Sorted(maps.Keys(entries))
	var b strings.Builder
	for _, a := range areas {
		var rows strings.Builder
		for folder := range strings.FieldsSeq(strings.Join(a.layers, " ")) {
			if _, isPackage := entries[folder]; !isPackage && matches("server/...", folder) {
				if groupJobs[folder] == "" {
					t.Errorf("%s is no package: describe it in groupJobs", folder)
				}
				fmt.Fprintf(&rows, "| %s | %d | implementation | %s |\n", folderLink(folder), layerOf[folder], groupJobs[folder])
			}
			for _, dir := range dirs {
				if folderOf(dir) != folder {
					continue
				}
				name := folderLink(dir)
				if dir != folder {
					name = "↳ " + name
				}
				fmt.Fprintf(&rows, "| %s | %d | %s | %s |\n", name, layerOf[folder], entries[dir].audience(dir), entries[dir].job(t, dir))
			}
		}
		if rows.Len() > 0 {
			fmt.Fprintf(&b, "## %s\n\n| Folder | Layer | For | Job |\n|-|-:|-|-|\n%s\n", a.name, &rows)
		}
	}
	manual.CheckSection(t, root+"/server/README.md", "folders", b.String())
}

func TestReferenceTestMap(t *testing.T) {
	makefile, err := os.ReadFile(root + "/Makefile")
	if err != nil {
		t.Fatal(err)
	}
	entries := mapEntries(t, "test/...")
	for dir, targets := range runBy {
		if _, exists := entries[dir]; !exists {
			t.Errorf("runBy names %s, which is no package", dir)
		}
		for target := range strings.FieldsSeq(targets) {
			if !strings.Contains(string(makefile), "\n"+target+":") {
				t.Errorf("runBy names %q, which is no make target", target)
			}
		}
	}
	var suites, kits strings.Builder
	for _, dir := range slices.Sorted(maps.Keys(entries)) {
		e := entries[dir]
		row := fmt.Sprintf("| %s | %s | %s | %s |", folderLink(dir), e.audience(dir), e.job(t, dir), quoted("", e.variables))
		switch {
		case runBy[dir] != "":
			fmt.Fprintf(&suites, "%s %s |\n", row, quoted("make ", strings.Fields(runBy[dir])))
		case e.imported:
			fmt.Fprintln(&kits, row)
		default:
			t.Errorf("no package imports %s: say in runBy which make target runs it", dir)
		}
	}
	manual.CheckSection(t, root+"/test/README.md", "suites", "| Folder | For | Job | Variables | Run by |\n|-|-|-|-|-|\n"+suites.String())
	manual.CheckSection(t, root+"/test/README.md", "kits", "| Folder | For | Job | Variables |\n|-|-|-|-|\n"+kits.String())
}

func TestReferenceLayers(t *testing.T) {
	short := strings.NewReplacer("server/internal/", "internal/", "server/", "", " ", "  ")
	var bands []string
	for _, a := range areas {
		band := fmt.Sprintf(" %s: %s\n", a.name, a.purpose)
		for _, layer := range a.layers {
			band += fmt.Sprintf("   %2d  %s\n", layerOf[strings.Fields(layer)[0]], short.Replace(layer))
		}
		bands = append(bands, band)
	}
	manual.CheckSection(t, root+"/docs/internals/ARCHITECTURE.md", "layers", "```\n"+strings.Join(bands, "")+"```\n")
}
