package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// From nothing to a secured node, its first administrator and his first request, as
// people paste it; only the ports are other ones.
func TestPastedCommands(t *testing.T) {
	curl, err := exec.LookPath("curl")
	if err != nil {
		t.Skip("no curl")
	}
	needSameTime(t)
	t.Chdir(t.TempDir())
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	t.Setenv("HOME", home)
	t.Setenv("CHRONIK_ALLOWED_HOSTS", "node1") // a machine of that name has it in --http-advertise

	ctx, stop := context.WithCancel(t.Context())
	var log lockedBuffer
	ended := make(chan int, 1)
	go func() {
		args := "serve --secret-file chronik.secret --http 0.0.0.0:0 --kafka 127.0.0.1:0 --peer 127.0.0.1:0"
		ended <- runRecycling(ctx, strings.Fields(args), Streams{In: strings.NewReader(""), Out: &log, Err: &log})
	}()
	defer func() {
		stop()
		if code := <-ended; code != exitOK {
			t.Errorf("the node ended with %d: %s", code, log.String())
		}
	}()
	log.awaitText(t, "msg=ready ")
	port := regexp.MustCompile(`msg=ready http=\S+:(\d+)`).FindStringSubmatch(log.String())
	if port == nil {
		t.Fatal(log.String())
	}
	t.Setenv("CHRONIK_SERVER", "127.0.0.1:"+port[1])

	made := chronik(t, "", strings.Fields("user create alice --role admin --secret-file chronik.secret")...)
	if made.code != exitOK {
		t.Fatalf("%+v", made)
	}
	password := strings.TrimSpace(made.out)
	if got := must(t, "", "health", "--server", "https://127.0.0.1:"+port[1], "--ca", "ca.crt"); got != "ready\n" {
		t.Error(got)
	}
	refused(t, "ca.crt with --ca", "health", "--server", "https://127.0.0.1:"+port[1])

	ask := func(user string) string {
		t.Helper()
		// Instead of a person, a file answers the question for the password.
		config := filepath.Join(home, "curl")
		if err := os.WriteFile(config, []byte("user = \""+user+"\"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := exec.CommandContext(t.Context(), curl, "-sS", "--max-time", "30", "--noproxy", "*", "--resolve", "node1:"+port[1]+":127.0.0.1",
			"--cacert", "ca.crt", "--config", config, "https://node1:"+port[1]+"/v1/topics").CombinedOutput()
		if err != nil {
			t.Errorf("curl: %v: %s", err, out)
		}
		return string(out)
	}
	if got := ask("alice:" + password); !strings.HasPrefix(got, `{"topics":[`) {
		t.Errorf("alice gets %s", got)
	}
	if got := ask("alice:x" + password); !strings.Contains(got, "invalid_credentials") {
		t.Errorf("with another password: %s", got)
	}
	t.Run("kcat", func(t *testing.T) { kcat(t, made.err, password) })
	if strings.Contains(log.String(), password) {
		t.Error("the password is in the node's log")
	}
}

// needSameTime skips a test in which other people's programs check certificates,
// where Go's clock is not the machine's, as in ".ci/ahead make race".
func needSameTime(t *testing.T) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "now")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if ahead := time.Since(info.ModTime()); ahead.Abs() > time.Hour {
		t.Skipf("the certificates of this test are made in %s, where curl is not", ahead)
	}
}

// kcat lists topics with the settings that "user create" has shown.
func kcat(t *testing.T, shown, password string) {
	t.Helper()
	kcat, err := exec.LookPath("kcat")
	if err != nil {
		t.Skip("kcat is not installed")
	}
	_, block, _ := strings.Cut(shown, "kcat -F:\n")
	settings := strings.ReplaceAll(block, "    ", "")
	file := filepath.Join(t.TempDir(), "kcat")
	if err := os.WriteFile(file, []byte(strings.Replace(settings, "PASSWORD", password, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), kcat, "-F", file, "-L", "-m", "30").CombinedOutput()
	if err != nil || !strings.Contains(string(out), " 1 brokers:") {
		t.Errorf("kcat: %v: %s; settings:\n%s", err, out, settings)
	}
}
