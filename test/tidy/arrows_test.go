package tidy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// An arrow is stricter than the layers: the packages under from may import the module's packages under
// to, and no others. The first arrow whose from matches counts. A name ending in "/..." means everything below it, too.
type arrow struct {
	from string
	to   []string
}

var arrows = []arrow{
	// Pure cores know next to nothing.
	{"storage/record", nil},
	{"storage/binread", nil},
	{"raft/meta", []string{"storage/binread"}},
	{"server/partition", []string{"server/internal/base/wireerr", "storage/binread", "storage/record"}},
	{"server/internal/election", []string{"server/partition"}},
	{"server/internal/broker/spread", []string{"raft/meta"}},
	{"server/internal/base/retry", nil},
	{"server/internal/objects/logobject", []string{"storage/record"}},
	{"server/internal/objects/pack", []string{"server/internal/objects/logobject"}},
	{"server/internal/objects/remotelog", []string{"server/internal/objects/logobject", "storage/binread"}},
	{"server/internal/metadata/spaces", []string{"raft/meta", "server/auth", "server/internal/metadata/format"}},
	{"server/jsonscan", nil},
	{"server/internal/base/csvjson", []string{"server/jsonscan"}},
	{"server/search", []string{"server/internal/base/suggest", "server/jsonscan", "storage/record"}},
	{"server/txn", []string{"storage/record"}},
	{"server/queue/internal/delivery", []string{"storage/binread"}},
	{"server/schema/internal/catalog", []string{"storage/binread"}},
	{"server/queue/staterecord", []string{"server/queue/internal/delivery", "storage/binread", "storage/record"}},

	// What clients see: they know the wire, not the server.
	{"server/client", []string{"server/internal/spec/mirrorspec", "server/internal/base/retry", "server/internal/base/textinput", "storage/record"}},
	{"server/loadgen", nil},
	{"server/backup", []string{ // and the stored formats
		"server/auth", "server/client", "server/internal/metadata/format", "server/internal/objects/objstore", "server/internal/base/retry",
		"server/internal/objects/storeurl", "server/internal/objects/storestatus", "server/partition", "server/queue/staterecord", "server/secret", "server/txn", "storage/record",
		"server/internal/objects/logobject", "server/internal/objects/remotelog", "server/internal/objects/restorepoint", "server/internal/base/wireerr", "server/group",
		"server/internal/spec/mirrorspec", "server/internal/metadata/spaces", "server/internal/objects/logstore", "storage/vfs",
		"server/internal/spec/loss",
	}},
	{"server/config", []string{
		"server/internal/egress/allowlist", "server/internal/base/duration", "server/internal/objects/storeurl", "server/internal/base/suggest",
		"server/internal/base/textinput",
	}},
	{"server/internal/objects/objstore", []string{"server/internal/base/retry", "server/internal/objects/storeurl", "server/internal/base/textinput"}},
	{"server/internal/objects/restorepoint", []string{"server/internal/objects/logobject", "server/internal/objects/objstore", "server/internal/objects/storestatus", "server/internal/base/wireerr"}},
	{"server/internal/objects/storestatus", nil},

	// Wiring and commands stand on top of everything.
	{"server/chronik", []string{"server/...", "api/...", "kafka/...", "web", "storage/record"}},
	{"server/node/systemd", nil},
	{"test/tracedemo", []string{"test/internal/httpcall", "test/internal/proc", "test/loopback"}},
	{"test/realrun", []string{"server/client", "storage/record", "test/internal/httpcall", "test/internal/proc", "test/loopback"}},
	{"test/jsontest", []string{"test/long"}},
	{"test/servertest", []string{
		"test/apispec", "test/jsontest", "test/loopback", "test/proof", "test/wait", "server/...", "api/...", "storage/...",
	}},
	{"test/...", []string{"test/internal/...", "test/loopback", "server/...", "api/...", "kafka/...", "raft/...", "storage/..."}},

	// Paths of earlier releases.
	{"server/servertest", []string{"test/servertest", "server/config", "storage/vfs"}},
	{"server/chaos", []string{"test/chaos"}},
	{"server/sim", []string{"test/sim"}},

	// Parts of the adapters.
	{"api/client", nil},
	{"api/internal/read", []string{"api/internal/budget", "api/internal/cpuload", "server/...", "storage/..."}},
	{"web/internal/manual", nil},
	{"web/...", []string{".", "web/internal/manual"}},
	{".", nil},
}

// top are packages that only packages in their list may import, whatever the
// arrows say.
var top = map[string][]string{
	"server/chronik":    {},
	"server/node":       {"server/chronik", "test/servertest"},
	"test/servertest":   {"server/servertest"},
	"test/jsontest":     {"test/servertest"},
	"test/proof":        {"test/servertest"},
	"test/chaos":        {"server/chaos"},
	"test/sim":          {"server/sim"},
	"server/servertest": {},
	"server/chaos":      {},
	"server/sim":        {},
	"server/client": {
		"server/chronik", "test/realrun", "test/failover", "server/backup", "server/internal/backup/continuous",
		"server/internal/mirror/schemacopy", "server/internal/mirror/schemasync", "server/internal/apply/...", "api",
	},
	"server/backup":  {"server/chronik", "server/internal/backup/continuous", "server/internal/backup/topicrestore", "server/internal/backup/verifier"},
	"server/loadgen": {"server/chronik"},
	"server/config":  {"server/chronik", "server/node", "server/telemetry", "server/servertest", "test/servertest", "test/tidy", "api/...", "server/internal/apply/manifest"},
}

// owned are libraries that one package wraps for all others.
var owned = map[string]string{
	"github.com/dgraph-io/badger": "storage/kv",
	"go.etcd.io/raft":             "raft test/sim",
	"github.com/alecthomas/kong":  "server/chronik server/config",
	"github.com/minio/minio-go":   "server/internal/objects/objstore",
	"github.com/yuin/goldmark":    "web/internal/manual",
	"cel.dev/cel-go":              "server/search",
}

type listedPackage struct {
	ImportPath string
	Imports    []string
}

func packages(t *testing.T) []listedPackage {
	t.Helper()
	cmd := exec.Command("go", "list", "-e", "-deps", "-json=ImportPath,Imports", "./...")
	cmd.Dir = root
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, complaint.Bytes())
	}
	var all []listedPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listedPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		if ours(p.ImportPath) {
			all = append(all, p)
		}
	}
}

func ours(path string) bool { return path == module || strings.HasPrefix(path, module+"/") }

// below returns the folder of one of our packages, which is "." for the module's root.
func below(path string) string {
	return cmp.Or(strings.TrimPrefix(strings.TrimPrefix(path, module), "/"), ".")
}

func matches(pattern, path string) bool {
	prefix, wild := strings.CutSuffix(pattern, "/...")
	return path == prefix || (wild && strings.HasPrefix(path, prefix+"/"))
}

func anyMatches(patterns []string, path string) bool {
	for _, p := range patterns {
		if matches(p, path) {
			return true
		}
	}
	return false
}

func TestArrows(t *testing.T) {
	for _, p := range packages(t) {
		from := below(p.ImportPath)
		if folderOf(from) == "" {
			t.Errorf("%s has no layer: add its folder to areas in test/tidy/layers_test.go", from)
		}
		allowed := []string{"api/...", "kafka/...", "raft/...", "server/...", "storage/...", "web"}
		if i := slices.IndexFunc(arrows, func(a arrow) bool { return matches(a.from, from) }); i >= 0 {
			allowed = arrows[i].to
		}
		for _, imported := range p.Imports {
			checkImport(t, from, imported, allowed)
		}
	}
}

func checkImport(t *testing.T, from, imported string, allowed []string) {
	t.Helper()
	for library, owner := range owned {
		if strings.HasPrefix(imported, library) && !anyMatches(strings.Fields(owner), from) {
			t.Errorf("%s imports %s, which only %s may", from, imported, owner)
		}
	}
	if from == "api/internal/read" && matches("net/http/...", imported) {
		t.Errorf("%s imports %s: the read engine must not depend on HTTP", from, imported)
	}
	if !ours(imported) {
		return
	}
	to := below(imported)
	if !anyMatches(allowed, to) && to != from {
		t.Errorf("%s must not import %s", from, to)
	}
	if users, guarded := top[to]; guarded && !anyMatches(users, from) {
		t.Errorf("%s must not import %s: only %q may", from, to, users)
	}
}

func TestMatches(t *testing.T) {
	for _, tc := range []struct {
		pattern, path string
		want          bool
	}{
		{"api", "api", true}, {"api", "api/gen", false}, {"api/...", "api", true}, {"api/...", "api/gen", true},
		{"api/...", "apix", false}, {"raft/meta", "raft", false},
	} {
		if matches(tc.pattern, tc.path) != tc.want {
			t.Errorf("matches(%q, %q) = %v", tc.pattern, tc.path, !tc.want)
		}
	}
}
