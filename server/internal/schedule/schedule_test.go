package schedule

import (
	"bytes"
	"os"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
)

func TestZoneNames(t *testing.T) {
	var z zones
	for name, want := range map[string]string{
		"UTC": "UTC", "utc": "UTC", "EUROPE/BERLIN": "Europe/Berlin", "america/new york": "America/New_York", "us/eastern": "US/Eastern",
		"etc/gmt+1": "Etc/GMT+1", "america/port-au-prince": "America/Port-au-Prince", "antarctica/mcmurdo": "Antarctica/McMurdo",
		"america/argentina/buenos_aires": "America/Argentina/Buenos_Aires",

		"": "", "Local": "", "local": "", "localtime": "", "Europe": "", "Europe//Berlin": "", "posix/Europe/Berlin": "", "+02:00": "",
	} {
		if zone, ok := z.load(name); ok != (want != "") || ok && zone.String() != want {
			t.Errorf("%q: %v, %t, want %q", name, zone, ok, want)
		}
	}
}

func TestZoneSuggestions(t *testing.T) {
	var z zones
	for name, want := range map[string]string{
		"Europe/Berln": "Europe/Berlin", "berlin": "Europe/Berlin", "Europa/Berlin": "Europe/Berlin", "New York": "America/New_York",
		"America/NewYork": "America/New_York", "Asia/Tokoy": "Asia/Tokyo", "PST": "", "Mars/Olympus": "", "": "", "../ü": "",
	} {
		if zone, ok := z.suggest(name); ok != (want != "") || ok && zone.String() != want {
			t.Errorf("%q: %v, %t, want %q", name, zone, ok, want)
		}
	}
}

// A later release must recognize the records of this one's open intents.
func TestStoredDefinitionAndItsKey(t *testing.T) {
	value, err := os.ReadFile("../timetable/testdata/definition.json")
	if err != nil {
		t.Fatal(err)
	}
	sc, err := decode(meta.Entry{Key: "report", Value: value})
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(encode(sc), bytes.TrimSpace(value)) {
		t.Errorf("encoded as %s", encode(sc))
	}
	r := scheduledRecord(sc, 60_000)
	if r.IdempotencyKey != "schedule-0123456789abcdef0123456789abcdef-60000" || r.Owner != partition.OwnerOf("Schedule:report") || r.Key != nil || r.Value == nil {
		t.Errorf("%+v", r)
	}
}
