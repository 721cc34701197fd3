package schedule

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/schema"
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
	value, err := os.ReadFile("../spec/timetable/testdata/definition.json")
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

func TestOnlyLastingErrorsGiveUpAFormerTopic(t *testing.T) {
	for want, errs := range map[bool][]error{
		true: {
			schedulespec.ErrOwnerDenied, server.ErrTooLarge, partition.ErrMirrored, invalidf("record.key", "is required"),
			&schema.RecordError{}, concealRecord(&schema.RecordError{}, "jobs"),
		},
		false: {server.ErrNoLeader, server.ErrUnavailable, server.ErrOutcomeUnknown, errChanged, context.DeadlineExceeded, &schedulespec.QuotaError{}},
	} {
		for _, err := range errs {
			if lasting(fmt.Errorf("write: %w", err)) != want {
				t.Errorf("%T %[1]v: want %v", err, want)
			}
		}
	}
}

func TestPeriodsGrowOnlyIntoFreeRoom(t *testing.T) {
	periods := []timetable.Period{{Until: 1}, {Until: 2}, {Until: 3}}
	full := Schedule{Definition: timetable.Definition{Earlier: periods}}
	size := len(encode(&full))
	for _, tc := range []struct{ had, room, kept int }{{0, size, 3}, {0, size - 1, 2}, {0, 0, 0}, {2, 0, 2}, {3, 0, 3}} {
		sc := full
		if fitPeriods(&sc, periods[:tc.had], tc.room); !slices.Equal(sc.Earlier, periods[3-tc.kept:]) {
			t.Errorf("%+v: kept %v", tc, sc.Earlier)
		}
	}
}
