package servertest

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/wait"
)

// rewriteMirrors edits the stored mirrors, and restarts the node.
func rewriteMirrors(t *testing.T, n *Node, pattern, replacement string) {
	t.Helper()
	log, _, _ := n.Broker.Internals()
	var changes []meta.EntryChange
	for _, e := range log.Entries("mirrors") {
		changes = append(changes, meta.EntryChange{Key: e.Key, Value: regexp.MustCompile(pattern).ReplaceAll(e.Value, []byte(replacement))})
	}
	if err := log.SetEntries(t.Context(), "mirrors", changes); err != nil {
		t.Fatal(err)
	}
	n.Restart()
}

func TestTrimOfAnIdleTopicStopsARestartedMirror(t *testing.T) {
	parallel(t)
	source, target := startMirrorPair(t)
	createSourceTopic(t, source, "t", 1, map[string]string{"retention.ms": fmt.Sprint((100 * time.Hour).Milliseconds())})
	call(t, source, fmt.Sprint("POST /v1/topics/t/records?timestamp=", time.Now().Add(-99*time.Hour).UnixMilli()), "a").want(t, http.StatusCreated)
	createMirror(t, target, mirrorSettings([]*Node{source}, "t"))
	awaitCopied(t, source, target, "t")
	wait.Until(t, "the time of the complete copy is stored", func() bool { return strings.Contains(storedMirrors(target), "complete_at") })
	pauseMirror(t, target)
	rewriteMirrors(t, target, `"since":"[^"]*"`, `"since":"2020-01-01T00:00:00Z"`)
	produceValues(t, source, "t", "b", "c")
	trimSource(t, source, "t", 3)
	resumeMirror(t, target, false)
	awaitStop(t, target, "t", "gap")
	resumeMirror(t, target, true)
	wait.Until(t, "the metric", func() bool {
		return strings.Contains(string(call(t, target, "GET /metrics", "").body), `chronik_mirror_skipped_offsets{mirror="m"} 2`)
	})
}

func TestCopiedWildcardsNeedARequestAndSpareLocalTopics(t *testing.T) {
	parallel(t)
	source, target := Start(t, withMirrors(t), WithSecret(t), WithEnforced()), Start(t, withMirrors(t), WithSecret(t))
	root, there := &auth.Identity{Principal: auth.RootPrincipal}, source.Node().Security()
	read := auth.ACL{Pattern: auth.Pattern{Type: auth.Topic, Name: "*", Kind: auth.Literal}, Principal: "User:a", Host: "*", Operation: auth.Read}
	password, err := there.CreateUser(t.Context(), root, security.UserSpec{Name: "mirror", Roles: []string{auth.AdminRole}})
	if err := errors.Join(err, there.AddACL(t.Context(), root, read)); err != nil {
		t.Fatal(err)
	}
	awaitACL := func(name string) {
		t.Helper()
		wait.UntilState(t, "an ACL only on "+name, func() (bool, any) {
			got := target.Node().Security().Accounts().ACLs()
			return len(got) == 1 && got[0].Name == name, got
		})
	}
	createSourceTopic(t, source, "t", 1, nil)
	settings := mirrorSettings([]*Node{source}, "*")
	settings.SourceUser, settings.SourcePassword, settings.AllowPlaintext, settings.ACLs = "mirror", password, true, true
	createMirror(t, target, settings)
	awaitACL("*")
	rewriteMirrors(t, target, `,"wide_acls":true`, "")
	awaitACL("t")
	if _, err := checked(t, target).PutMirror(t.Context(), "m", settings); err != nil {
		t.Fatal(err)
	}
	awaitACL("*")

	pauseMirror(t, target)
	call(t, target, "DELETE /v1/topics/t", "").want(t, http.StatusNoContent)
	call(t, target, "DELETE /v1/mirrors/m", "").want(t, http.StatusNoContent)
	if left := target.Node().Security().Accounts().ACLs(); len(left) > 0 {
		t.Errorf("an abandoned mirror has left %q", left)
	}

	createMirror(t, target, settings)
	awaitACL("*")
	pauseMirror(t, target)
	source.Kill()
	createSourceTopic(t, target, "local", 1, nil)
	awaitACL("t")
}
