package servertest

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
)

// This is the image's default command with CHRONIK_INSECURE=true.
func TestInsecureWithASecretFileExplainsThe401(t *testing.T) {
	parallel(t)
	for _, insecure := range []bool{true, false} {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = log.Close() })
		n := Start(t, NoSync(), WithSecret(t), WithEnforced(), WithLog(log), WithConfig(func(c *config.Config) { c.Insecure = insecure }))
		denied := call(t, n, "POST /v1/topics/greetings/records", "hello").want(t, http.StatusUnauthorized)
		logged, err := os.ReadFile(log.Name())
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{string(denied.body), string(logged)} {
			if explained := strings.Contains(text, "--insecure (CHRONIK_INSECURE)") && strings.Contains(text, "chronik security open"); explained != insecure {
				t.Errorf("with --insecure=%t: %s", insecure, text)
			}
		}
		call(t, n, "POST /v1/topics/greetings/records", "hello", "Authorization: "+n.Administrator()).want(t, http.StatusCreated)
	}
}
