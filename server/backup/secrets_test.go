package backup

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/secret"
)

const pushEntry = `{"settings":{"push":{"authorization":"hidden","secret":"hidden","unknown":9007199254740993,"url":"https://a.test"}}}`

func TestSecretsAreBoundToTheirQueue(t *testing.T) {
	key, other := secret.BackupKey{Key: make([]byte, 32)}, secret.BackupKey{Key: bytes.Repeat([]byte{1}, 32)}
	taken := &taking{key: &key, m: &Manifest{Cluster: client.ClusterBackup{Entries: []client.EntryBackup{
		{Space: queueSpace, Key: "unreadable", Value: []byte(pushEntry[1:])}, {Space: queueSpace, Key: "hook", Value: []byte(pushEntry)},
	}}}}
	err := taken.encryptSecrets(t.Context())
	stored := string(taken.m.Cluster.Entries[0].Value)
	if err != nil || len(taken.m.Cluster.Entries) != 1 || len(taken.m.Skipped) != 1 || strings.Contains(stored, "hidden") {
		t.Fatalf("%v: %s", err, stored)
	}
	for _, c := range []struct {
		name, value string
		keys        []secret.BackupKey
		want        bool
	}{
		{"hook", stored, []secret.BackupKey{other, key}, true},
		{"hook", stored, []secret.BackupKey{other}, false},
		{"renamed", stored, []secret.BackupKey{key}, false},
		{"hook", strings.Replace(stored, "a.test", "b.test", 1), []secret.BackupKey{key}, false},
	} {
		q, _ := decodePushQueue(&client.EntryBackup{Key: c.name, Value: []byte(c.value)})
		if _, ok := q.decrypt(c.keys); ok != c.want || ok && string(q.encode()) != pushEntry {
			t.Errorf("%+v: %v, %s", c, ok, q.encode())
		}
	}
}

// Secrets stay unencrypted only if the node says that it has no secret file.
func TestBackupWithoutKey(t *testing.T) {
	const unsecured, unknown = "authentication is not enabled; …", "no operation has the path"
	for _, c := range []struct {
		keys, security string // the details of 404 responses
		want           error
	}{{unsecured, unsecured, nil}, {unknown, unsecured, nil}, {unknown, "", errNoKey}} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if detail := map[string]string{"/v1/cluster/backup/keys": c.keys, "/v1/security": c.security}[r.URL.Path]; detail != "" {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusNotFound)
				fmt.Fprintf(w, `{"status":404,"code":"not_found","detail":%q}`, detail)
			}
		}))
		defer node.Close()
		api, _ := client.New(node.URL)
		warned := false
		taken := &taking{uploader: &uploader{node: api}, o: Options{Warn: func(string) { warned = true }}, m: &Manifest{}}
		taken.m.Cluster.Entries = []client.EntryBackup{{Space: queueSpace, Value: []byte(pushEntry)}}
		if err := taken.encryptSecrets(t.Context()); !errors.Is(err, c.want) || warned != (err == nil) {
			t.Errorf("%+v: %v, warned: %v", c, err, warned)
		}
	}
}

func FuzzPushQueue(f *testing.F) {
	f.Add([]byte(pushEntry))
	f.Add([]byte(`{"settings":{"push":{"encrypted_secrets":{"data":"AAAA"}}}}`))
	keys := []secret.BackupKey{{Key: make([]byte, 32)}}
	f.Fuzz(func(t *testing.T, value []byte) {
		q, err := decodePushQueue(&client.EntryBackup{Value: value})
		if err != nil || q.push == nil {
			return
		}
		q.decrypt(keys)
		want := q.encode()
		err = q.encrypt(q.removeSecrets(), keys[0])
		if _, ok := q.decrypt(keys); err != nil || !ok || !bytes.Equal(q.encode(), want) {
			t.Errorf("%s, want %s: %v", q.encode(), want, err)
		}
	})
}
