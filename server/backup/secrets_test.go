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
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/secret"
)

const pushEntry = `{"settings":{"push":{"authorization":"hidden","headers":{"X-Key":"hidden"},"secret":"hidden","unknown":9007199254740993,"url":"https://a.test"}}}`

func TestSecretsAreBoundToTheirQueue(t *testing.T) {
	key, other := secret.BackupKey{Key: make([]byte, 32)}, secret.BackupKey{Key: bytes.Repeat([]byte{1}, 32)}
	taken := &taking{key: &key, m: &Manifest{Cluster: client.ClusterBackup{Entries: []client.EntryBackup{
		{Space: spaces.Queues, Key: "unreadable", Value: []byte(pushEntry[1:])}, {Space: spaces.Queues, Key: "hook", Value: []byte(pushEntry)},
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
		q, _ := spaces.DecodeSecrets(spaces.Queues, c.name, []byte(c.value))
		if _, ok := decrypt(q, c.keys); ok != c.want || ok && string(q.Encode()) != pushEntry {
			t.Errorf("%+v: %v, %s", c, ok, q.Encode())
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
		taken.m.Cluster.Entries = []client.EntryBackup{{Space: spaces.Queues, Value: []byte(pushEntry)}}
		if err := taken.encryptSecrets(t.Context()); !errors.Is(err, c.want) || warned != (err == nil) {
			t.Errorf("%+v: %v, warned: %v", c, err, warned)
		}
	}
}

const mirrorEntry = `{"new":9007199254740993,"settings":{"schemas":"https://r.test","schemas_key":"hidden","schemas_password":"hidden",` +
	`"source":["a.test:9092"],"source_ca":"ca","source_key":"hidden","source_mechanism":"SCRAM-SHA-512","source_password":"hidden",` +
	`"source_tls":true,"source_user":"u","topics":["orders"]}}`

func TestSecretsAreBoundToTheirMirror(t *testing.T) {
	key := secret.BackupKey{Key: make([]byte, 32)}
	taken := &taking{key: &key, m: &Manifest{Cluster: client.ClusterBackup{Entries: []client.EntryBackup{
		{Space: spaces.Mirrors, Key: "unreadable", Value: []byte(mirrorEntry[1:])},
		{Space: spaces.Mirrors, Key: "old", Value: []byte(mirrorEntry)},
		{Space: spaces.Mirrors, Key: "old/orders", Value: []byte("not a definition")},
	}}}}
	err := taken.encryptSecrets(t.Context())
	stored := string(taken.m.Cluster.Entries[0].Value)
	if err != nil || len(taken.m.Cluster.Entries) != 2 || taken.m.Mirrors() != 1 || len(taken.m.Skipped) != 1 || strings.Contains(stored, "hidden") {
		t.Fatalf("%v: %s", err, stored)
	}
	for _, c := range []struct {
		name, old, new string
		want           bool
	}{
		{"old", "", "", true},
		{"old", "orders", "payments", true},
		{"renamed", "", "", false},
		{"old", "a.test", "b.test", false},
		{"old", "r.test", "b.test", false},
		{"old", `"source_tls":true`, `"source_tls":false`, false},
		{"old", `"source_ca":"ca"`, `"source_ca":"other"`, false},
		{"old", "SCRAM-SHA-512", "PLAIN", false},
		{"old", `"topics"`, `"schemas_ca":"other","topics"`, false},
		{"old", `"topics"`, `"SCHEMAS_CA":"other","topics"`, false},
	} {
		s, _ := spaces.DecodeSecrets(spaces.Mirrors, c.name, []byte(strings.Replace(stored, c.old, c.new, 1)))
		if _, ok := decrypt(s, []secret.BackupKey{key}); ok != c.want || ok && string(s.Encode()) != strings.Replace(mirrorEntry, c.old, c.new, 1) {
			t.Errorf("%+v: %v, %s", c, ok, s.Encode())
		}
	}
}

func FuzzSecretEntry(f *testing.F) {
	f.Add(spaces.Mirrors, []byte(mirrorEntry))
	f.Add(spaces.Queues, []byte(pushEntry))
	f.Add(spaces.Queues, []byte(`{"settings":{"push":{"encrypted_secrets":{"data":"AAAA"}}}}`))
	keys := []secret.BackupKey{{Key: make([]byte, 32)}}
	f.Fuzz(func(t *testing.T, space string, value []byte) {
		q, err := spaces.DecodeSecrets(space, "", value)
		if q == nil || err != nil || q.Holder == nil {
			return
		}
		decrypt(q, keys)
		want := q.Encode()
		err = encrypt(q, q.RemoveSecrets(), keys[0])
		if _, ok := decrypt(q, keys); err != nil || !ok || !bytes.Equal(q.Encode(), want) {
			t.Errorf("%s, want %s: %v", q.Encode(), want, err)
		}
	})
}
