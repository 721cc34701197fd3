package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

const (
	// sandboxVariable has the sandbox's directory, and is set only for the process inside the sandbox.
	sandboxVariable = "CHRONIK_CONTAINERS_SANDBOX"
	// podmanState is where podman keeps a cache, whichever storage it is configured to use.
	podmanState = "/var/lib/containers"
)

func TestMain(m *testing.M) {
	if os.Getenv("CHRONIK_TEST_CONTAINERS") == "" || os.Getenv(sandboxVariable) != "" {
		os.Exit(m.Run())
	}
	if err := runInSandbox(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runInSandbox runs this program again in new namespaces. When that process ends, also by a panic or a timeout, the
// kernel removes its containers, mounts and networks. Only files and control groups remain to be removed here.
func runInSandbox() (err error) {
	if os.Geteuid() != 0 {
		return errors.New("the container tests need root")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	// The name is short, because podman limits the path of its run directory to 50 bytes.
	dir, err := os.MkdirTemp("", "chronik-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir), removeCgroups(cgroupOf(dir))) }()
	if os.Mkdir(podmanState, 0o700) == nil {
		defer func() { err = errors.Join(err, os.Remove(podmanState)) }()
	}
	// catatonit reaps the processes that podman detaches.
	cmd := exec.CommandContext(ctx, "catatonit", append([]string{"--"}, os.Args...)...)
	cmd.Env = append(os.Environ(), sandboxVariable+"="+dir, "TMPDIR="+dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	return cmd.Run()
}

// enterSandbox hides the paths that podman shares with other instances of podman, and returns the sandbox's directory.
func enterSandbox(t *testing.T) string {
	t.Helper()
	dir := os.Getenv(sandboxVariable)
	if dir == "" {
		t.Skip("runs podman as root: make full-containers")
	}
	for path, kind := range map[string]string{"/proc": "proc", "/run": "tmpfs", "/dev/shm": "tmpfs", podmanState: "tmpfs"} {
		if err := syscall.Mount(kind, path, kind, 0, ""); err != nil {
			t.Fatalf("mount %s: %v", path, err)
		}
	}
	run(t, "ip", "link", "set", "lo", "up")
	return dir
}

// cgroupOf names the parent of the control groups of a sandbox's containers. The name is relative, so that the limits
// of whatever runs the test also apply to the containers.
func cgroupOf(sandbox string) string { return filepath.Base(sandbox) }

// removeCgroups removes the control groups that have a name, and their children, from every hierarchy.
func removeCgroups(name string) error {
	var groups []string
	err := filepath.WalkDir("/sys/fs/cgroup", func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the group of another program has been removed
		}
		if err == nil && entry.IsDir() && (entry.Name() == name || slices.Contains(groups, filepath.Dir(path))) {
			groups = append(groups, path)
		}
		return err
	})
	for _, group := range slices.Backward(groups) {
		err = errors.Join(err, os.Remove(group))
	}
	return err
}
