package restore

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

func TestRestoredMirror(t *testing.T) {
	for value, want := range map[string]string{
		`{"new":9007199254740993,"paused":false}`: `{"new":9007199254740993,"paused":true,"restored":true}`,
		`{"pauſed":false}`:                        `{"paused":true,"restored":true}`,
		`{"Source_brokers":["a:1"]}`:              `{"paused":true,"restored":true}`,
		`null`:                                    `{"paused":true,"restored":true}`,
	} {
		if got := restoredMirror([]byte(value)); string(got) != want {
			t.Errorf("%s became %s, want %s", value, got, want)
		}
	}
}

func TestRedactMirrors(t *testing.T) {
	var stored, got struct {
		Settings mirrorspec.Settings `json:"settings"`
	}
	for _, field := range reflect.ValueOf(&stored.Settings).Elem().Fields() { // so that a new secret is noticed
		if field.Kind() == reflect.String {
			field.SetString("text")
		}
	}
	value, _ := json.Marshal(stored)
	m := BackupMetadata{Entries: []domain.Entry{
		{Space: spaces.Mirrors, Key: "unreadable", Value: value[1:]},
		{Space: spaces.Mirrors, Key: "old", Value: value},
		{Space: spaces.Mirrors, Key: "old/orders", Value: []byte("state")},
	}}
	if m.RedactMirrors(); len(m.Entries) != 2 || string(m.Entries[1].Value) != "state" {
		t.Fatalf("%+v", m.Entries)
	}
	if err := json.Unmarshal(m.Entries[0].Value, &got); err != nil || !reflect.DeepEqual(got.Settings, stored.Settings.Redacted()) {
		t.Errorf("%s: %v", m.Entries[0].Value, err)
	}
}

func TestMalformedMirrorsAreNotRestored(t *testing.T) {
	for _, e := range []domain.Entry{
		{Space: spaces.Mirrors, Key: "old", Value: []byte(`{"id":"hidden"}`)},
		{Space: spaces.Mirrors, Key: "/state", Value: []byte(`{"importing":1}`)},
		{Space: spaces.Mirrors, Key: "old/orders", Value: []byte(`{"link":1}`)},
		{Space: spaces.Mirrors, Key: "old/orders/0", Value: []byte(`{"lost":1}`)},
		{Space: spaces.MirrorProgress, Key: "link/0"},
	} {
		if err := new(Restorer).checkRestoredMirrors(t.Context(), []domain.Entry{e}); !errors.Is(err, mirrorspec.ErrInvalid) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", e.Key, err)
		}
	}
}
