package queue

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// releasedSettings has the stored names of the settings that a release knows, by the format that they need. Any other
// setting needs the unreleased version. The owners only accompany other settings, so they need no later format.
var releasedSettings = map[format.Feature]string{
	format.Queues: `topics from.latest from.time from.age lock max_deliveries max_locked backoff dead_letter_topic dead_letter_owner
		order_by_key paused read_uncommitted where_owner kafka_configs push.url push.secret push.previous_secret push.previous_expires
		push.authorization push.concurrency push.timeout push.decoded push.owner push.login push.gone_at`,
	format.DeliveryControls: "where rate_limit.deliveries rate_limit.period push.headers",
	format.JobLimits:        "timeout max_age push.content_type",
}

// An older node ignores a setting that it does not know, and removes it when it changes the queue.
func TestEverySettingHasItsFormat(t *testing.T) {
	released := map[string]format.Feature{}
	for feature, paths := range releasedSettings {
		for path := range strings.FieldsSeq(paths) {
			released[path] = feature
		}
	}
	var all Settings
	newest := format.Queues
	for path, index := range storedSettings(reflect.TypeFor[Settings]()) {
		want, ok := released[path]
		if !ok {
			want = format.Feature(meta.CommandVersion())
		}
		delete(released, path)
		newest = max(newest, want)
		var s Settings
		fillSetting(reflect.ValueOf(&s), index)
		fillSetting(reflect.ValueOf(&all), index)
		if _, got := s.newestSetting(); got != want {
			t.Errorf("%s can be set at format %d, want %d: add a Feature to server/internal/metadata/format/format.go and a case to "+
				"newestSetting in server/queue/settings_check.go, or add the setting to releasedSettings if a release has it", path, got, want)
		}
		var got format.Feature
		for _, need := range spaces.Needs([]spaces.Entry{{Space: spaces.Queues, Key: "q", Value: encodeQueue(&Queue{Settings: s})}}) {
			got = max(got, need.Format)
		}
		if got != want {
			t.Errorf("%s can be restored at format %d, want %d: see the row Queues in server/internal/metadata/spaces/spaces.go", path, got, want)
		}
	}
	if name, got := all.newestSetting(); got != newest {
		t.Errorf("newestSetting returns %s although another setting needs format %d: add the case of the newest setting at the top", name, newest)
	}
	for path := range released {
		t.Errorf("%s is no longer stored, but clusters have it: restore it in server/queue/settings.go", path)
	}
}

func TestEverySettingIsInTheFixture(t *testing.T) {
	text, err := os.ReadFile("testdata/definition.json")
	if err != nil {
		t.Fatal(err)
	}
	var fixture struct{ Settings map[string]any }
	if err := json.Unmarshal(text, &fixture); err != nil {
		t.Fatal(err)
	}
	for path := range storedSettings(reflect.TypeFor[Settings]()) {
		var value any = fixture.Settings
		for name := range strings.SplitSeq(path, ".") {
			object, _ := value.(map[string]any)
			value = object[name]
		}
		if value == nil {
			t.Errorf("add %s to TestStoredDefinition, testdata/definition.json and DEFINITION.md in server/queue", path)
		}
	}
}

// storedSettings returns the index of each field by its stored path.
func storedSettings(typ reflect.Type) map[string][]int {
	found := map[string][]int{}
	for field := range typ.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if inner.Kind() != reflect.Struct || inner == reflect.TypeFor[Owner]() || inner == reflect.TypeFor[Login]() {
			found[name] = field.Index
			continue
		}
		for path, index := range storedSettings(inner) {
			found[name+"."+path] = append([]int{field.Index[0]}, index...)
		}
	}
	return found
}

// fillSetting gives the field at index a value other than zero.
func fillSetting(v reflect.Value, index []int) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		fillSetting(v.Elem(), index)
	case reflect.Struct:
		if len(index) > 0 {
			fillSetting(v.Field(index[0]), index[1:])
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}
