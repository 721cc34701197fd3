package servertest

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// A client's topic named __audit blocks the audit log. The node says so, and its remedy works.
func TestClientTopicBlocksTheAuditLog(t *testing.T) {
	parallel(t)
	log, err := os.Create(filepath.Join(TempDir(t), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	n := Start(t, WithLog(log))
	call(t, n, "PUT /v1/topics/__audit", "").want(t, http.StatusCreated)
	WithSecret(t)(&n.o)
	n.Restart()
	admin := "Authorization: " + n.Administrator()
	warns := func() bool {
		return strings.Contains(string(call(t, n, "GET /v1/security", "", admin).want(t, http.StatusOK).body), "topic delete __audit")
	}
	if !warns() {
		t.Error("the status has no warning")
	}
	wait.Until(t, "a warning in the log", func() bool {
		text, _ := os.ReadFile(log.Name())
		return strings.Contains(string(text), "a client created the topic")
	})
	call(t, n, "DELETE /v1/topics/__audit", "", admin).want(t, http.StatusNoContent)
	n.Login("bob")
	wait.Until(t, "an event in the new topic", func() bool {
		return strings.Contains(string(call(t, n, "GET /v1/topics/__audit/records?from=earliest", "", admin).body), "bob")
	})
	if warns() {
		t.Error("the warning stays")
	}
}
