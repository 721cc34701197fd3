package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/apply/manifest"
)

// result is what a command line did.
type result struct {
	code     int
	out, err string
}

// chronik runs one command line in this process.
func chronik(t *testing.T, in string, args ...string) result {
	t.Helper()
	var out, err bytes.Buffer
	code := runRecycling(t.Context(), args, Streams{In: strings.NewReader(in), Out: &out, Err: &err})
	return result{code, out.String(), err.String()}
}

func TestExitCodes(t *testing.T) {
	t.Setenv("CHRONIK_SERVER", "http://127.0.0.1:1")
	for _, tc := range []struct {
		args string
		code int
		says string
	}{
		{"", exitOK, "Usage: chronik"},
		{"--help", exitOK, "curl"},
		{"topic --help", exitOK, "describe"},
		{"version", exitOK, "chronik "},
		{"--version", exitOK, "chronik "},
		{"help", exitOK, "Usage: chronik"},
		{"help topic", exitOK, "describe"},
		{"help topic create", exitOK, "--partitions"},
		{"help toppic", exitUsage, `did you mean "topic"`},
		{"topic list --output yaml", exitUsage, `Try "chronik topic list --help"`},
		{"topic create t --partitions 0", exitUsage, "--partitions: must be at least 1, got 0"},
		{"topic create t --partitions -1", exitUsage, "must be at least 1"},
		{"topic create t --partitions 9999999999", exitUsage, "--partitions"},
		{"topic create t --replication-factor 0", exitUsage, "--replication-factor: must be at least 1"},
		{"topic create t --config", exitUsage, "use NAME=VALUE"},
		{"topic create t -c retention.ms", exitUsage, `--config: "retention.ms": use NAME=VALUE`},
		{"topic alter t --partitions 0", exitUsage, "must be at least 1"},
		{"consume t --limit 0", exitUsage, "--limit: must be at least 1, got 0"},
		{"consume t -n -1", exitUsage, "must be at least 1"},
		{"consume t u --partition 1", exitUsage, "single topic"},
		{"consume t --partition -1", exitUsage, "--partition: must be at least 0"},
		{"produce t --partition -1", exitUsage, "must be at least 0"},
		{"--server http://127.0.0.1:2 topic list", exitFailed, "no node is reachable at http://127.0.0.1:2"},
		{"--server=127.0.0.1:2 -o json consume t -n 1", exitFailed, "no node is reachable at http://127.0.0.1:2"},
		{"--server 127.0.0.1:2 topic list --server 127.0.0.1:3", exitFailed, "no node is reachable at http://127.0.0.1:3"},
		{"--server 127.0.0.1:2 help topic", exitOK, "describe"},
		{"--server 127.0.0.1:2 --help", exitOK, "describe"},
		{"--server 127.0.0.1:2", exitOK, "Usage: chronik"},
		{"--server", exitUsage, "--server"},
		{"--server 127.0.0.1:2 config check", exitUsage, "--server"},
		{"toppic", exitUsage, `did you mean "topic"`},
		{"topic", exitUsage, "--help"},
		{"consume", exitUsage, `expected "<topic>`},
		{"consume t --form x", exitUsage, "--from"},
		{"consume t --from yesterday", exitUsage, "2026-01-31T12:00:00Z"},
		{"consume t -d \\q", exitUsage, "--delimiter"},
		{"produce t --acks most", exitUsage, "--acks"},
		{"produce t -H broken", exitUsage, "NAME=VALUE"},
		{"produce t -k a -K :", exitUsage, "cannot be used together"},
		{"topic alter t", exitUsage, "nothing to change"},
		{"topic alter t -c a=1 --unset a", exitUsage, "both set and unset"},
		{"bench produce t --batch 0", exitUsage, "batch"},
		{"bench produce t --server ftp://x", exitUsage, "http://"},
		{"health --server a:1,b:1", exitUsage, "one node"},
		{"topic list --server 127.0.0.1:1,ftp://x", exitUsage, `"ftp://x"`},
		{"cluster status --server ftp://x", exitUsage, "HOST:PORT"},
		{"serve --http 0.0.0.0:80", exitUsage, "--insecure"},
		{"serve --config /does/not/exist", exitFailed, "no such file"},
		{"cluster status", exitFailed, "chronik serve"},
		{"topic list", exitFailed, "no node is reachable at http://127.0.0.1:1"},
		{"produce t --file /does/not/exist", exitFailed, "no such file"},
	} {
		t.Run(tc.args, func(t *testing.T) {
			got := chronik(t, "", strings.Fields(tc.args)...)
			talk := got.err
			if tc.code == exitOK {
				talk = got.out
			}
			if got.code != tc.code || !strings.Contains(talk, tc.says) {
				t.Errorf("exit code %d, want %d; stdout %q, stderr %q", got.code, tc.code, got.out, got.err)
			}
			if tc.code != exitOK && got.out != "" {
				t.Errorf("a failure wrote to stdout: %q", got.out)
			}
		})
	}
}

func TestVersionForms(t *testing.T) {
	for _, args := range []string{"version --json", "version --output json"} {
		var v struct{ Version, Go, Platform string }
		got := chronik(t, "", strings.Fields(args)...)
		if err := json.Unmarshal([]byte(got.out), &v); err != nil || v.Version == "" || !strings.HasPrefix(v.Go, "go") {
			t.Errorf("%s: %q, %v", args, got.out, err)
		}
	}
}

func TestConfigCommands(t *testing.T) {
	t.Setenv("CHRONIK_DEFAULT_PARTITIONS", "5")
	printed := chronik(t, "", "config", "print", "--node-id", "3")
	if printed.code != exitOK || !strings.Contains(printed.out, "node-id: 3\n") ||
		!strings.Contains(printed.out, "default-partitions: 5\n") {
		t.Fatalf("%+v", printed)
	}
	file := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(file, []byte(printed.out), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := chronik(t, "", "config", "check", "--config", file); got.code != exitOK || got.out != "" {
		t.Errorf("what print wrote is refused: %+v", got)
	}
	if err := os.WriteFile(file, []byte("node-idd: 3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := chronik(t, "", "config", "check", "--config", file)
	if got.code != exitFailed || !strings.Contains(got.err, `did you mean "node-id"`) {
		t.Errorf("%+v", got)
	}
	if got := chronik(t, "", "config", "print", "-o", "json"); !json.Valid([]byte(got.out)) {
		t.Errorf("no JSON: %q", got.out)
	}
}

func TestCompletion(t *testing.T) {
	for shell, wants := range map[string][]string{
		"bash": {"complete -o default -F _chronik chronik", "create list describe alter delete", "--follow", "all leader none"},
		"zsh":  {"#compdef chronik\n", "compdef _chronik chronik"},
		"fish": {"complete -c chronik", "-l follow -s f", "'text json'"},
	} {
		got := chronik(t, "", "completion", shell)
		for _, want := range wants {
			if got.code != exitOK || !strings.Contains(got.out, want) {
				t.Errorf("%s: exit code %d, no %q", shell, got.code, want)
			}
		}
	}
	if got := chronik(t, "", "completion", "cmd"); got.code != exitUsage {
		t.Errorf("%+v", got)
	}
}

// TestBashCompletes asks a real shell, where there is one.
func TestBashCompletes(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("no bash")
	}
	script := chronik(t, "", "completion", "bash").out
	for line, want := range map[string]string{
		"chronik top":                         "topic",
		"chronik topic ":                      "create list describe alter delete erase erasure restore sign --help",
		"chronik queue de":                    "describe delete deliver-now dead-letters",
		"chronik queue dead-letters q --wh":   "--where",
		"chronik schedule alter s --missed ":  "latest all none",
		"chronik topic create --par":          "--partitions",
		"chronik produce x --acks ":           "all leader none",
		"chronik topic list --output ":        "text json",
		"chronik --server x topic del":        "delete",
		"chronik consume topic --follow --fr": "--from",
	} {
		words := strings.Split(line, " ")
		ask := script + "\nCOMP_WORDS=(" + strings.Join(words[:len(words)-1], " ") + " \"" + words[len(words)-1] + "\")\n" +
			"COMP_CWORD=$((${#COMP_WORDS[@]}-1))\n_chronik\necho \"${COMPREPLY[*]}\"\n"
		out, err := exec.Command(bash, "-c", ask).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("%q completes to %q, want %q (%v)", line, got, want, err)
		}
	}
}

// Names of topics and groups are offered as text: none is run, or two words.
func TestBashCompletesNames(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("no bash")
	}
	script := chronik(t, "", "completion", "bash").out + `
chronik() { # the answer of a node that knows one name of each kind
  [ "$1" = __names ] || exit 1
  shift
  [ "$1" = --server ] && { printf 'at %s\n' "$2"; shift 2; }
  printf '%s $(echo run)\n' "$2"
}
`
	for line, want := range map[string]string{
		`produce ""`:                        `topic\ \$\(echo\ run\)`,
		`consume t --group ""`:              `group\ \$\(echo\ run\)`,
		`consume t ""`:                      `topic\ \$\(echo\ run\)`,
		`group describe ""`:                 `group\ \$\(echo\ run\)`,
		`--server x:1 topic describe ""`:    `at\ x:1 topic\ \$\(echo\ run\)`,
		`topic describe --server = x:1 ""`:  `at\ x:1 topic\ \$\(echo\ run\)`,
		`queue deliver-now ""`:              `queue\ \$\(echo\ run\)`,
		`schedule run ""`:                   `schedule\ \$\(echo\ run\)`,
		`schedule alter s --topic ""`:       `topic\ \$\(echo\ run\)`,
		`cluster ""`:                        ``,
		`topic describe --server ""`:        `topic\ \$\(echo\ run\)`,
		`topic delete --nothing-of-the-kin`: ``,
	} {
		ask := script + "COMP_WORDS=(chronik " + line + ")\nCOMP_CWORD=$((${#COMP_WORDS[@]}-1))\n_chronik\n" +
			"for r in \"${COMPREPLY[@]}\"; do case $r in *run*|at*) echo \"$r\";; esac; done\n"
		out, err := exec.Command(bash, "-c", ask).CombinedOutput()
		if got := strings.Join(strings.Split(strings.TrimSpace(string(out)), "\n"), " "); err != nil || got != want {
			t.Errorf("%q completes to %q, want %q (%v)", line, got, want, err)
		}
	}
}

func TestNamesForCompletion(t *testing.T) {
	withNode(t)
	must(t, "x\n", "produce", "orders")
	must(t, "x\n", "produce", "payments")
	must(t, "", "consume", "orders", "--group", "billing group", "--limit", "1")
	for want, args := range map[string][]string{
		"orders\npayments\n": {"topic", ""}, "payments\n": {"topic", "pay"}, "billing group\n": {"group", ""}, "": {"group", "x"},
	} {
		if got := must(t, "", append([]string{"__names", "--"}, args...)...); got != want {
			t.Errorf("%v: %q", args, got)
		}
	}
	if got := chronik(t, "", "__names", "--server", "127.0.0.1:1", "topic"); got.out+got.err != "" || got.code != exitOK {
		t.Errorf("without a node: %+v", got)
	}
}

func TestParseStart(t *testing.T) {
	for from, check := range map[string]func(start) bool{
		"earliest":                  func(s start) bool { return s == start{} },
		"latest":                    func(s start) bool { return s.latest },
		"42":                        func(s start) bool { return s.offset != nil && *s.offset == 42 },
		"0":                         func(s start) bool { return s.offset != nil && *s.offset == 0 },
		"-10":                       func(s start) bool { return s.tail == 10 },
		"2026-01-31T12:00:00Z":      func(s start) bool { return s.time.Unix() == 1769860800 },
		"2026-01-31T13:00:00+01:00": func(s start) bool { return s.time.Unix() == 1769860800 },
	} {
		if s, err := parseStart(from, time.Now()); err != nil || !check(s) {
			t.Errorf("%s: %+v, %v", from, s, err)
		}
	}
	if _, err := parseStart("1769860800.5", time.Now()); err == nil || !strings.Contains(err.Error(), "--since") {
		t.Errorf("a fractional number: %v", err)
	}
}

func TestPlainConfigs(t *testing.T) {
	for text, want := range map[string]string{
		"retention.ms=7d": "604800000", "retention.ms=1d12h": "129600000", "segment.ms=2w": "1209600000",
		"retention.ms=1w1d1h1m1s1ms": "694861001", "retention.ms=90s": "90000", "retention.ms=1.5h": "5400000",
		"retention.ms=-1": "-1", "retention.ms=3600000": "3600000", "retention.ms=0d": "0",
		"segment.bytes=64KiB": "65536", "retention.bytes=1GiB": "1073741824", "retention.bytes=-1": "-1",
		"max.message.bytes=1 MB": "1048576",
		// Nodes say what is wrong with these.
		"retention.ms=7x": "7x", "retention.ms=": "", "retention.ms=1us": "1us", "retention.ms=-1d": "-1d",
		"retention.ms=99999999999999w": "99999999999999w", "retention.bytes=7d": "7d", "retention.ms=d": "d",
		"cleanup.policy=compact": "compact", "min.insync.replicas=2k": "2k",
	} {
		name, value, _ := strings.Cut(text, "=")
		if got := manifest.ConfigValue(name, value); got != want {
			t.Errorf("%s is sent as %q, want %q", text, got, want)
		}
	}
}
