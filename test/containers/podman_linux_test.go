package containers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"debug/elf"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

const (
	repository = "../.."
	// image is the name that the Compose file uses. Compose adds this registry to a short name.
	image = "docker.io/library/chronik:local"
	// toolsImage runs this machine's programs, if /usr is mounted.
	toolsImage = "localhost/tools"
	// commandTimeout ends a command that hangs. A build with an empty cache takes the longest.
	commandTimeout = 20 * time.Minute
)

func TestContainers(t *testing.T) {
	p := newPodman(t, enterSandbox(t))
	p.buildImage(t)
	t.Run("OneNode", p.testOneNode)
	t.Run("Insecure", p.testInsecure)
	t.Run("Compose", p.testCompose)
}

// try returns a command's standard output. The error includes the standard error.
func try(args ...string) (string, error) {
	// The test's context has ended when cleanups run their commands.
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr, cmd.WaitDelay = &stderr, 10*time.Second
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// run is like try, and ends the test if the command fails.
func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := try(args...)
	check(t, err)
	return out
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	check(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// podman is an installation of podman in a sandbox. The environment selects it for every command.
type podman struct {
	dir, cgroup string
}

func newPodman(t *testing.T, dir string) *podman {
	t.Helper()
	// The driver vfs works on every file system, and runc also works with hybrid control groups, unlike crun.
	t.Setenv("CONTAINERS_STORAGE_CONF", writeFile(t, dir+"/storage.conf", fmt.Sprintf(`
[storage]
driver = "vfs"
graphroot = "%[1]s/root"
runroot = "%[1]s/run"
`, dir)))
	t.Setenv("CONTAINERS_CONF", writeFile(t, dir+"/containers.conf", fmt.Sprintf(`
[containers]
cgroups = "no-conmon"
log_driver = "k8s-file"
default_ulimits = []
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
tmp_dir = "%[1]s/tmp"
pull_policy = "never"
[network]
network_backend = "netavark"
network_config_dir = "%[1]s/net"
`, dir)))
	t.Setenv("DOCKER_HOST", "unix://"+dir+"/podman.sock")
	t.Setenv("DOCKER_CONFIG", filepath.Dir(writeFile(t, dir+"/config.json", "{}")))
	for _, name := range []string{"CONTAINER_HOST", "CONTAINER_CONNECTION", "DOCKER_CONTEXT"} { // each selects another engine
		t.Setenv(name, "")
		check(t, os.Unsetenv(name))
	}
	return &podman{dir: dir, cgroup: cgroupOf(dir)}
}

// importImage creates an image with busybox and with files of this machine, which are given by their paths in the image.
func (p *podman) importImage(t *testing.T, name string, files map[string]string, env ...string) {
	t.Helper()
	root := t.TempDir()
	run(t, "install", "-d", "-m", "755", root, root+"/data")
	run(t, "install", "-d", "-m", "1777", root+"/tmp")
	run(t, "install", "-D", "/bin/busybox", root+"/bin/busybox")
	for _, program := range []string{"cp", "grep", "mkdir", "sh", "sleep"} {
		check(t, os.Symlink("busybox", root+"/bin/"+program))
	}
	for path, source := range files {
		run(t, "install", "-D", source, root+path)
	}
	if name == toolsImage {
		check(t, os.Symlink("usr/lib", root+"/lib"))
		check(t, os.Symlink("usr/lib64", root+"/lib64"))
	}
	archive := filepath.Join(t.TempDir(), "image.tar")
	run(t, "tar", "-C", root, "-cf", archive, ".")
	args := []string{"podman", "import", "--change", "ENV PATH=/usr/local/go/bin:/bin:/usr/bin"}
	for _, variable := range env {
		args = append(args, "--change", "ENV "+variable)
	}
	run(t, append(args, archive, name)...)
}

// withLoader returns the files that a program without libraries needs in an image.
func withLoader(t *testing.T, program string) map[string]string {
	t.Helper()
	file, err := elf.Open(program)
	check(t, err)
	defer file.Close()
	files := map[string]string{"/bin/" + filepath.Base(program): program}
	for _, segment := range file.Progs {
		if segment.Type == elf.PT_INTERP {
			text, err := io.ReadAll(segment.Open())
			check(t, err)
			loader := strings.TrimRight(string(text), "\x00")
			files[loader] = loader
		}
	}
	return files
}

// buildImage builds the unchanged Dockerfile. The stand-in for the Go image uses this machine's toolchain and caches.
func (p *podman) buildImage(t *testing.T) {
	t.Helper()
	dockerfile, err := os.ReadFile(repository + "/Dockerfile")
	check(t, err)
	base := regexp.MustCompile(`(?m)^FROM .*(golang:\S+)`).FindSubmatch(dockerfile)
	if base == nil {
		t.Fatal("the Dockerfile names no Go image")
	}
	const certificates = "/etc/ssl/certs/ca-certificates.crt"
	p.importImage(t, "docker.io/library/"+string(base[1]), map[string]string{certificates: certificates},
		"HOME=/tmp", "GOMODCACHE=/go", "GOCACHE=/cache", "GOPROXY=off", "GOFLAGS=-gcflags=all=-dwarf=false")
	args := []string{"podman", "build", "--isolation", "chroot", "--pull-never", "--layers=false", "--tag", image,
		"--format", "docker"} // the default format has no health check
	for variable, target := range map[string]string{"GOROOT": "/usr/local/go:ro", "GOMODCACHE": "/go", "GOCACHE": "/cache"} {
		args = append(args, "--volume", run(t, "go", "env", variable)+":"+target)
	}
	run(t, append(args, repository)...)
}

// runCommand returns the command line of "podman run".
func (p *podman) runCommand(args ...string) []string {
	return append([]string{"podman", "run", "--cgroup-parent", p.cgroup}, args...)
}

// start runs a node until the test ends, and waits until the node is healthy.
func (p *podman) start(t *testing.T, name string, args ...string) {
	t.Helper()
	t.Cleanup(func() {
		logAfterFailure(t, name)
		run(t, "podman", "rm", "--force", "--ignore", "--volumes", "--time", "0", name)
	})
	run(t, p.runCommand(slices.Concat([]string{"--detach", "--name", name}, args)...)...)
	awaitHealth(t, name)
}

// awaitHealth runs the container's own health check, for which podman has no timer without systemd.
func awaitHealth(t *testing.T, container string) {
	t.Helper()
	wait.UntilState(t, container+" is healthy", func() (bool, any) {
		_, err := try("podman", "healthcheck", "run", container)
		return err == nil, err
	})
}

func logOf(container string) (string, error) {
	return try("sh", "-c", `podman logs "$0" 2>&1`, container)
}

func logAfterFailure(t *testing.T, container string) {
	const maxBytes = 8 << 10
	if t.Failed() {
		log, err := logOf(container)
		t.Logf("the log of %s (error: %v) ends with:\n%s", container, err, log[max(0, len(log)-maxBytes):])
	}
}

func requireCleanExit(t *testing.T, container string) {
	t.Helper()
	if state := run(t, "podman", "inspect", "--format", "{{.State.Status}} {{.State.ExitCode}}", container); state != "exited 0" {
		t.Fatalf("%s has the state and exit code %q", container, state)
	}
}

// trusting returns a client that verifies nodes with a CA file.
func trusting(t *testing.T, caFile string) *http.Client {
	t.Helper()
	pem, err := os.ReadFile(caFile)
	check(t, err)
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		t.Fatalf("%s has no certificate", caFile)
	}
	client := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// asAlice returns the header that authenticates the administrator whom the documented commands create.
func asAlice(password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("alice:"+password))
}
