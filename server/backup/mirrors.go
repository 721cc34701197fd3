package backup

import (
	"encoding/json"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/mirrorspec"
)

// mirrorSpace has the metadata entries that define mirrors, and those with the state of their topics.
const mirrorSpace = "mirrors"

// mirrorConfig is the topic config that names the mirror of a read-only topic.
const mirrorConfig = "chronik.mirror"

func isMirror(e *client.EntryBackup) bool {
	return e.Space == mirrorSpace && mirrorspec.IsDefinitionKey(e.Key)
}

// Mirrors returns the number of mirrors in the backup.
func (m *Manifest) Mirrors() (n int) {
	for _, e := range m.Cluster.Entries {
		if isMirror(&e) {
			n++
		}
	}
	return n
}

type mirrorDefinition struct {
	Settings mirrorspec.Settings
	Promoted bool
}

// decodeMirror decodes a definition as a node does. A node rejects one that is only partly readable.
func decodeMirror(value []byte) (d mirrorDefinition) {
	_ = json.Unmarshal(value, &d)
	return d
}

// mirrorDestination lists the settings that decide who receives a mirror's credentials, and how they are protected.
func mirrorDestination(name string, value []byte) []byte {
	s := decodeMirror(value).Settings
	data, _ := json.Marshal([]any{mirrorSpace, name, s.Source, s.SourceTLS, s.SourceMechanism, s.SourceCA, s.Schemas, s.SchemasCA})
	return data
}

func (r *restoring) warnMirrors() {
	for _, e := range r.m.Cluster.Entries {
		if !isMirror(&e) {
			continue
		}
		d := decodeMirror(e.Value)
		if d.Promoted { // it has nothing left to copy
			continue
		}
		name := auth.ShellWord(e.Key)
		r.warnf("mirror %q is paused, so that a trial restore does not connect to its source; resume it with: chronik mirror resume %s", e.Key, name)
		replace := "chronik mirror create " + name + " --replace"
		if fingerprint, ok := r.undecrypted[entryKey{e.Space, e.Key}]; ok {
			r.warnf("mirror %q: its passwords and private keys were not restored by this run, because they are encrypted with the secret "+
				"file that has the CA %.64q; set them with %s before you resume it, or restore into a new cluster with "+
				"--backup-secret-file", e.Key, fingerprint, replace)
		} else if d.Settings.CheckCredentials() != nil {
			r.warnf("mirror %q: the backup does not have its passwords and private keys; set them with %s before you resume it", e.Key, replace)
		}
	}
}
