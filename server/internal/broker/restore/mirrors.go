package restore

import (
	"context"
	"encoding/json"
	"maps"
	"strings"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// RedactMirrors removes the passwords and private keys of mirrors, and the definitions that cannot be read.
//
// Deprecated: Use [BackupMetadata.RedactSecrets], which covers every space.
func (m *BackupMetadata) RedactMirrors() {
	m.Entries = spaces.Redact(m.Entries, spaces.Of(spaces.Mirrors))
}

// checkRestoredMirrors rejects entries that a node could not decode, and so would take for corrupt state.
func (*Restorer) checkRestoredMirrors(_ context.Context, entries []domain.Entry) error {
	for _, e := range entries {
		if !mirrors.Readable(e.Space, e.Key, e.Value) {
			return mirrorspec.Invalidf("the backup's metadata entry %s %.300q is malformed", e.Space, e.Key)
		}
	}
	return nil
}

func (rs *Restorer) restoreMirrors(ctx context.Context, m BackupMetadata) error {
	for i, e := range m.Entries {
		if e.Space == spaces.Mirrors && spaces.IsDefinition(e.Space, e.Key) {
			m.Entries[i].Value = restoredMirror(e.Value)
		}
	}
	return rs.overwrite(ctx, m)
}

// restoredMirror pauses a mirror's definition, so that a trial restore does not connect to the source. It omits
// the advertised addresses, because an edited backup could send the credentials there.
func restoredMirror(value []byte) []byte {
	var definition spaces.Object
	if _ = json.Unmarshal(value, &definition); definition == nil { // checkRestoredMirrors accepts only an object or null
		definition = spaces.Object{}
	}
	for _, field := range []string{"paused", "restored", "source_brokers"} {
		// A decoder matches names without regard to case.
		maps.DeleteFunc(definition, func(name string, _ json.RawMessage) bool { return strings.EqualFold(name, field) })
	}
	definition["paused"], definition["restored"] = json.RawMessage("true"), json.RawMessage("true")
	value, _ = json.Marshal(definition)
	return value
}
