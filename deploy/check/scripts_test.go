package check

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// newHome returns a home directory with a copy of the scripts. Its bin has basic
// utilities and the given fake programs, each the body of a shell script.
func newHome(t *testing.T, fakes map[string]string) string {
	t.Helper()
	home := t.TempDir()
	for _, script := range []string{"tool", "jaeger"} {
		writeFile(t, home+"/deploy/"+script, readFile(t, "../"+script), 0o700)
	}
	for name, body := range fakes {
		writeFile(t, home+"/bin/"+name, []byte("#!/bin/sh\n"+body+"\n"), 0o700)
	}
	for _, name := range strings.Fields("bash cat cp dirname mkdir mv nohup rm sed seq sleep tail") {
		program, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(program, home+"/bin/"+name); err != nil {
			t.Fatal(err)
		}
	}
	return home
}

func runScript(t *testing.T, home, script string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), home+"/deploy/"+script, args...)
	cmd.Env = []string{"HOME=" + home, "PATH=" + home + "/bin"}
	out, err := output(cmd)
	return string(out), err
}

func TestToolPrefersInstalledThenPackaged(t *testing.T) {
	const (
		works   = "exit 0"
		fails   = "exit 1"
		install = `echo progress; mkdir -p "$3/bin" && cp ~/bin/works "$3/bin/helm"`
		compile = `while [ $# -gt 0 ]; do if [ "$1" = -o ]; then cp ~/bin/works "$2"; fi; shift; done`

		packaged = ".cache/chronik/package-*/bin/helm"
		built    = ".cache/chronik/helm-v*/helm"
	)
	for name, c := range map[string]struct {
		fakes      map[string]string
		args, want string // want is empty for a failure
	}{
		"installed":        {map[string]string{"helm": works, "micromamba": install, "go": compile}, "helm", "bin/helm"},
		"packaged":         {map[string]string{"micromamba": install, "go": compile}, "helm", packaged},
		"broken on PATH":   {map[string]string{"helm": fails, "micromamba": install, "go": compile}, "helm", packaged},
		"no package":       {map[string]string{"micromamba": fails, "go": compile}, "helm", built},
		"no micromamba":    {map[string]string{"go": compile}, "helm", built},
		"source requested": {map[string]string{"helm": works, "go": compile}, "helm --source", built},
		"build fails":      {map[string]string{"go": fails}, "helm", ""},
		"unknown program":  {map[string]string{"go": compile}, "works", ""},
		"Debian package": {map[string]string{
			"apt-get":  `[ "$*" = "download prometheus" ] && : >p.deb`,
			"dpkg-deb": "mkdir -p usr/bin && cp ~/bin/works usr/bin/promtool",
		}, "promtool", ".cache/chronik/package-*/bin/promtool"},
		"no Debian package": {map[string]string{"apt-get": fails, "go": compile}, "promtool", ".cache/chronik/promtool-v*/promtool"},
	} {
		t.Run(name, func(t *testing.T) {
			c.fakes["works"] = works
			home := newHome(t, c.fakes)
			for _, run := range []string{"first", "cached"} {
				got, err := runScript(t, home, "tool", strings.Fields(c.args)...)
				if ok, _ := filepath.Match(c.want, strings.TrimPrefix(got, home+"/")); !ok || (err != nil) != (c.want == "") {
					t.Fatalf("%s run: %q, %v; want %q", run, got, err, c.want)
				}
				for _, installer := range []string{"micromamba", "apt-get", "go"} {
					writeFile(t, home+"/bin/"+installer, []byte("#!/bin/sh\n"+fails), 0o700)
				}
			}
		})
	}
}

func TestJaegerPrefersInstalledThenImage(t *testing.T) {
	const (
		jaeger = `printf %s "$0 pages=$JAEGER_PAGES" >~/started`
		docker = `[ "$1" != run ] || printf %s "$0 $*" >~/started`
	)
	version := regexp.MustCompile(`(?m)^version=(\S+)`).FindSubmatch(readFile(t, "../jaeger"))[1]
	cached := "/.cache/chronik/jaeger-" + string(version) + "/jaeger"
	standIn := cached + " pages=deploy/jaeger-pages"
	container := "/bin/docker run --rm --publish 127.0.0.1:16686:16686 --publish 127.0.0.1:4318:4318 " + composeServices(t)["jaeger"].Image
	for name, c := range map[string]struct {
		fakes map[string]string
		want  string
	}{
		"installed":         {map[string]string{"jaeger": jaeger, "docker": docker}, "/bin/jaeger pages="},
		"Docker runs":       {map[string]string{"docker": docker}, container},
		"Docker is stopped": {map[string]string{"docker": "exit 1"}, standIn},
		"the pull fails":    {map[string]string{"docker": `[ "$1" = info ]`}, standIn},
		"neither":           {map[string]string{}, standIn},
	} {
		c.fakes["curl"] = "test -s ~/started"
		home := newHome(t, c.fakes)
		writeFile(t, home+cached, []byte("#!/bin/sh\n"+jaeger), 0o700)
		out, err := runScript(t, home, "jaeger", "up")
		if err != nil {
			t.Fatal(name, err)
		}
		if got := string(readFile(t, home+"/started")); got != home+c.want || strings.Contains(out, "stand-in") != (c.want == standIn) {
			t.Errorf("%s: started %q, want %q; it printed:\n%s", name, got, home+c.want, out)
		}
	}
}
