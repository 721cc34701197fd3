package config

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/alecthomas/kong"
)

func parsed(t *testing.T, args ...string) (Config, error) {
	t.Helper()
	var c Config
	parser, err := kong.New(&c, Typed())
	if err != nil {
		t.Fatal(err)
	}
	_, err = parser.Parse(args)
	return c, err
}

func TestTypedNumbers(t *testing.T) {
	for text, want := range map[string]int32{"010": 10, "0x10": 16, "1_000": 1000, "08": 8, "7": 7, "+7": 7} {
		if c, err := parsed(t, "--node-id="+text); err != nil || c.NodeID != want {
			t.Errorf("%s: %d, %v", text, c.NodeID, err)
		}
	}
	for _, text := range []string{"", "1.5", "ten", "4294967296", "1 0"} {
		if c, err := parsed(t, "--node-id="+text); err == nil {
			t.Errorf("%q is %d", text, c.NodeID)
		}
	}
}

func TestParseSpan(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"90s": 90 * time.Second, "7d": 7 * day, "1w2d12h": 9*day + 12*time.Hour, "1.5h": 90 * time.Minute, "0": 0,
		" 30s ": 30 * time.Second, "250ms": 250 * time.Millisecond, "-1s": -time.Second, "-1d": -day,
	} {
		if d, err := ParseSpan(text); err != nil || d != want {
			t.Errorf("%s: %v, %v", text, d, err)
		}
	}
	for _, text := range []string{"", "30", "d", "1d2w", "--1s", "-", "9999999999999w", "106751d24h", "1.5d", "1 hour"} {
		if d, err := ParseSpan(text); err == nil {
			t.Errorf("%q is %v", text, d)
		}
	}
	if c, err := parsed(t, "--retention-check-interval=1d"); err != nil || c.RetentionCheckInterval != day {
		t.Errorf("%v, %v", c.RetentionCheckInterval, err)
	}
}

// A data directory below ~ is the user's own, unless one is really called ~.
func TestDataDirAtHome(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(t.TempDir())
	for dir, want := range map[string]string{
		"~/chronik": filepath.Join(home, "chronik"), "~": home, "./~/chronik": "./~/chronik", "~other/x": "~other/x", "a~": "a~",
	} {
		if c, err := parsed(t, "--data-dir="+dir); err != nil || c.DataDir != want {
			t.Errorf("%s is %s, %v", dir, c.DataDir, err)
		}
	}
	t.Setenv("CHRONIK_DATA_DIR", "~/chronik")
	if c, err := parsed(t); err != nil || c.DataDir != filepath.Join(home, "chronik") {
		t.Errorf("from the environment: %s, %v", c.DataDir, err)
	}
	if err := os.MkdirAll("~/chronik", 0o700); err != nil {
		t.Fatal(err)
	}
	if c, err := parsed(t, "--data-dir=~/chronik"); err != nil || c.DataDir != "~/chronik" {
		t.Errorf("where data are already: %s, %v", c.DataDir, err)
	}
}

func TestTypedWords(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chronik.yaml")
	if err := os.WriteFile(file, []byte("log-level: WARNING\nauto-create-topics: Off\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CHRONIK_LOG_FORMAT", "JSON\r")
	if c, err := parsed(t, "--config", file); err != nil || c.LogLevel != "warn" || c.AutoCreateTopics || c.LogFormat != "json" {
		t.Errorf("%q %v %q, %v", c.LogLevel, c.AutoCreateTopics, c.LogFormat, err)
	}
	if c, err := parsed(t, "--auto-create-topics", "--log-level", "DEBUG"); err != nil || c.LogLevel != "debug" {
		t.Errorf("%q, %v", c.LogLevel, err)
	}
	if _, err := parsed(t, "--log-level=on"); err == nil {
		t.Error("on is a log level")
	}
}
