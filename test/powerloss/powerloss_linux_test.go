package powerloss

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/chaos"
)

const (
	// exitLoss is the exit status of runner.py if something acknowledged was lost or damaged.
	exitLoss = 3
	// controlCuts limits a control, which ends at the first cut that loses something.
	controlCuts = 10
	// cleanupTime is how long runner.py may take to unmount its disks after SIGTERM.
	cleanupTime = 2 * time.Minute
)

var (
	chronikBinary chaos.SharedBinary
	// recordsLost matches lost records, or a node that has found its files damaged.
	recordsLost = regexp.MustCompile(`(?m)^summary: .*, [1-9]\d* records lost|^LOSS: node \d+ has exited .*corrupt`)
)

func TestMain(m *testing.M) {
	m.Run()
	chronikBinary.Remove()
}

func TestRootPowerLoss(t *testing.T) {
	requireRoot(t)
	if _, err := run(t, "ext4", 3); err != nil {
		t.Fatal(err)
	}
}

// TestRootControls shows that the cuts lose unsynced writes, and that the checks notice it.
func TestRootControls(t *testing.T) {
	requireRoot(t)
	for _, control := range []string{"no-sync", "lying-disk"} {
		t.Run(control, func(t *testing.T) {
			output, err := run(t, "ext4", controlCuts, "--control", control)
			if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != exitLoss {
				t.Fatalf("the run ended with %v, but must detect a loss and exit with status %d", err, exitLoss)
			}
			// Without syncs, no new record survives. A lying disk may lose as little as one change of any kind.
			if control == "no-sync" && !recordsLost.Match(output) {
				t.Error("the run reports neither lost records nor damaged files")
			}
		})
	}
}

// TestFileSystems divides CHRONIK_POWER_CUTS cuts under load among three runs on each file system.
func TestFileSystems(t *testing.T) {
	setting := os.Getenv("CHRONIK_POWER_CUTS")
	if setting == "" {
		t.Skip("set CHRONIK_POWER_CUTS, or run: make full-power-loss")
	}
	cuts, err := strconv.Atoi(setting)
	if err != nil || cuts < 5 {
		t.Fatalf("CHRONIK_POWER_CUTS is %q, but must be a number of at least 5", setting)
	}
	defer func() { // Otherwise, "make check-full" would pass without a single cut.
		if t.Skipped() {
			t.Error("the cuts were requested, but this machine cannot run them")
		}
	}()
	requireRoot(t)
	fifth := cuts / 5
	for _, fileSystem := range []string{"ext4", "xfs", "btrfs"} {
		for _, c := range []struct {
			name string
			cuts int
			args []string
		}{
			{"one-node", cuts - 2*fifth, nil},
			{"three-nodes", fifth, []string{"--nodes", "3"}},
			{"object-store", fifth, []string{"--object-store"}},
		} {
			t.Run(fileSystem+"/"+c.name, func(t *testing.T) {
				if _, err := run(t, fileSystem, c.cuts, c.args...); err != nil {
					t.Fatal(err)
				}
			})
		}
	}
}

func requireRoot(t *testing.T) {
	t.Helper()
	if os.Getenv("CHRONIK_TEST_ROOT") == "" || os.Getuid() != 0 {
		t.Skip("needs root and CHRONIK_TEST_ROOT=1: make test-root")
	}
	for _, device := range []string{"/dev/fuse", "/dev/loop-control"} {
		file, err := os.OpenFile(device, os.O_RDWR, 0)
		if err != nil {
			t.Skipf("needs FUSE and loop devices: %v", err)
		}
		file.Close()
	}
}

// run returns the output of runner.py, and the error of its exit.
func run(t *testing.T, fileSystem string, cuts int, args ...string) ([]byte, error) {
	t.Helper()
	for _, program := range []string{"python3", "losetup", "setpriv", "mkfs." + fileSystem} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatalf("%v; .ci/install installs the programs that this test needs", err)
		}
	}
	binary, err := chronikBinary.Path()
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	if deadline, ok := t.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-cleanupTime))
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, "python3", "-B", "runner.py", "--chronik", binary, "--logs", t.ArtifactDir(),
		"--file-system", fileSystem, "--cuts", strconv.Itoa(cuts))
	cmd.Args = append(cmd.Args, args...)
	if seed := os.Getenv("CHRONIK_POWER_SEED"); seed != "" {
		cmd.Args = append(cmd.Args, "--seed", seed)
	}
	// SIGTERM lets the program clean up, also if the test's process is killed.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = cleanupTime
	var output bytes.Buffer
	cmd.Stdout = io.MultiWriter(&output, t.Output())
	cmd.Stderr = cmd.Stdout
	err = cmd.Run()
	return output.Bytes(), err
}
