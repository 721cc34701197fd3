package replica

import (
	"testing"

	"github.com/chroniklog/chronik/storage/plog"
)

// Open must keep every method that a log has, and not replace it with a fallback.
func TestAdapterPrefersTheLogsOwnMethods(t *testing.T) {
	log := new(plog.Log)
	if got := adaptLog(log).(*adaptedLog); *got != (adaptedLog{log, log, log, log, log, log, log, log, log, log, log, log, log}) {
		t.Errorf("fallbacks for a *plog.Log: %#v", got)
	}
	if got := adaptLog(&cleanedLog{purged: 5}).LocalPurgedOffset(); got != 5 {
		t.Errorf("local purged offset %d of a log that has only PurgedOffset, want 5", got)
	}
}
