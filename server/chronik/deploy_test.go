package main

import (
	"encoding/json"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/server/config"
)

// settings are the flags of "chronik serve" and their variables.
func settings(t *testing.T) (flags, variables []string) {
	t.Helper()
	var c config.Config
	for _, f := range kong.Must(&c).Model.Flags {
		flags = append(flags, f.Name)
		variables = append(variables, f.Envs...)
	}
	return flags, variables
}

var (
	flagText     = regexp.MustCompile(`--([a-z][a-z-]+)`)
	variableText = regexp.MustCompile(`CHRONIK_[A-Z_]+`)
	comment      = regexp.MustCompile(`(?m)^\s*#.*$`)
)

// Whatever is deployed gives only flags and variables that there are.
func TestDeployedSettings(t *testing.T) {
	flags, variables := settings(t)
	var files []string
	for _, root := range []string{"../../Dockerfile", "../../deploy/compose.yaml", "../../deploy/systemd", "../../deploy/helm"} {
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && filepath.Base(path) != "NOTES.txt" {
				files = append(files, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	// What is other programs', and Docker's own.
	others := []string{"config", "build-arg", "build", "now", "chown", "from", "interval", "enable-feature", "timeout", "start-period",
		"retries", "storage", "wait", "replicas", "set", "namespace", "server", "if-not-exists", "reuse-values", "platform",
		"prune", "allow-data-loss", "cascade"}
	seen := 0
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text := comment.ReplaceAllString(string(raw), "")
		for _, m := range flagText.FindAllStringSubmatch(text, -1) {
			if seen++; !slices.Contains(flags, m[1]) && !slices.Contains(others, m[1]) {
				t.Errorf("%s: there is no flag --%s", file, m[1])
			}
		}
		for _, name := range variableText.FindAllString(text, -1) {
			if seen++; !slices.Contains(variables, name) && name != "CHRONIK_SERVER" {
				t.Errorf("%s: there is no variable %s", file, name)
			}
		}
	}
	if seen < 30 {
		t.Errorf("only %d settings were found in %v", seen, files)
	}
}

// imageCommand returns the image's default arguments.
func imageCommand(t *testing.T) (command []string) {
	t.Helper()
	text, err := os.ReadFile("../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(text), "\nCMD ")
	if err := json.Unmarshal([]byte(list), &command); err != nil {
		t.Fatalf("%q: %v", list, err)
	}
	return command
}

// Docker's legacy builder rejects an empty platform, and podman 4.3 rejects the default "linux" in a FROM line.
func TestImageBuildsOnTheBuildersPlatform(t *testing.T) {
	text, err := os.ReadFile("../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	got := regexp.MustCompile(`(?m)^(FROM --platform\S*|ARG .*BUILDPLATFORM.*)`).FindAllString(string(text), -1)
	if want := []string{"ARG COMPILE_ON=${BUILDPLATFORM:-linux}", "FROM --platform=$COMPILE_ON"}; !slices.Equal(got, want) {
		t.Errorf("the Dockerfile has %q, want %q", got, want)
	}
}

func TestContainerDefaultsYield(t *testing.T) {
	for name, values := range map[string][]string{ // from the image, the file, the variable and the flag
		"secret-file":     {"/data/chronik.secret", "/b", "/c", "/d"},
		"http-advertise":  {"127.0.0.1:8080", "b:1", "c:1", "d:1"},
		"kafka-advertise": {"127.0.0.1:9092", "b:1", "c:1", "d:1"},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(want string, flags ...string) {
				t.Helper()
				got := must(t, "", slices.Concat([]string{"config", "print"}, imageCommand(t)[1:], flags)...)
				if !strings.Contains(got, "\n"+name+": "+want+"\n") {
					t.Errorf("%s is not %s:\n%s", name, want, got)
				}
			}
			check(values[0])
			file := filepath.Join(t.TempDir(), "chronik.yaml")
			if err := os.WriteFile(file, []byte(name+": "+values[1]), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("CHRONIK_CONFIG", file)
			check(values[1])
			t.Setenv("CHRONIK_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_")), values[2])
			check(values[2])
			check(values[3], "--"+name, values[3])
		})
	}
	for value, want := range map[string]string{"rack": "NAME=VALUE", "rak=a": `did you mean "rack"`, "node-id=x": "integer"} {
		if got := chronik(t, "", "config", "print", "--default", value); got.code != exitUsage || !strings.Contains(got.err, want) {
			t.Errorf("--default %s: %+v", value, got)
		}
	}
}

// composeFile is deploy/compose.yaml, as far as tests look at it.
type composeFile struct {
	Services map[string]struct {
		Image       string
		Command     []string
		Ports       []string
		Volumes     []string
		Environment map[string]string
		Healthcheck struct{ Test []string }
		DependsOn   map[string]struct{ Condition string } `yaml:"depends_on"`
	}
	Volumes map[string]any
}

func readCompose(t *testing.T) (file composeFile) {
	t.Helper()
	raw, err := os.ReadFile("../../deploy/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(raw, &file); err != nil {
		t.Fatal(err)
	}
	return file
}

// Nodes of the compose file have a secret file that is made before they start, by a
// service that can be run again; nothing is published beyond loopback.
func TestComposeFile(t *testing.T) {
	file := readCompose(t)
	maker := file.Services["secret"]
	if want := []string{"secret", "new", "--if-not-exists", "/data/chronik.secret"}; !slices.Equal(maker.Command, want) ||
		!slices.Equal(maker.Volumes, []string{"secret:/data"}) {
		t.Errorf("the secret file is made by %+v", maker)
	}
	nodes := 0
	for name, s := range file.Services {
		if s.Image == "" || len(s.Ports) == 0 && name != "secret" && name != "s3" && name != "apply" {
			t.Errorf("%s: %+v", name, s)
		}
		for _, p := range s.Ports {
			if !strings.HasPrefix(p, "127.0.0.1:") {
				t.Errorf("%s publishes %s", name, p)
			}
		}
		for _, v := range s.Volumes {
			source, _, _ := strings.Cut(v, ":")
			if _, ok := file.Volumes[source]; !ok && !strings.HasPrefix(source, "./") && !strings.HasPrefix(source, "${") {
				t.Errorf("%s has the volume %s, which is not declared", name, v)
			}
		}
		if !strings.HasPrefix(name, "chronik-") {
			continue
		}
		nodes++
		if !slices.Contains(s.Volumes, "secret:/secret:ro") || s.DependsOn["secret"].Condition != "service_completed_successfully" {
			t.Errorf("%s starts without the secret file: %+v", name, s)
		}
		for variable, value := range s.Environment {
			if strings.HasPrefix(variable, "CHRONIK_") {
				t.Setenv(variable, value)
			}
		}
		var c config.Config
		parser := kong.Must(&c, kong.Exit(func(int) {}))
		if _, err := parser.Parse(s.Command[1:]); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if err := c.Validate(); err != nil || c.Insecure || c.SecretFile != "/secret/chronik.secret" {
			t.Errorf("%s: %v, secret file %q", name, err, c.SecretFile)
		}
	}
	if nodes != 3 {
		t.Errorf("%d nodes", nodes)
	}
}

// The demo does not take another process for its node.
func TestDemoBesideAnother(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("no bash")
	}
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("no curl")
	}
	var asked []string
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Method+" "+r.URL.Path)
	}))
	address := other.Listener.Addr().String()
	demo := exec.CommandContext(t.Context(), bash, "../../deploy/demo")
	demo.Env = append(os.Environ(), "CHRONIK_HTTP="+address, "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:1")
	said, err := demo.CombinedOutput()
	other.Close()
	if err == nil || !strings.Contains(string(said), address+" is in use") {
		t.Errorf("%v: %s", err, said)
	}
	if !slices.Equal(asked, []string{"GET /"}) {
		t.Errorf("the other process was asked %q", asked)
	}
}

// A cluster on one machine begins beside a node of the default settings.
func TestClusterPorts(t *testing.T) {
	script, err := os.ReadFile("../../deploy/cluster")
	if err != nil {
		t.Fatal(err)
	}
	var c config.Config
	ports := regexp.MustCompile(`--(http|kafka|peer) "127\.0\.0\.1:(\d+)\$1"`).FindAllStringSubmatch(string(script), -1)
	if len(ports) != 3 {
		t.Fatalf("the script gives %q", ports)
	}
	for _, f := range kong.Must(&c).Model.Flags {
		for _, p := range ports {
			for id := range 3 {
				if f.Default == "127.0.0.1:"+p[2]+strconv.Itoa(id+1) {
					t.Errorf("node %d: --%s is the default of --%s, %s", id+1, p[1], f.Name, f.Default)
				}
			}
		}
	}
}

// The settings that come with the unit are valid, those that are commented out,
// too.
func TestSampleSettings(t *testing.T) {
	raw, err := os.ReadFile("../../deploy/systemd/chronik.yaml")
	if err != nil {
		t.Fatal(err)
	}
	all := regexp.MustCompile(`(?m)^#(?: {2}-|[a-z-]+:)`).ReplaceAllStringFunc(string(raw), func(s string) string { return s[1:] })
	for name, text := range map[string]string{"as it is": string(raw), "all of it": all} {
		file := filepath.Join(t.TempDir(), "chronik.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		must(t, "", "config", "check", "--config", file)
		if got := must(t, "", "config", "print", "--config", file); name == "all of it" && !strings.Contains(got, "3@10.0.0.3:7070") {
			t.Errorf("not all of it was read:\n%s", got)
		}
	}
}

// Go sizes accept queues by /proc/sys/net/core/somaxconn, and falls back to 128.
func TestUnitKeepsProcSysReadable(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/systemd/chronik.service")
	if err != nil {
		t.Fatal(err)
	}
	hides := regexp.MustCompile(`(?m)^\s*(ProcSubset\s*=\s*pid|(InaccessiblePaths|TemporaryFileSystem)\s*=.*/proc).*`)
	if line := hides.Find(unit); line != nil {
		t.Errorf("%s hides /proc/sys", line)
	}
}
