package backup

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/secret"
)

// encryptedField replaces the secrets in a queue's push settings. Earlier releases ignore it,
// and restore the queue as they do from a backup without secrets.
const encryptedField = "encrypted_secrets"

type encryptedSecrets struct {
	Fingerprint string `json:"fingerprint"` // of the secret file's CA
	// Data is the JSON of the secret fields under AES-256-GCM: nonce, ciphertext and tag.
	Data []byte `json:"data"`
}

type jsonObject map[string]json.RawMessage

// pushQueue is a queue's metadata entry, decoded only as far as its push settings, so that unknown fields are kept.
type pushQueue struct {
	name                  string
	queue, settings, push jsonObject // push is nil if the queue has no endpoint
}

func decodePushQueue(e *client.EntryBackup) (*pushQueue, error) {
	q := &pushQueue{name: e.Key}
	err := json.Unmarshal(e.Value, &q.queue)
	if err == nil {
		err = json.Unmarshal(q.queue["settings"], &q.settings)
	}
	if push, ok := q.settings["push"]; ok && err == nil {
		err = json.Unmarshal(push, &q.push)
	}
	return q, err
}

// encode cannot fail, because every value is valid JSON.
func (q *pushQueue) encode() []byte {
	q.settings["push"], _ = json.Marshal(q.push)
	q.queue["settings"], _ = json.Marshal(q.settings)
	value, _ := json.Marshal(q.queue)
	return value
}

// removeSecrets returns the fields that it removed.
func (q *pushQueue) removeSecrets() jsonObject {
	secrets := jsonObject{}
	for _, field := range []string{"secret", "previous_secret", "previous_expires", "authorization"} {
		if value, ok := q.push[field]; ok && string(value) != `""` {
			secrets[field] = value
			delete(q.push, field)
		}
	}
	return secrets
}

// associatedData ties secrets to their queue and endpoint, so that editing a backup cannot send them elsewhere.
func (q *pushQueue) associatedData() []byte {
	var endpoint string
	_ = json.Unmarshal(q.push["url"], &endpoint) // a node rejects another type
	return []byte(q.name + "\x00" + endpoint)
}

func newAEAD(key secret.BackupKey) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key.Key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (q *pushQueue) encrypt(secrets jsonObject, key secret.BackupKey) error {
	aead, err := newAEAD(key)
	if err != nil {
		return err
	}
	plaintext, _ := json.Marshal(secrets)
	q.push[encryptedField], err = json.Marshal(encryptedSecrets{key.Fingerprint, aead.Seal(nil, nil, plaintext, q.associatedData())})
	return err
}

// decrypt puts the secrets back if one of the keys fits. It returns the fingerprint of the secret file that is needed.
func (q *pushQueue) decrypt(keys []secret.BackupKey) (fingerprint string, ok bool) {
	var encrypted encryptedSecrets
	_ = json.Unmarshal(q.push[encryptedField], &encrypted) // then no key fits
	delete(q.push, encryptedField)
	for _, key := range keys {
		aead, err := newAEAD(key)
		if err != nil {
			continue
		}
		var secrets jsonObject
		if plaintext, err := aead.Open(nil, nil, encrypted.Data, q.associatedData()); err == nil && json.Unmarshal(plaintext, &secrets) == nil {
			maps.Copy(q.push, secrets)
			return encrypted.Fingerprint, true
		}
	}
	return encrypted.Fingerprint, false
}

// backupKeys derives a backup's key from secretFile, or requests it from the cluster.
func backupKeys(ctx context.Context, c *client.Client, secretFile, backupID string) ([]secret.BackupKey, error) {
	if secretFile != "" {
		keys, err := secret.Load(secretFile)
		if err != nil {
			return nil, err
		}
		return []secret.BackupKey{keys.BackupKey(backupID)}, nil
	}
	var response struct{ Keys []secret.BackupKey }
	path := client.Path("cluster", "backup", "keys") + "?backup_id=" + url.QueryEscape(backupID)
	err := again(ctx, func() error { return c.Call(ctx, http.MethodGet, path, nil, &response) })
	if err != nil {
		return nil, fmt.Errorf("request the key for webhook secrets: %w", err)
	}
	return response.Keys, nil
}

var errNoKey = errors.New("the node runs an earlier release, which cannot provide the key that encrypts webhook secrets: " +
	"upgrade it, or authenticate with --secret-file")

// findKey gets the key for encryptSecrets, if one is needed. Calling it early makes a backup fail before it copies records.
func (t *taking) findKey(ctx context.Context) error {
	hasSecrets := func(e client.EntryBackup) bool {
		if e.Space != queueSpace {
			return false
		}
		q, err := decodePushQueue(&e)
		return err != nil || len(q.removeSecrets()) > 0
	}
	if t.uploader == nil || t.key != nil || !slices.ContainsFunc(t.m.Cluster.Entries, hasSecrets) {
		return nil
	}
	keys, err := backupKeys(ctx, t.uploader.node, t.o.SecretFile, t.m.ID)
	switch {
	case len(keys) > 0:
		t.key = &keys[0]
		return nil
	case code(err) == "not_found" && !noSecretFile(err): // an earlier release
		err = again(ctx, func() error { return t.uploader.node.Call(ctx, http.MethodGet, client.Path("security"), nil, nil) })
	}
	if t.plaintext = noSecretFile(err); t.plaintext {
		return nil
	}
	return cmp.Or(err, errNoKey)
}

// noSecretFile recognizes how a node without a secret file responds on the security routes, in every release with queues.
func noSecretFile(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Code == "not_found" && strings.HasPrefix(p.Detail, "authentication is not enabled")
}

// encryptSecrets encrypts the webhook secrets of a secured cluster's backup in an object store.
func (t *taking) encryptSecrets(ctx context.Context) error {
	if err := t.findKey(ctx); err != nil {
		return err
	}
	if t.key == nil {
		if t.plaintext && t.o.Warn != nil {
			t.o.Warn("webhook secrets are stored unencrypted, because the cluster has no secret file")
		}
		return nil
	}
	kept := t.m.Cluster.Entries[:0]
	for _, e := range t.m.Cluster.Entries {
		if e.Space == queueSpace {
			q, err := decodePushQueue(&e)
			if err != nil {
				t.m.Skipped = append(t.m.Skipped, fmt.Sprintf("queue %q, whose definition is unreadable and may contain secrets", e.Key))
				continue
			}
			if secrets := q.removeSecrets(); len(secrets) > 0 {
				if err := q.encrypt(secrets, *t.key); err != nil {
					return fmt.Errorf("encrypt the secrets of queue %q: %w", e.Key, err)
				}
				e.Value = q.encode()
			}
		}
		kept = append(kept, e)
	}
	t.m.Cluster.Entries = kept
	return nil
}

// decryptSecrets recovers the webhook secrets for which there is a key, and notes the others.
func (r *restoring) decryptSecrets(ctx context.Context) error {
	var keys []secret.BackupKey
	for i := range r.m.Cluster.Entries {
		e := &r.m.Cluster.Entries[i]
		if e.Space != queueSpace {
			continue
		}
		q, err := decodePushQueue(e)
		if err != nil || q.push[encryptedField] == nil {
			continue
		}
		if r.undecrypted == nil {
			r.undecrypted = map[string]string{}
			// The node may have no secret file, or be open and let a client restore that is not an administrator.
			keys, err = backupKeys(ctx, r.c, r.o.BackupSecretFile, r.m.ID)
			if code(err) == "not_found" && r.o.SecretFile != "" {
				keys, err = backupKeys(ctx, r.c, r.o.SecretFile, r.m.ID)
			}
			if err != nil && !slices.Contains([]string{"not_found", "unauthenticated", "forbidden"}, code(err)) {
				return err
			}
		}
		if fingerprint, ok := q.decrypt(keys); !ok && r.o.BackupSecretFile != "" {
			return fmt.Errorf("%s does not decrypt the secrets of queue %q, which need the secret file with the CA %.64q: "+
				"name that file, or none to restore without them", r.o.BackupSecretFile, e.Key, fingerprint)
		} else if !ok {
			r.undecrypted[e.Key] = fingerprint
		}
		e.Value = q.encode()
	}
	return nil
}

// entriesToRestore omits each queue without a key that an interrupted restore has already
// created, because that attempt may have had the key.
func (r *restoring) entriesToRestore(ctx context.Context) ([]client.EntryBackup, error) {
	if len(r.undecrypted) == 0 {
		return r.m.Cluster.Entries, nil
	}
	var current client.ClusterBackup
	if err := again(ctx, func() (err error) { current, err = r.c.Backup(ctx); return err }); err != nil {
		return nil, err
	}
	undecryptedID := func(e client.EntryBackup) string {
		if _, ok := r.undecrypted[e.Key]; !ok || e.Space != queueSpace {
			return ""
		}
		q, _ := decodePushQueue(&e) // an unreadable queue has no id
		return string(q.queue["id"])
	}
	created := map[string]bool{}
	for _, e := range current.Entries {
		id := undecryptedID(e)
		created[id] = id != ""
	}
	return slices.DeleteFunc(slices.Clone(r.m.Cluster.Entries), func(e client.EntryBackup) bool { return created[undecryptedID(e)] }), nil
}
