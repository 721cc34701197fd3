package check

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// releaseTree returns a source tree of version 1.2.3 with what deploy/release reads.
func releaseTree(t *testing.T, changelog string) string {
	t.Helper()
	dir := t.TempDir()
	writeFile(t, dir+"/deploy/release", readFile(t, "../release"), 0o700)
	writeFile(t, dir+"/server/chronik/version.go", []byte("package main\n\nconst release = \"1.2.3\"\n"), 0o600)
	writeFile(t, dir+"/CHANGELOG.md", []byte(changelog), 0o600)
	for _, name := range []string{
		"LICENSE", "README.md", "CONTRIBUTING.md", "SECURITY.md", "openapi.yaml", "docs/guides/TUTORIAL.md", "docs/guides/a.png",
		"deploy/systemd/chronik.service", "deploy/systemd/chronik.yaml",
	} {
		writeFile(t, dir+"/"+name, []byte(name), 0o600)
	}
	return dir
}

// runIn runs a program in dir, where Git sees no repository or configuration outside dir.
func runIn(t *testing.T, dir, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_DIR=" + dir + "/.git", "GIT_WORK_TREE=" + dir}
	out, err := output(cmd)
	return string(out), err
}

func mustRunIn(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	out, err := runIn(t, dir, program, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func commitAll(t *testing.T, dir string) {
	t.Helper()
	mustRunIn(t, dir, "git", "init")
	mustRunIn(t, dir, "git", "add", ".")
	mustRunIn(t, dir, "git", "-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "--message", "Add the files")
}

func TestReleaseNotes(t *testing.T) {
	const url = "https://example.com/o/r"
	for name, c := range map[string]struct{ changelog, tag, want, wantError string }{
		"between others": {"# Log\n## 1.2.30\nlater\n## 1.2.3\n\n### Added\n\n- a\n\n## 1.2.2\nb\n", "v1.2.3", "### Added\n\n- a", ""},
		"dated and last": {"## 1.2.3 (2026-12-27)\na\n", "v1.2.3", "a", ""},
		"CRLF":           {"## 1.2.3\r\n\r\na\r\nb\r\n", "v1.2.3", "a\nb", ""},
		"links": {"## 1.2.3\n[a](LICENSE#b) [c](#d) [e](https://example.org)\n", "v1.2.3",
			"[a](" + url + "/blob/v1.2.3/LICENSE#b) [c](" + url + "/blob/v1.2.3/CHANGELOG.md#d) [e](https://example.org)", ""},
		"other tag":     {"## 1.2.4\na\n## 1.2.3\nb\n", "v1.2.4", "", "has version 1.2.3"},
		"no section":    {"## 1.2.30\na\n", "v1.2.3", "", "CHANGELOG.md has no text"},
		"empty section": {"## 1.2.3\n\n## 1.2.2\na\n", "v1.2.3", "", "CHANGELOG.md has no text"},
	} {
		got, err := runIn(t, releaseTree(t, c.changelog), "deploy/release", "notes", c.tag, url)
		if got != c.want || (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
			t.Errorf("%s: got %q, %v; want %q, %q", name, got, err, c.want, c.wantError)
		}
	}
}

// The release workflow would accept a tag of the source tree's version.
func TestReleaseHasNotes(t *testing.T) {
	mustRunIn(t, ".", "../release", "notes", "v"+mustRunIn(t, ".", "../release", "version"))
}

func TestReleaseVersion(t *testing.T) {
	dir := releaseTree(t, "")
	writeFile(t, dir+"/Makefile", readFile(t, "../../Makefile"), 0o600)
	writeFile(t, dir+"/server/chronik/version.go", []byte("package main\r\n\r\nconst release = \"1.2.3\"\r\n"), 0o600)
	if got := mustRunIn(t, dir, "make", "-n", "build"); !strings.Contains(got, "main.version=1.2.3 ") {
		t.Errorf("with CRLF, make runs %q", got)
	}
	writeFile(t, dir+"/server/chronik/version.go", []byte("package main\n"), 0o600)
	for _, command := range [][]string{{"deploy/release", "version"}, {"make", "-n", "build"}} {
		if got, err := runIn(t, dir, command[0], command[1:]...); err == nil || !strings.Contains(err.Error(), "version.go has no line") {
			t.Errorf("%s without a version: %q, %v", command, got, err)
		}
	}
}

func TestReleaseInsideAnotherRepository(t *testing.T) {
	outer := t.TempDir()
	if err := os.Rename(releaseTree(t, ""), outer+"/sources"); err != nil {
		t.Fatal(err)
	}
	commitAll(t, outer)
	if got := mustRunIn(t, outer, "sources/deploy/release", "commit"); got != "unknown" {
		t.Errorf("the commit is %q, want unknown", got)
	}
}

func TestFailedArchiveLeavesNoFile(t *testing.T) {
	dir := releaseTree(t, "")
	writeFile(t, dir+"/name", []byte("binary"), 0o700)
	check := func(want string) {
		t.Helper()
		if _, err := runIn(t, dir, "deploy/release", "archive", "name", "docs"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		if _, err := os.Stat(dir + "/name.tar.gz"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the archive was left behind: %v", err)
		}
	}
	check("not a Git clone")
	if err := os.Remove(dir + "/LICENSE"); err != nil {
		t.Fatal(err)
	}
	commitAll(t, dir)
	check("LICENSE")
}

func TestReleaseCommit(t *testing.T) {
	dir := releaseTree(t, "")
	check := func(want string) {
		t.Helper()
		if got := mustRunIn(t, dir, "deploy/release", "commit"); got != want {
			t.Errorf("the commit is %q, want %q", got, want)
		}
	}
	check("unknown")
	commitAll(t, dir)
	head := mustRunIn(t, dir, "git", "rev-parse", "HEAD")
	check(head)
	writeFile(t, dir+"/server/chronik/untracked.go", nil, 0o600)
	check(head + ", changed")
	mustRunIn(t, dir, "git", "clean", "--force")
	check(head)
	writeFile(t, dir+"/README.md", []byte("edited"), 0o600)
	check(head + ", changed")
}

func TestReleaseArchive(t *testing.T) {
	dir := releaseTree(t, "changes")
	commitAll(t, dir)
	build := func(modified time.Time) []byte {
		writeFile(t, dir+"/dist/name", []byte("binary"), 0o700)
		for _, name := range []string{"README.md", "docs/guides/TUTORIAL.md", "manual/index.html"} {
			writeFile(t, dir+"/bin/site/"+name, []byte("written by make manual"), 0o600)
		}
		for _, name := range []string{"/dist/name", "/LICENSE", "/bin/site/README.md"} {
			if err := os.Chtimes(dir+name, modified, modified); err != nil {
				t.Fatal(err)
			}
		}
		mustRunIn(t, dir, "deploy/release", "archive", "dist/name", "bin/site")
		return readFile(t, dir+"/dist/name.tar.gz")
	}
	archive := build(time.Unix(1e9, 0))
	if !bytes.Equal(archive, build(time.Unix(15e8, 0))) {
		t.Error("the archive depends on the times of its files")
	}
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	modes := map[string]int64{}
	for files := tar.NewReader(plain); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if _, repeated := modes[header.Name]; repeated {
			t.Errorf("the archive has %s twice", header.Name)
		}
		if header.Typeflag == tar.TypeReg {
			modes[header.Name] = header.Mode
		}
	}
	want := map[string]int64{
		"name/chronik": 0o755, "name/LICENSE": 0o644, "name/README.md": 0o644, "name/manual/index.html": 0o644,
		"name/chronik.service": 0o644, "name/chronik.yaml": 0o644, "name/docs/guides/a.png": 0o644,
		"name/openapi.yaml": 0o644, "name/docs/guides/TUTORIAL.md": 0o644,
	}
	if !maps.Equal(modes, want) {
		t.Errorf("the archive has %v, want %v", modes, want)
	}
}
