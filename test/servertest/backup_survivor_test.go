package servertest

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

// Two of three nodes are lost, and the third restarts and waits for a controller.
func TestRestartedSurvivorExportsItsCopies(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithSecret(t), WithEnforced(), Unchecked())
	n := c.Nodes[0]
	admin, user := n.Administrator(), n.Login("reader")
	connect := func(url, header string) *client.Client {
		api, err := client.Connect(url, client.Options{Credentials: func(*tls.ConnectionState) (string, error) { return header, nil }})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(api.Close)
		return api
	}
	call(t, n, "POST /v1/topics", `{"name":"pay","partitions":1,"replication_factor":3}`, jsonType, "Authorization: "+admin).
		want(t, http.StatusCreated)
	produce(t, n, "pay", "plain", "Authorization: "+admin)
	const transaction = `{"id":"once","produce":[{"topic":"pay","value":"paid"}],` +
		`"commit":{"group":"g","offsets":[{"topic":"pay","partition":0,"offset":1}]}}`
	call(t, n, "POST /v1/transactions", transaction, jsonType, "Authorization: "+admin).want(t, http.StatusOK)
	for _, lost := range c.Nodes {
		lost.Kill()
	}

	n.o.cfg.HTTP = c.freeAddr()
	url := "http://" + n.o.cfg.HTTP
	ctx, cancel := context.WithCancel(t.Context())
	started := make(chan error, 1)
	go func() { started <- n.tryStartWithin(ctx) }()
	defer func() {
		cancel()
		if <-started == nil {
			t.Error("the node started without a majority")
		}
	}()
	problem := func(err error) string {
		var p *client.Problem
		if errors.As(err, &p) {
			return p.Code
		}
		return ""
	}
	wait.Until(t, "the listener", func() bool { return problem(connect(url, "").Call(ctx, http.MethodGet, "/readyz", nil, nil)) != "" })

	for header, want := range map[string]string{"": "unauthenticated", "Basic cmVhZGVyOm5v": "invalid_credentials", user: "forbidden"} {
		_, known := connect(url, header).KnownBackup(ctx)
		_, copied := connect(url, header).Copy(ctx, "pay", 0, 0)
		keys := connect(url, header).Call(ctx, http.MethodGet, "/v1/cluster/backup/keys?backup_id=id", nil, nil)
		if problem(known) != want || problem(copied) != want || problem(keys) != want {
			t.Errorf("want %s, got %v, %v and %v", want, known, copied, keys)
		}
	}
	dir := "file://" + TempDir(t)
	m, err := backup.TakeCopies(ctx, []*client.Client{connect(url, admin)}, dir, backupOptions())
	if err != nil || len(m.Skipped) > 0 {
		t.Fatalf("%+v: %v", m, err)
	}
	if !slices.ContainsFunc(m.Cluster.Entries, func(e client.EntryBackup) bool { return e.Space == auth.UserSpace }) {
		t.Error("an administrator's backup has no users")
	}
	if err := connect(url, admin).Call(ctx, http.MethodGet, "/readyz", nil, nil); problem(err) != "not_ready" {
		t.Errorf("readiness: %v", err)
	}

	restored := Start(t, WithSecret(t), WithEnforced())
	o := backupOptions()
	o.Replication = 1
	api := connect(restored.URL, restored.Login("rescuer", auth.AdminRole))
	if _, err := backup.Restore(ctx, api, dir, o); err != nil {
		t.Fatal(err)
	}
	var page struct{ Records []struct{ Value string } }
	call(t, restored, "GET /v1/topics/pay/partitions/0/records?offset=0", "", "Authorization: "+admin).
		want(t, http.StatusOK).decode(t, &page)
	if len(page.Records) != 2 || page.Records[0].Value != "plain" || page.Records[1].Value != "paid" {
		t.Errorf("restored %+v", page.Records)
	}
	if offsets, err := api.GroupOffsets(ctx, "g"); err != nil || len(offsets) != 1 || offsets[0].Offset != 1 {
		t.Errorf("restored offsets %+v: %v", offsets, err)
	}
	var retry struct{ Duplicate bool }
	call(t, restored, "POST /v1/transactions", transaction, jsonType, "Authorization: "+admin).want(t, http.StatusOK).decode(t, &retry)
	if !retry.Duplicate {
		t.Error("the retry of a restored transaction was applied again")
	}
}
