package restore

import (
	"context"
	"encoding/json"
	"maps"
	"strings"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/mirror/catalog"
	"github.com/chroniklog/chronik/server/internal/mirror/mirrorspec"
)

// jsonObject keeps the fields that this release does not know.
type jsonObject map[string]json.RawMessage

func isMirrorDefinition(e domain.Entry) bool {
	return e.Space == metalog.MirrorSpace && mirrorspec.IsDefinitionKey(e.Key)
}

// RedactMirrors removes the passwords and private keys of mirrors, and the definitions that cannot be read.
func (m *BackupMetadata) RedactMirrors() {
	kept := make([]domain.Entry, 0, len(m.Entries))
	for _, e := range m.Entries {
		if isMirrorDefinition(e) {
			var definition, settings jsonObject
			if json.Unmarshal(e.Value, &definition) != nil || json.Unmarshal(definition["settings"], &settings) != nil {
				continue
			}
			for _, field := range mirrorspec.SecretFields() {
				delete(settings, field)
			}
			definition["settings"], _ = json.Marshal(settings) // every value is valid JSON
			e.Value, _ = json.Marshal(definition)
		}
		kept = append(kept, e)
	}
	m.Entries = kept
}

// checkRestoredMirrors rejects mirrors that some node would ignore, or could not decode and so take for corrupt state.
func (rs *Restorer) checkRestoredMirrors(ctx context.Context, entries []domain.Entry) error {
	found := false
	for _, e := range entries {
		if e.Space != metalog.MirrorSpace && e.Space != metalog.MirrorProgressSpace {
			continue
		}
		if found = true; !catalog.Readable(e.Space, e.Key, e.Value) {
			return mirrorspec.Invalidf("the backup's metadata entry %s %.300q is malformed", e.Space, e.Key)
		}
	}
	if !found {
		return nil
	}
	return rs.checkRestoreAllowed(ctx, format.Mirrors, "mirrors")
}

// restoredMirror pauses a mirror's definition, so that a trial restore does not connect to the source.
func restoredMirror(value []byte) []byte {
	var definition jsonObject
	if _ = json.Unmarshal(value, &definition); definition == nil { // checkRestoredMirrors accepts only an object or null
		definition = jsonObject{}
	}
	for _, field := range []string{"paused", "restored"} {
		// A decoder matches names without regard to case.
		maps.DeleteFunc(definition, func(name string, _ json.RawMessage) bool { return strings.EqualFold(name, field) })
		definition[field] = json.RawMessage("true")
	}
	value, _ = json.Marshal(definition)
	return value
}
