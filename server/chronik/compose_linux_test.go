package main

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// containers run services of the compose file without Docker: each in the image's
// root directory, as its user, on a network namespace of its own.
type containers struct {
	t     *testing.T
	file  composeFile
	roots string
	nets  string // what the namespaces' names begin with
}

func newContainers(t *testing.T) *containers {
	t.Helper()
	for _, tool := range []string{"ip", "chroot"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s: %v", tool, err)
		}
	}
	c := &containers{t: t, file: readCompose(t), nets: fmt.Sprintf("chronik-%d-", os.Getpid())}
	var err error
	if c.roots, err = os.MkdirTemp("", "compose"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(c.roots) })
	if err := os.Chmod(c.roots, 0o755); err != nil {
		t.Fatal(err)
	}
	imageProgram(t, filepath.Join(c.roots, "program"))
	c.ip("netns add %sswitch", c.nets)
	t.Cleanup(func() { c.ip("netns del %sswitch", c.nets) })
	c.ip("-n %sswitch link add br0 type bridge", c.nets)
	c.ip("-n %sswitch link set br0 up", c.nets)
	return c
}

func (c *containers) ip(format string, args ...any) {
	c.t.Helper()
	command := fmt.Sprintf(format, args...)
	if out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
		c.t.Fatalf("ip %s: %v: %s", command, err, out)
	}
}

// create makes a container's root directory and its network, with a number as address.
func (c *containers) create(name string, number int) {
	c.t.Helper()
	root := filepath.Join(c.roots, name)
	imageRoot(c.t, root)
	if err := os.Link(filepath.Join(c.roots, "program"), filepath.Join(root, "chronik")); err != nil {
		c.t.Fatal(err)
	}
	var hosts strings.Builder
	hosts.WriteString("127.0.0.1 localhost\n")
	for id := 1; id <= 3; id++ {
		fmt.Fprintf(&hosts, "10.0.0.%d chronik-%d\n", id, id)
	}
	if err := os.Mkdir(filepath.Join(root, "etc"), 0o755); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "etc", "hosts"), []byte(hosts.String()), 0o644); err != nil {
		c.t.Fatal(err)
	}
	net := c.nets + name
	c.ip("netns add %s", net)
	c.t.Cleanup(func() { c.ip("netns del %s", net) })
	c.ip("-n %sswitch link add port%d type veth peer name eth0 netns %s", c.nets, number, net)
	c.ip("-n %sswitch link set port%d master br0 up", c.nets, number)
	c.ip("-n %s addr add 10.0.0.%d/24 dev eth0", net, number)
	c.ip("-n %s link set eth0 up", net)
	c.ip("-n %s link set lo up", net)
}

// command runs the image's program in a container.
func (c *containers) command(name string, args ...string) *exec.Cmd {
	user := fmt.Sprintf("--userspec=%d:%d", imageUser, imageUser)
	args = append([]string{"netns", "exec", c.nets + name, "chroot", user, filepath.Join(c.roots, name), "/chronik"}, args...)
	cmd := exec.CommandContext(c.t.Context(), "ip", args...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"),
		"CHRONIK_DATA_DIR=/data", "CHRONIK_HTTP=0.0.0.0:8080", "CHRONIK_KAFKA=0.0.0.0:9092", "CHRONIK_PEER=0.0.0.0:7070",
	}
	for variable, value := range c.file.Services[name].Environment {
		cmd.Env = append(cmd.Env, variable+"="+value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// The compose file's nodes find each other, are healthy, and get their first
// administrator, by nothing but what the file gives them.
func TestImagesOfComposeFile(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_ROOT") == "" {
		t.Skip("changes root directories and makes networks: make test-root")
	}
	c := newContainers(t)
	c.create("secret", 9)
	for range 2 { // "up" runs it each time
		if out, err := c.command("secret", c.file.Services["secret"].Command...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	nodes := map[string]*exec.Cmd{}
	logs := map[string]*lockedBuffer{}
	for id := 1; id <= 3; id++ {
		name := fmt.Sprint("chronik-", id)
		c.create(name, id)
		c.share("secret/data", name+"/secret")
		node := c.command(name, c.file.Services[name].Command...)
		logs[name] = &lockedBuffer{}
		node.Stdout, node.Stderr = logs[name], logs[name]
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		nodes[name] = node
	}
	for name := range nodes {
		test := c.file.Services[name].Healthcheck.Test // CMD, /chronik, …
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			out, err := c.command(name, test[2:]...).CombinedOutput()
			if err == nil {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s is not healthy: %s\n%s", name, out, logs[name].String())
			}
		}
	}
	c.create("apply", 8)
	c.share("secret/data", "apply/secret")
	if out, err := exec.Command("install", "-m", "644", "../../deploy/apply.yaml", filepath.Join(c.roots, "apply/apply")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, step := range []struct{ in, command, want string }{
		{"apply", strings.Join(c.file.Services["apply"].Command, " "), "orders"},
		{"chronik-1", "topic list", "orders"},
		{"chronik-1", "user create alice --role admin", "user alice created"},
		{"chronik-2", "topic create greetings", "3 replica(s)"},
		{"chronik-3", "cluster status --server https://chronik-1:8081", "localhost:8082"}, // as clients outside are told
	} {
		if out, err := c.command(step.in, strings.Fields(step.command)...).CombinedOutput(); err != nil || !strings.Contains(string(out), step.want) {
			t.Errorf("%s: %s: %v: %s", step.in, step.command, err, out)
		}
	}
	for name, node := range nodes {
		if err := node.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if err := node.Wait(); err != nil {
			t.Errorf("%s ended with %v:\n%s", name, err, logs[name].String())
		}
	}
}

// share gives a container the files of a volume.
func (c *containers) share(from, to string) {
	c.t.Helper()
	to = filepath.Join(c.roots, to)
	if err := os.CopyFS(to, os.DirFS(filepath.Join(c.roots, from))); err != nil {
		c.t.Fatal(err)
	}
	err := filepath.WalkDir(to, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Stat(filepath.Join(c.roots, from, strings.TrimPrefix(path, to)))
		if err != nil {
			return err
		}
		if err := os.Chmod(path, info.Mode().Perm()); err != nil {
			return err
		}
		return os.Chown(path, imageUser, imageUser)
	})
	if err != nil {
		c.t.Fatal(err)
	}
}
