package backup

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

func TestWarningsAboutQueues(t *testing.T) {
	for _, tc := range []struct{ name, settings, want string }{
		{"owned", `"dead_letter_topic":"d","dead_letter_owner":{}`, ""},
		{"plain", ``, ""},
		{"old", `"dead_letter_topic":"d"`, "chronik queue alter old --dead-letter-topic d\n"},
		{"a; b", `"push":{"secret":"s"}`, "chronik queue alter 'a; b' --resume\n"},
	} {
		var got string
		entry := client.EntryBackup{Space: spaces.Queues, Key: tc.name, Value: []byte(`{"settings":{` + tc.settings + `}}`)}
		r := &restoring{m: &Manifest{Cluster: client.ClusterBackup{Entries: []client.EntryBackup{entry}}}}
		r.o.Warn = func(w string) { got += w + "\n" }
		if r.warnQueues(); !strings.HasSuffix(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s: got %q, want it to end with %q", tc.name, got, tc.want)
		}
	}
}
