package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/test/manual"
)

// The API tables in the documentation and in the output of Support match the ones generated from the code.
//
//test:quick
func TestReferenceKafkaAPIs(t *testing.T) {
	for _, section := range []struct{ page, name, text string }{
		{"../docs/reference/KAFKA-PROTOCOL.md", "apis", versionsTable()},
		{"../docs/reference/KAFKA-PROTOCOL.md", "unsupported-apis", unsupportedList()},
		{"../docs/reference/PERMISSIONS.md", "kafka-apis", permissionsTable()},
	} {
		manual.CheckSection(t, section.page, section.name, section.text)
		if !strings.Contains(Support(), section.text) {
			t.Errorf("Support lacks the section %q", section.name)
		}
	}
}

//test:quick
func TestReferenceIgnoredConfigs(t *testing.T) {
	var b strings.Builder
	b.WriteString("| Config | Why it is ignored |\n|-|-|\n")
	for _, e := range topicconfig.NodeOnly() {
		if !e.Idle {
			continue
		}
		_, why, _ := strings.Cut(e.Doc, ": ")
		if why == "" {
			t.Fatalf("the description of %s has no reason after a colon: %q", e.Name, e.Doc)
		}
		fmt.Fprintf(&b, "| `%s` | %s |\n", e.Name, strings.ToUpper(why[:1])+why[1:])
	}
	manual.CheckSection(t, "../docs/reference/KAFKA-PROTOCOL.md", "ignored-configs", b.String())
}

// The API table is sorted by key, lists only versions that kmsg can encode, and has a handler in every row.
func TestTable(t *testing.T) {
	rows := table(true, true)
	for i, a := range rows {
		req := kmsg.RequestForKey(a.key)
		switch {
		case i > 0 && rows[i-1].key >= a.key:
			t.Errorf("%s is out of order", a.name)
		case req == nil || a.min < 0 || a.max < a.min || a.max > req.MaxVersion() || a.advertised > a.min:
			t.Errorf("%s has versions %d to %d, advertised from %d", a.name, a.min, a.max, a.advertised)
		case a.handle == nil:
			t.Errorf("%s has no handler", a.name)
		case (a.permissions == permissions{}) != (a.policy == anyLogin || a.policy == beforeLogin || a.policy == administrators):
			t.Errorf("%s does not say what it needs", a.name)
		}
		if find(rows, a.key).name != a.name {
			t.Errorf("%s is not found", a.name)
		}
	}
}
