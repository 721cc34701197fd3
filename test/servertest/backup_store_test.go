package servertest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/test/s3test"
)

//test:race
func TestBackupToObjectStore(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"plain","partitions":2}`)
	create(t, n, `{"name":"compacted","configs":{"cleanup.policy":"compact"}}`)
	for i := range 3 {
		produce(t, n, "plain?partition=0", "value", fmt.Sprint("Idempotency-Key: k", i))
		produce(t, n, fmt.Sprint("compacted?key=k", i), "value")
	}
	take := func(url string) (*backup.Manifest, error) {
		return backup.Take(t.Context(), checked(t, n), url, backupOptions())
	}
	mustTake := func(t *testing.T, url string) *backup.Manifest {
		t.Helper()
		m, err := take(url)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	var described struct{ ID string }
	call(t, n, "GET /v1/topics/plain", "").decode(t, &described)
	plainLog := "logs/" + described.ID + "-0.log"
	// on replaces the store for one kind of request.
	on := func(s *s3test.Server, method, key string, handle s3test.Interceptor) {
		s.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if r.Method == method && strings.Contains(r.URL.Path, key) {
				handle(w, r, store)
			} else {
				store.ServeHTTP(w, r)
			}
		})
	}
	deny := func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { s3test.Fail(w, 403, "AccessDenied", "") }

	t.Run("through faults", func(t *testing.T) {
		s, restored, downloaded := s3test.Start(t), Start(t), TempDir(t)
		s.Intercept(s3test.Flaky(1, 2))
		m := mustTake(t, s.URL(""))
		storedRestore(t, s.URL(""), restored)
		sameLogs(t, m, n, restored)
		if _, err := take(s.URL("")); !errors.Is(err, backup.ErrNotEmpty) {
			t.Errorf("a second backup: %v", err)
		}
		for key, data := range s.Objects() {
			if err := errors.Join(os.MkdirAll(downloaded+"/logs", 0o700), os.MkdirAll(downloaded+"/lost+found", 0o700),
				os.WriteFile(downloaded+"/"+key, data, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := backup.Verify(t.Context(), downloaded, backupOptions()); err != nil {
			t.Errorf("as a directory: %v", err)
		}
	})

	t.Run("cleanup", func(t *testing.T) {
		s := s3test.Start(t)
		drop := func(http.ResponseWriter, *http.Request, http.Handler) {}
		for _, c := range []struct {
			key    string
			handle s3test.Interceptor
			want   string
			kept   bool
		}{
			{plainLog, deny, "allow s3:PutObject", false},
			{plainLog, drop, "does not list all", false},
			{"SHA256SUMS", deny, "allow s3:PutObject", false},
			{"SHA256SUMS", drop, "may be complete", true}, // the listing may be stale
		} {
			on(s, http.MethodPut, c.key, c.handle)
			if _, err := take(s.URL("a")); !strings.Contains(fmt.Sprint(err), c.want) || len(s.Objects()) > 0 != c.kept {
				t.Errorf("%+v: %v, and %d objects", c, err, len(s.Objects()))
			}
		}
		on(s, http.MethodDelete, "", deny)
		mustTake(t, s.URL("b"))
		mustTake(t, s.URL("b/nested"))
		for i := range 1100 { // more than one listing returns, and before the logs
			s.Set(fmt.Sprint("b/logs/0/", i), []byte("x"))
		}
		if _, err := backup.Verify(t.Context(), s.URL("b"), backupOptions()); err != nil {
			t.Errorf("without the permission to delete, and with another backup below it: %v", err)
		}
	})

	t.Run("concurrent backups", func(t *testing.T) {
		s := s3test.Start(t)
		on(s, http.MethodPut, "in-progress", func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			s.Intercept(nil)
			if _, err := take(s.URL("")); err != nil {
				t.Error(err)
			}
			store.ServeHTTP(w, r)
		})
		if _, err := take(s.URL("")); !errors.Is(err, backup.ErrNotEmpty) {
			t.Errorf("the slower backup: %v", err)
		}
		if _, err := backup.Verify(t.Context(), s.URL(""), backupOptions()); err != nil {
			t.Errorf("the faster backup: %v", err)
		}
	})

	t.Run("damage", func(t *testing.T) {
		s, restored := s3test.Start(t), Start(t)
		mustTake(t, s.URL(""))
		whole := s.Objects()[plainLog]
		o := backupOptions()
		o.NoTempFile = true
		wantLocated := func(damage, want string) {
			_, err := backup.Restore(t.Context(), checked(t, restored), s.URL(""), o)
			offsets := cmp.Or(map[string]string{"truncated": "2 to 2", "changed": "0 to 0"}[damage], "0 to 2")
			if !strings.Contains(fmt.Sprint(err), want) || !strings.Contains(err.Error(), `topic "plain", partition 0, offsets `+offsets) {
				t.Errorf("%s: %v", damage, err)
			}
		}
		for damage, data := range map[string][]byte{
			"missing": nil, "truncated": whole[:len(whole)-1], "changed": bytes.Replace(whole, []byte("value"), []byte("VALUE"), 1),
		} {
			s.Set(plainLog, data)
			wantLocated(damage, "is corrupt")
		}
		s.Set(plainLog, whole)
		var reads atomic.Int32
		on(s, http.MethodGet, plainLog, func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if reads.Add(1) == 2 {
				s.Set(plainLog, whole[:len(whole)/3])
			}
			store.ServeHTTP(w, r)
		})
		wantLocated("cut to one batch after the verification", "has changed")
		s.Set("SHA256SUMS", nil)
		if _, err := backup.Verify(t.Context(), s.URL(""), backupOptions()); !errors.Is(err, backup.ErrUnfinished) {
			t.Errorf("without checksums: %v", err)
		}
	})

	t.Run("a topic is deleted after its upload", func(t *testing.T) {
		s := s3test.Start(t)
		on(s, http.MethodPut, plainLog, func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			call(t, n, "DELETE /v1/topics/plain", "")
			store.ServeHTTP(w, r)
		})
		mustTake(t, s.URL(""))
		if m, err := backup.Verify(t.Context(), s.URL(""), backupOptions()); err != nil || len(m.Skipped) != 1 {
			t.Errorf("%+v, %v", m, err)
		}
	})
}

func adminClient(t *testing.T, n *Node) *client.Client {
	return checked(t, n).Through(authorized{n.Client.Transport, n.Administrator()})
}

func TestRestoresEncryptedSecrets(t *testing.T) {
	parallel(t)
	dir, n := TempDir(t), Start(t, WithSecret(t))
	unpack(t, "testdata/storebackup-v1.tar.gz", dir)
	o := backup.Options{BackupSecretFile: dir + "/chronik.secret"}
	if _, err := backup.Restore(t.Context(), adminClient(t, n), "file://"+dir+"/backup", o); err != nil {
		t.Fatal(err)
	}
	want, _ := os.ReadFile(dir + "/webhook-secret")
	if q, _ := n.Node().Queues().Lookup("hook"); q.Settings.Push.Secret != string(want) || q.Settings.Push.Authorization != "Bearer hidden" {
		t.Errorf("restored %+v", q.Settings.Push)
	}
}

func TestWebhookSecretsInObjectStore(t *testing.T) {
	parallel(t)
	endpoint := httptest.NewServer(http.NotFoundHandler())
	defer endpoint.Close()
	var secretFile string
	same, s := WithSecret(t), s3test.Start(t)
	n := Start(t, same, WithConfig(func(c *config.Config) {
		c.PushAllow, secretFile = []string{endpoint.Listener.Addr().String()}, c.SecretFile
	}))
	produce(t, n, "jobs", "job")
	spec := fmt.Sprintf(`{"topics":["jobs"],"paused":true,"push":{"url":%q,"authorization":"Bearer hidden"}}`, endpoint.URL+"/?a=1&b=<2>")
	call(t, n, "PUT /v1/queues/hook", spec, jsonType).want(t, http.StatusCreated)
	call(t, n, "PATCH /v1/queues/hook", `{"push":{"rotate_secret":true}}`, jsonType).want(t, http.StatusOK)
	original, _ := n.Node().Queues().Lookup("hook")
	want := original.Settings.Push
	var uploaded atomic.Int64
	o := backupOptions()
	o.UploadProgress = func(p backup.Progress) { uploaded.Store(p.Bytes) }
	if _, err := backup.Take(t.Context(), adminClient(t, n), s.URL(""), o); err != nil || uploaded.Load() == 0 {
		t.Fatal(err, uploaded.Load())
	}
	var stored backup.Manifest
	if err := json.Unmarshal(s.Objects()["manifest.json"], &stored); err != nil || stored.Queues() != 1 {
		t.Fatal(err, stored.Queues())
	}
	for _, e := range stored.Cluster.Entries {
		for _, text := range []string{want.Secret, want.PreviousSecret, want.Authorization} {
			if bytes.Contains(e.Value, []byte(text)) {
				t.Errorf("%q is readable in %s", text, e.Value)
			}
		}
	}
	call(t, n, "GET /v1/cluster/backup/keys?backup_id="+stored.ID, "", "Authorization: "+n.Login("bob")).want(t, http.StatusForbidden)

	resumed := Start(t, WithSecret(t))
	admin := adminClient(t, resumed)
	interrupted, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var verifying atomic.Bool
	first := during(backup.Options{BackupSecretFile: secretFile, VerifyProgress: func(backup.Progress) { verifying.Store(true) }}, interrupt)
	if _, err := backup.Restore(interrupted, admin, s.URL(""), first); err == nil || !verifying.Load() {
		t.Fatalf("an interrupted restore: %v; its verification reported progress: %v", err, verifying.Load())
	}
	if _, err := backup.Restore(t.Context(), admin, s.URL(""), backupOptions()); err != nil {
		t.Fatal(err)
	}
	if q, _ := resumed.Node().Queues().Lookup("hook"); *q.Settings.Push != *want {
		t.Errorf("resumed without the key: %+v", q.Settings.Push)
	}

	wrongFile := filepath.Join(t.TempDir(), "wrong.secret")
	if err := secret.New(wrongFile, stored.Began); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		nodes     Option
		file      string
		recovered bool
	}{
		"the same secret file": {same, "", true},
		"the old file as well": {WithSecret(t), secretFile, true},
		"without the old file": {WithSecret(t), "", false},
	} {
		restored, warnings := Start(t, c.nodes), ""
		api, o := adminClient(t, restored), backup.Options{BackupSecretFile: wrongFile, Warn: func(w string) { warnings += w }}
		if _, err := backup.Restore(t.Context(), api, s.URL(""), o); !strings.Contains(fmt.Sprint(err), "does not decrypt") {
			t.Fatalf("%s: with a wrong file: %v", name, err)
		}
		o.BackupSecretFile = c.file
		if _, err := backup.Restore(t.Context(), api, s.URL(""), o); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		q, _ := restored.Node().Queues().Lookup("hook")
		if got := q.Settings.Push; (*got == *want) != c.recovered || got.Secret == "" ||
			strings.Contains(warnings, `queue "hook": its webhook secret, authorization and custom headers were not restored`) == c.recovered {
			t.Errorf("%s: %+v; %s", name, got, warnings)
		}
		if got := read(t, restored, "jobs", 0, "offset=0").values(); got != "job" {
			t.Errorf("%s: records %q", name, got)
		}
	}
}

func TestStorageCheckFromEveryNode(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	urls := []string{s.URL("shared"), s.URL("shared"), "file://" + t.TempDir(), ""}
	c := StartCluster(t, len(urls), WithLongSession(), PerNode(func(id int32) []Option {
		return []Option{WithConfig(func(c *config.Config) { c.ObjectStore = urls[id-1] })}
	}))
	create(t, c.Nodes[0], `{"name":"t","replication_factor":4}`) // waits until the node knows all others
	check := func(want ...string) {
		t.Helper()
		var result struct {
			OK    bool
			Nodes []struct {
				OK    bool
				Error string
			}
		}
		call(t, c.Nodes[0], "POST /v1/storage/check", "").want(t, http.StatusOK).decode(t, &result)
		for i, text := range want {
			if got := result.Nodes[i]; result.OK || got.OK != (text == "") || !strings.Contains(got.Error, text) {
				t.Errorf("node %d: %+v, want %q", i+1, got, text)
			}
		}
	}
	check("", "", "does not see the objects of node 1", "--object-store")
	for key := range s.Objects() {
		if !strings.HasPrefix(key, "shared/"+c.Nodes[0].Broker.Cluster().ClusterID+"/") { // the continuous backup may have begun
			t.Errorf("the check left %s", key)
		}
	}
	s.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { s3test.Fail(w, 404, "NoSuchBucket", "") })
	c.Stop(c.Nodes[3])
	check("no bucket", "no bucket", "", "the node is ")
}
