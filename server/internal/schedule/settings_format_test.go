package schedule

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

// releasedSettings has the stored names of the settings that a release knows. Any other needs the unreleased version.
const releasedSettings = "cron timezone topic record missed paused author owner login record.key record.value record.headers record.partition"

// An older node ignores a setting that it does not know, and removes it when it changes the schedule.
func TestEverySettingHasItsFormat(t *testing.T) {
	released := strings.Fields(releasedSettings)
	var stored []string
	for prefix, typ := range map[string]reflect.Type{"": reflect.TypeFor[timetable.Settings](), "record.": reflect.TypeFor[timetable.Record]()} {
		for field := range typ.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			stored = append(stored, prefix+name)
			settings := fmt.Sprintf(`{%q:1}`, name)
			if prefix != "" {
				settings = `{"record":` + settings + `}`
			}
			needs := spaces.Needs([]spaces.Entry{{Space: spaces.Schedules, Key: "s", Value: []byte(settings)}})
			gated := slices.ContainsFunc(needs, func(n spaces.Need) bool { return byte(n.Format) == meta.CommandVersion() })
			if !gated && !slices.Contains(released, prefix+name) {
				t.Errorf("%s%s needs the unreleased format: check it in Service.Configure in server/internal/schedule/catalog.go, and add it "+
					"to the row Schedules in server/internal/metadata/spaces/spaces.go. If a release has it, add it to releasedSettings.", prefix, name)
			}
		}
	}
	for _, path := range released {
		if !slices.Contains(stored, path) {
			t.Errorf("%s is no longer stored, but clusters have it: restore it in server/internal/spec/timetable/definition.go", path)
		}
	}
}
