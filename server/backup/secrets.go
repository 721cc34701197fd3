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
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/secret"
)

// encryptedField replaces the secrets in a queue's push settings and in a mirror's settings. Earlier releases ignore it,
// and restore the queue as they do from a backup without secrets.
const encryptedField = "encrypted_secrets"

type encryptedSecrets struct {
	Fingerprint string `json:"fingerprint"` // of the secret file's CA
	// Data is the JSON of the secret fields under AES-256-GCM: nonce, ciphertext and tag.
	Data []byte `json:"data"`
}

type entryKey struct{ space, key string }

func newAEAD(key secret.BackupKey) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key.Key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func encrypt(s *spaces.SecretEntry, secrets spaces.Object, key secret.BackupKey) error {
	aead, err := newAEAD(key)
	if err != nil {
		return err
	}
	plaintext, _ := json.Marshal(secrets)
	data := aead.Seal(nil, nil, plaintext, s.Destination(s.Name, s.Encode()))
	s.Holder[encryptedField], err = json.Marshal(encryptedSecrets{key.Fingerprint, data})
	return err
}

// decrypt puts the secrets back if one of the keys fits. It returns the fingerprint of the secret file that is needed.
func decrypt(s *spaces.SecretEntry, keys []secret.BackupKey) (fingerprint string, ok bool) {
	var encrypted encryptedSecrets
	_ = json.Unmarshal(s.Holder[encryptedField], &encrypted) // then no key fits
	delete(s.Holder, encryptedField)
	associated := s.Destination(s.Name, s.Encode())
	for _, key := range keys {
		aead, err := newAEAD(key)
		if err != nil {
			continue
		}
		var secrets spaces.Object
		if plaintext, err := aead.Open(nil, nil, encrypted.Data, associated); err == nil && json.Unmarshal(plaintext, &secrets) == nil {
			maps.Copy(s.Holder, secrets)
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
		return nil, fmt.Errorf("request the key for the backup's secrets: %w", err)
	}
	return response.Keys, nil
}

var errNoKey = errors.New("the node runs an earlier release, which cannot provide the key that encrypts webhook secrets: " +
	"upgrade it, or authenticate with --secret-file")

// secretsPresent names the kinds of secrets that the metadata has, or may have in an unreadable entry.
func (t *taking) secretsPresent() (kinds []string) {
	for _, e := range t.m.Cluster.Entries {
		if s, err := spaces.DecodeSecrets(e.Space, e.Key, e.Value); s != nil && !slices.Contains(kinds, s.Kind) && (err != nil || len(s.RemoveSecrets()) > 0) {
			kinds = append(kinds, s.Kind)
		}
	}
	return kinds
}

// findKey gets the key for encryptSecrets, if one is needed. Calling it early makes a backup fail before it copies records.
func (t *taking) findKey(ctx context.Context) error {
	if t.uploader == nil || t.key != nil || len(t.secretsPresent()) == 0 {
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

// encryptSecrets encrypts the webhook secrets and mirror credentials of a secured cluster's backup in an object store.
func (t *taking) encryptSecrets(ctx context.Context) error {
	if err := t.findKey(ctx); err != nil {
		return err
	}
	if t.key == nil {
		if kinds := t.secretsPresent(); t.plaintext && len(kinds) > 0 && t.o.Warn != nil {
			t.o.Warn(strings.Join(kinds, " and ") + " are stored unencrypted, because the cluster has no secret file")
		}
		return nil
	}
	kept := t.m.Cluster.Entries[:0]
	for _, e := range t.m.Cluster.Entries {
		if s, err := spaces.DecodeSecrets(e.Space, e.Key, e.Value); s != nil {
			if err != nil {
				t.m.Skipped = append(t.m.Skipped, fmt.Sprintf("%v, whose definition is unreadable and may contain secrets", s))
				continue
			}
			if secrets := s.RemoveSecrets(); len(secrets) > 0 {
				if err := encrypt(s, secrets, *t.key); err != nil {
					return fmt.Errorf("encrypt the secrets of %v: %w", s, err)
				}
				e.Value = s.Encode()
			}
		}
		kept = append(kept, e)
	}
	t.m.Cluster.Entries = kept
	return nil
}

// decryptSecrets recovers the secrets for which there is a key, and notes the others.
func (r *restoring) decryptSecrets(ctx context.Context) error {
	var keys []secret.BackupKey
	for i := range r.m.Cluster.Entries {
		e := &r.m.Cluster.Entries[i]
		s, err := spaces.DecodeSecrets(e.Space, e.Key, e.Value)
		if s == nil || err != nil || s.Holder[encryptedField] == nil {
			continue
		}
		if r.undecrypted == nil {
			r.undecrypted = map[entryKey]string{}
			// The node may have no secret file, or be open and let a client restore that is not an administrator.
			keys, err = backupKeys(ctx, r.c, r.o.BackupSecretFile, r.m.ID)
			if code(err) == "not_found" && r.o.SecretFile != "" {
				keys, err = backupKeys(ctx, r.c, r.o.SecretFile, r.m.ID)
			}
			if err != nil && !slices.Contains([]string{"not_found", "unauthenticated", "forbidden"}, code(err)) {
				return err
			}
		}
		if fingerprint, ok := decrypt(s, keys); !ok && r.o.BackupSecretFile != "" {
			return fmt.Errorf("%s does not decrypt the secrets of %v, which need the secret file with the CA %.64q: "+
				"name that file, or none to restore without them", r.o.BackupSecretFile, s, fingerprint)
		} else if !ok {
			r.undecrypted[entryKey{e.Space, e.Key}] = fingerprint
		}
		e.Value = s.Encode()
	}
	return nil
}

// entriesToRestore omits each entry without a key that an interrupted restore has already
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
		if _, ok := r.undecrypted[entryKey{e.Space, e.Key}]; !ok {
			return ""
		}
		s, _ := spaces.DecodeSecrets(e.Space, e.Key, e.Value) // an unreadable entry has no id
		return string(s.Parents[0]["id"])
	}
	created := map[string]bool{}
	for _, e := range current.Entries {
		id := undecryptedID(e)
		created[id] = id != ""
	}
	return slices.DeleteFunc(slices.Clone(r.m.Cluster.Entries), func(e client.EntryBackup) bool { return created[undecryptedID(e)] }), nil
}
