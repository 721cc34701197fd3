package sdk

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/chaos"
)

// TestWebhookPage runs the endpoints of the webhook guide. Each must accept a node's request, and reject an unsigned one.
func TestWebhookPage(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_SDK") == "" {
		t.Skip("needs python3 and npm: make sdk")
	}
	bin, err := chronikBinary.Path()
	check(t, err)
	page, err := os.ReadFile("../../docs/guides/WEBHOOKS.md")
	check(t, err)
	for language, d := range map[string]driver{"python": python(t, "driver.py"), "ts": typescript(t, "driver.mjs")} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			block := regexp.MustCompile("(?ms)^```" + language + "\n(.*?)^```").FindSubmatch(page)
			if block == nil {
				t.Fatal("the page has no endpoint")
			}
			file := filepath.Join(t.TempDir(), "hook.py")
			if language == "ts" {
				file = filepath.Join(filepath.Dir(d.argv[1]), "hook.mjs") // next to the package
			}
			d.argv = []string{d.argv[0], file}
			testEndpoint(t, bin, d, string(block[1]))
		})
	}
}

func testEndpoint(t *testing.T, bin string, d driver, source string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*stepTimeout)
	defer cancel()
	// The port stays reserved until the endpoint starts.
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "localhost:0")
	check(t, err)
	defer listener.Close()
	_, port, err := net.SplitHostPort(listener.Addr().String())
	check(t, err)
	check(t, os.WriteFile(d.argv[1], []byte(strings.ReplaceAll(source, "3000", port)), 0o600))

	cluster, err := chaos.NewDirectCluster(bin, t.TempDir(), 1, "--push-allow", "localhost:"+port)
	check(t, err)
	defer cluster.Close()
	check(t, cluster.Start(ctx))
	admin, err := client.New(cluster.URLs()[0])
	check(t, err)
	defer admin.Close()
	url := "http://localhost:" + port + "/hook"
	var queue struct{ Push struct{ Secret string } }
	settings := json.RawMessage(`{"topics":["signups"],"push":{"url":"` + url + `"}}`)
	check(t, admin.Call(ctx, "PUT", "/v1/queues/crm", settings, &queue))

	cmd := d.command(ctx, []string{"SECRET=" + queue.Push.Secret, "PYTHONUNBUFFERED=1"})
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	check(t, err)
	check(t, listener.Close())
	check(t, cmd.Start())
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }() // the output decides

	// The node retries until the endpoint listens.
	check(t, admin.Call(ctx, "POST", "/v1/topics/signups/records", map[string]int{"user": 17}, nil))
	if lines := bufio.NewScanner(stdout); !lines.Scan() || !strings.Contains(lines.Text(), "17") {
		t.Fatalf("the endpoint printed %q instead of the record", lines.Text())
	}
	var attempt struct{ Status int }
	check(t, admin.Call(ctx, "POST", "/v1/queues/crm/test", nil, &attempt))
	if attempt.Status != http.StatusNoContent {
		t.Errorf("a signed request got %d", attempt.Status)
	}
	unsigned, err := http.NewRequestWithContext(ctx, "POST", url, strings.NewReader("{}"))
	check(t, err)
	resp, err := http.DefaultClient.Do(unsigned)
	check(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("an unsigned request got %d", resp.StatusCode)
	}
}
