package containers

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// testOneNode follows the commands in the Dockerfile's header, with fewer privileges and less memory.
func (p *podman) testOneNode(t *testing.T) {
	args := []string{
		"--read-only", "--read-only-tmpfs=false", "--cap-drop", "ALL", "--memory", "256m",
		"-p", "8080:8080", "-p", "9092:9092", "-v", "chronik:/data", image,
	}
	p.start(t, "chronik", args...)
	alice := asAlice(run(t, "podman", "exec", "chronik",
		"/chronik", "user", "create", "alice", "--role", "admin", "--secret-file", "/data/chronik.secret"))
	ca := t.TempDir() + "/ca.crt"
	run(t, "podman", "cp", "chronik:/data/ca.crt", ca)
	client := trusting(t, ca)
	expect := func(method, path, body, want string) {
		t.Helper()
		got, err := httpcall.Send(t.Context(), client, method+" https://localhost:8080"+path, strings.NewReader(body), alice)
		if err != nil || !strings.Contains(string(got), want) {
			t.Fatalf("%s %s lacks %q: %v\n%.2000s", method, path, want, err, got)
		}
	}
	const records = "/v1/topics/greetings/records"
	expect("POST", records, "hello", `"offset":0`)
	expect("GET", records+"?from=earliest", "", `"hello"`)
	expect("GET", "/v1/topics", "", `"greetings"`)
	// .dockerignore must not exclude a file that the binary embeds.
	expect("GET", "/manual/operations/DEPLOYMENT.html", "", "Run a container")
	if _, err := httpcall.Send(t.Context(), client, "GET https://localhost:8080/v1/topics", nil); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("a request without credentials did not get 401: %v", err)
	}
	log, err := logOf("chronik")
	check(t, err)
	if !regexp.MustCompile(`memory.*limit\W+230MiB`).MatchString(log) {
		t.Error("the node's memory limit is not 90% of the container's 256 MiB")
	}

	run(t, "podman", "stop", "-t", "40", "chronik")
	requireCleanExit(t, "chronik")
	client.CloseIdleConnections()
	// A new container has only what the volume has kept.
	run(t, "podman", "rm", "chronik")
	p.start(t, "chronik", args...)
	expect("GET", records+"?from=earliest", "", `"hello"`)
	expect("POST", records, "again", `"offset":1`)
}

// testInsecure uses nodes from other containers, by a container name and by an alias, as which Compose adds a service name.
func (p *podman) testInsecure(t *testing.T) {
	run(t, "podman", "network", "create", "trial")
	p.importImage(t, toolsImage, nil)
	inContainer := func(t *testing.T, args ...string) string {
		t.Helper()
		return run(t, p.runCommand(slices.Concat([]string{"--rm", "--network", "trial", "--http-proxy=false"}, args)...)...)
	}
	expect := func(t *testing.T, script, want string) {
		t.Helper()
		if got := inContainer(t, "-v", "/usr:/usr:ro", toolsImage, "sh", "-c", script); !strings.Contains(got, want) {
			t.Fatalf("%s printed %q, want %q", script, got, want)
		}
	}
	network := []string{"--network", "trial", "--network-alias", "events"}

	t.Run("Flag", func(t *testing.T) {
		p.start(t, "app_events_1", append(network, "-p", "9092:9092", image, "serve", "--insecure")...)
		expect(t, "curl -sS -d one events:8080/v1/topics/t/records", `"offset":0`)
		expect(t, "curl -sSL -H 'Prefer: redirect' -d two app_events_1:8080/v1/topics/t/records", `"offset":1`)
		expect(t, "curl -sS -H 'Host: rebound.example:8080' events:8080/v1/topics", "host_not_allowed")
		const want = "one\ntwo"
		if got := inContainer(t, image, "consume", "t", "--group", "g", "--server", "events:8080"); got != want {
			t.Errorf("the CLI in another container read %q", got)
		}
		if got := run(t, "kcat", "-C", "-e", "-b", "127.0.0.1:9092", "-t", "t"); got != want {
			t.Errorf("a Kafka client on the host read %q", got)
		}
	})
	// A Kafka request does not have the name that its client used, so the node must be told the name.
	t.Run("Kafka", func(t *testing.T) {
		p.start(t, "app_events_1", append(network, "-e", "CHRONIK_KAFKA_ADVERTISE=events:9092", image, "serve", "--insecure")...)
		expect(t, "echo hello | kcat -P -b events:9092 -t t -X message.timeout.ms=30000 && kcat -C -e -b events:9092 -t t", "hello")
	})
	t.Run("Variable", func(t *testing.T) {
		p.start(t, "app_events_1", append(network, "-e", "CHRONIK_INSECURE=true", image)...)
		expect(t, "curl -sS events:8080/v1/topics", `"status":401`)
		password := run(t, "podman", "exec", "app_events_1",
			"/chronik", "user", "create", "alice", "--role", "admin", "--secret-file", "/data/chronik.secret")
		expect(t, "curl -sS -H '"+asAlice(password)+"' -d one events:8080/v1/topics/t/records", `"offset":0`)
	})
}
