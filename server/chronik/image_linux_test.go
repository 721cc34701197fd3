package main

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/loopback"
)

// imageUser is whom the image's program runs as.
const imageUser = 65532

// imageProgram builds the image's program, which needs no libraries.
func imageProgram(t *testing.T, bin string) {
	t.Helper()
	build := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", bin, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if f, err := elf.Open(bin); err != nil {
		t.Fatal(err)
	} else if libraries, err := f.ImportedLibraries(); err != nil || len(libraries) > 0 {
		t.Fatalf("the binary is not static: %v %v", libraries, err)
	}
}

// imageRoot makes the image's root directory around its program.
func imageRoot(t *testing.T, root string) {
	t.Helper()
	for _, dir := range []string{root, root + "/data"} {
		_ = os.Mkdir(dir, 0o755)
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chown(root+"/data", imageUser, imageUser); err != nil {
		t.Fatal(err)
	}
}

// The image's root directory, made by hand, is enough for a node: one static
// binary, no shell, no libraries, no root, a root directory that can't be
// written but for /data. Run by the image's own command, it is healthy, knows
// nobody who has not logged in, gets its first administrator, and ends in good order.
func TestImage(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_ROOT") == "" {
		t.Skip("changes its root directory: make test-root")
	}
	root, err := os.MkdirTemp("", "image")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	imageProgram(t, filepath.Join(root, "chronik"))
	imageRoot(t, root)
	address, err := loopback.New().Address()
	if err != nil {
		t.Fatal(err)
	}
	inside := func(args ...string) *exec.Cmd {
		cmd := &exec.Cmd{Path: "/chronik", Args: append([]string{"/chronik"}, args...), Dir: "/"}
		cmd.Env = []string{
			"CHRONIK_DATA_DIR=/data", "CHRONIK_HTTP=" + address, "CHRONIK_KAFKA=127.0.0.1:0", "CHRONIK_PEER=127.0.0.1:0",
			"CHRONIK_SERVER=http://" + address,
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Chroot: root, Credential: &syscall.Credential{Uid: imageUser, Gid: imageUser}, Pdeathsig: syscall.SIGKILL,
		}
		return cmd
	}
	node := inside(imageCommand(t)...)
	var log lockedBuffer
	node.Stderr = &log
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	var out []byte
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		if out, err = inside("health").CombinedOutput(); err == nil {
			break
		}
		if time.Now().After(deadline) {
			_ = node.Process.Kill()
			_ = node.Wait()
			t.Fatalf("never healthy: %s\n%s", out, log.String())
		}
	}
	if string(out) != "ready\n" {
		t.Errorf("health says %q", out)
	}
	if out, err := inside("topic", "list").CombinedOutput(); err == nil || !strings.Contains(string(out), "authentication is required") {
		t.Errorf("without a login: %v, %s", err, out)
	}
	create := inside("user", "create", "alice", "--role", "admin", "--secret-file", "/data/chronik.secret")
	create.Env = append(create.Env, "CHRONIK_SERVER="+address)
	if out, err := create.CombinedOutput(); err != nil || !strings.Contains(string(out), "user alice created") {
		t.Errorf("the first administrator: %v, %s", err, out)
	}
	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := node.Wait(); err != nil || !strings.Contains(log.String(), "stopped") {
		t.Errorf("it ended with %v:\n%s", err, log.String())
	}
	if out, err := inside("health").CombinedOutput(); err == nil {
		t.Errorf("a node that has gone is healthy: %s", out)
	}
}
