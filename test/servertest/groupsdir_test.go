package servertest

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
)

// Groups whose log has lost its end to compaction work again by themselves: the
// member goes on where it was, what was deleted is gone, new groups are made.
// testdata/README.md tells what is in the directory.
func TestGroupsOfALogWithoutItsEnd(t *testing.T) {
	parallel(t)
	made := time.Date(2026, 12, 18, 17, 11, 0, 0, time.UTC)
	n := openGroups(t, made)
	for _, group := range []string{"audit", "labels"} {
		call(t, n, "GET /v1/groups/"+group, "").want(t, http.StatusNotFound)
	}
	if got := committed(t, n, "billing"); got != "[3 1]" {
		t.Errorf("billing has committed %s", got)
	}
	w := newWorker(t, "topics", []string{"orders"})
	w.group, w.member = "billing", "http.00000000-0000-4000-8000-000000000001"
	values := w.poll(n, time.Second).values()
	if got := fmt.Sprint(values[0], values[1]); got != "[order 6 order 8] [order 3 order 5 order 7 order 9]" {
		t.Errorf("the member goes on with %s", got)
	}
	w.done(n, 0)
	reset := `{"topic":"orders","to":"offset","offset":2}`
	call(t, n, "PUT /v1/groups/audit/offsets", reset, jsonType).want(t, http.StatusOK)
	n.Restart()
	for group, want := range map[string]string{"billing": "[5 5]", "audit": "[2 2]"} {
		if got := committed(t, n, group); got != want {
			t.Errorf("%s has committed %s, want %s", group, got, want)
		}
	}
}

// Years later, when what they committed may be forgotten, the groups work too.
//
//test:race
func TestGroupsOfALogWithoutItsEndYearsLater(t *testing.T) {
	parallel(t)
	n := openGroups(t, time.Date(2034, 2, 28, 23, 59, 59, 0, time.UTC))
	for _, group := range []string{"audit", "labels", "billing"} {
		w := newWorker(t, "topics", []string{"orders"})
		w.group = group
		w.poll(n, time.Second)
		if w.member == "" {
			t.Errorf("%s takes no members", group)
		}
	}
}

// openGroups starts a node on the directory of testdata/make-groupsdir.
func openGroups(t *testing.T, at time.Time) *Node {
	t.Helper()
	dir := TempDir(t)
	unpack(t, "testdata/groupsdir-v1.tar.gz", dir)
	return Start(t, WithClock(clockFrom(at)), WithConfig(func(c *config.Config) { c.DataDir = filepath.Join(dir, "data") }))
}
