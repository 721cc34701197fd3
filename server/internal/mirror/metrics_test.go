package mirror

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

func TestAddedGroupsKeepTheAgeOfTheLastCopy(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := &mirrors.Mirror{}
	m.Settings.Groups, m.LastSync.Groups = []string{"app"}, now.Add(-time.Second)
	state := newSyncState(m)
	state.since = now.Add(-time.Hour)
	m.Settings.Groups = []string{"app", "billing"}

	ages := map[string]float64{}
	c := newCollector(&Service{o: Options{Now: func() time.Time { return now }}})
	c.collectOnController(m, new(state.report(m)), func(desc *prometheus.Desc, value float64, labels ...string) {
		if desc == c.syncAge {
			ages[labels[0]] = value
		}
	})
	if ages[mirrorspec.SyncGroups] != 1 || ages[mirrorspec.SyncTopics] != 3600 {
		t.Errorf("the ages are %v, want 1 s for the groups, and an hour for the topics, which were never copied", ages)
	}
}
