package timetable

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestAdvance(t *testing.T) {
	intent := func(due int64) State { return State{Intent: Intent{Due: due * minute, TopicID: [16]byte{1}}} }
	const year, none = 365 * 24 * 60, Never / minute
	for name, tt := range map[string]struct {
		missed            string
		paused            bool
		since             int64 // all times are minutes
		state             State
		now, due, skipped int64
		open              bool
	}{
		"early":                       {missed: MissedLatest, now: 4, due: none},
		"late but the latest":         {missed: MissedLatest, now: 9, due: 5},
		"the latest of a year":        {missed: MissedLatest, now: year + 1, due: year, skipped: year/5 - 1},
		"all":                         {missed: MissedAll, now: 5000, due: 5},
		"more than the backlog":       {missed: MissedAll, now: 5010, due: 15, skipped: 2},
		"one minute late":             {missed: MissedNone, now: 6, due: 5},
		"two minutes late":            {missed: MissedNone, now: 7, due: none, skipped: 1},
		"paused":                      {missed: MissedAll, paused: true, now: 20, due: none},
		"resumed":                     {missed: MissedAll, since: 15, now: 20, due: 20},
		"the clock has gone back":     {missed: MissedAll, state: State{Through: 20 * minute}, now: 10, due: none},
		"an intent":                   {missed: MissedLatest, state: intent(5), now: 9, due: 5, open: true},
		"an intent that is missed":    {missed: MissedLatest, state: intent(5), now: 10, due: 10, skipped: 1},
		"an intent that is too late":  {missed: MissedNone, state: intent(5), now: 7, due: none, skipped: 1},
		"an intent before a pause":    {missed: MissedLatest, paused: true, since: 6, state: intent(5), now: 7, due: 5, open: true},
		"an intent during a pause":    {missed: MissedLatest, paused: true, since: 4, state: intent(5), now: 5, due: none},
		"an intent before a new cron": {missed: MissedLatest, since: 3, state: intent(2), now: 3, due: 2, open: true},
		"an intent after a new cron":  {missed: MissedLatest, since: 1, state: intent(2), now: 3, due: none},
	} {
		d := &Definition{Since: tt.since * minute, Settings: Settings{Missed: tt.missed, Paused: tt.paused}}
		s, due := Timetable{Definition: d, Cron: mustParse(t, "*/5 * * * *", "UTC")}.Advance(tt.state, tt.now*minute)
		if due/minute != tt.due || s.Skipped != tt.skipped || s.Intent.Open() != tt.open {
			t.Errorf("%s: minute %d is due, with %+v", name, due/minute, s)
		}
	}
}

// The clock jumps both ways, and runs are interrupted before their append.
func TestEachDueTimeIsWrittenOrCountedOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for _, missed := range []string{MissedLatest, MissedAll, MissedNone} {
		table := Timetable{Definition: &Definition{Settings: Settings{Missed: missed}}, Cron: mustParse(t, "* * * * *", "Europe/Berlin")}
		var s State
		var now, accounted int64
		for range 2000 {
			now = max(now+random.Int64N(5*minute)-2*minute, 0)
			wake := table.WakeAt(s)
			next, due := table.Advance(s, now)
			if wake > now && (due != Never || !reflect.DeepEqual(next, s)) {
				t.Fatalf("%s: work at %d before the wake-up at %d", missed, now, wake)
			}
			if s = next; due == Never {
				continue
			}
			if s.Intent = (Intent{Due: due, TopicID: [16]byte{1}}); random.IntN(3) > 0 {
				s = s.Complete(Run{})
				if accounted += 1 + s.Runs[0].Skipped; due != accounted*minute {
					t.Fatalf("%s: wrote %d as due time number %d", missed, due, accounted)
				}
			}
			var err error
			if s, err = DecodeState(s.Encode()); err != nil || len(s.Runs) > KeptRuns {
				t.Fatalf("%s: %+v, %v", missed, s, err)
			}
		}
		if accounted < 500 {
			t.Errorf("%s: only %d due times", missed, accounted)
		}
	}
}

func TestOnlyChangesOfTheTimingCountFromNow(t *testing.T) {
	for want, changes := range map[int64][]Settings{
		1: {{Topic: "t"}, {Missed: MissedAll}, {Record: Record{Value: []byte("v")}}},
		2: {{Cron: "@daily"}, {Timezone: "UTC"}, {Paused: true}},
	} {
		for _, s := range changes {
			if d := (Definition{Since: 1}).Change(s, 2, nil); d.Since != want || d.Revision != 1 {
				t.Errorf("%+v", d)
			}
		}
	}
}

// Nothing is written while the schedule is changed: every minute, paused, resumed, and every ten minutes.
func TestChangesKeepPendingTimes(t *testing.T) {
	for missed, want := range map[string][]int64{MissedAll: {1, 2, 3, 8, 9, 10, 20}, MissedLatest: {20}, MissedNone: {20}} {
		const all = "* * * * *"
		var s State
		d := Definition{Settings: Settings{Cron: all, Missed: missed}}
		table := func() Timetable {
			table := Timetable{Definition: new(d), Cron: mustParse(t, d.Cron, "UTC")}
			for _, p := range d.Earlier {
				table.Earlier = append(table.Earlier, mustParse(t, p.Cron, "UTC"))
			}
			return table
		}
		change := func(now int64, cron string, paused bool) {
			d = d.Change(Settings{Cron: cron, Missed: missed, Paused: paused}, now*minute, table().Unfinished(s, now*minute))
		}
		change(3, all, true)
		if _, due := table().Advance(s, 5*minute); due != Never || table().WakeAt(s) != Never {
			t.Errorf("%s: %d is due during the pause", missed, due)
		}
		change(7, all, false)
		change(9, "*/10 * * * *", false)
		var written []int64
		var skipped int64
		for table().WakeAt(s) <= 20*minute {
			next, due := table().Advance(s, 20*minute)
			next.Intent.Due = due
			s = next.Complete(Run{})
			written, skipped = append(written, s.Through/minute), skipped+s.Runs[0].Skipped
		}
		if !slices.Equal(written, want) || int(skipped) != 7-len(want) {
			t.Errorf("%s: wrote %v and skipped %d", missed, written, skipped)
		}
		if change(21, all, true); len(d.Earlier) > 0 {
			t.Errorf("%s: kept %v", missed, d.Earlier)
		}
	}
}

func TestPending(t *testing.T) {
	c := mustParse(t, "* * * * *", "UTC")
	earlier := []Period{{Since: 0, Until: 3 * minute}, {Since: 5 * minute, Until: 7 * minute}}
	for name, tt := range map[string]struct {
		state  State
		paused bool
		want   int64
	}{
		"nothing written":    {want: 3 + 2 + 4},
		"paused":             {paused: true, want: 3 + 2},
		"inside a period":    {state: State{Through: 6 * minute}, want: 1 + 4},
		"an open intent":     {state: State{Through: minute, Intent: Intent{Due: 2 * minute, TopicID: [16]byte{1}}}, want: 1 + 2 + 4},
		"everything written": {state: State{Through: 14 * minute}},
	} {
		d := &Definition{Since: 10 * minute, Earlier: earlier, Settings: Settings{Paused: tt.paused}}
		if got := (Timetable{Definition: d, Cron: c, Earlier: []*Cron{c, c}}).Pending(tt.state, 14*minute); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}

func TestBegunRunOutlastsAPause(t *testing.T) {
	c := mustParse(t, "* * * * *", "UTC")
	s := State{Intent: Intent{Due: minute, TopicID: [16]byte{1}}}
	d := Definition{Settings: Settings{Cron: "* * * * *", Missed: MissedLatest}}
	paused := d.Settings
	paused.Paused = true
	d = d.Change(paused, minute+5, Timetable{Definition: &d, Cron: c}.Unfinished(s, minute+5))
	next, due := Timetable{Definition: &d, Cron: c, Earlier: []*Cron{c}}.Advance(s, 10*minute)
	if due != minute || !next.Intent.Open() || next.Skipped != 0 {
		t.Errorf("due %d, state %+v", due, next)
	}
}

func TestFailureKeepsItsStartUntilAChange(t *testing.T) {
	d := &Definition{Revision: 1}
	s := State{}.Fail(d, "a", 10).Fail(d, "b", 20)
	if f := s.FailureOf(d); f == nil || f.Reason != "b" || f.Since != 10 {
		t.Errorf("%+v", f)
	}
	if s.FailureOf(&Definition{Revision: 2}) != nil || s.Complete(Run{}).FailureOf(d) != nil {
		t.Error("the failure has remained")
	}
}

func readFixture(t testing.TB, name string) []byte {
	t.Helper()
	value, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return []byte(strings.TrimSpace(string(value)))
}

func stateFixture(t testing.TB) []byte {
	t.Helper()
	value, err := hex.DecodeString(string(readFixture(t, "state.hex")))
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func TestStateIsSmall(t *testing.T) {
	var s State
	for i := range int64(2 * KeptRuns) {
		s.Intent.Due = 1792629000000 + i*minute
		s = s.Complete(Run{Written: s.Intent.Due + 900, Topic: "reports", Partition: 3, Offset: 1e9 + i*10_000})
	}
	if value := s.Encode(); len(value) > 80 {
		t.Errorf("%d bytes", len(value))
	}
}

func TestStoredFormats(t *testing.T) {
	value, want := stateFixture(t), State{
		Through: 1792629000000, Skipped: 1,
		Intent: Intent{Due: 1792715400000, TopicID: [16]byte([]byte("0123456789abcdef")), Partition: 2, From: 8, Revision: 2},
		Runs: []Run{
			{Due: 1792542600000, Written: 1792542600004, Topic: "reports", Partition: 2, Offset: 7, Skipped: 3},
			{Due: 1792197000000, Written: 1792197000009, Topic: "reports", Offset: 5},
			{Due: 1792110600000, Written: 1792110600001, Topic: "old", Offset: 90},
		},
		Failure: &Failure{Reason: "no leader", Since: 1792715405000, Revision: 2},
	}
	if s, err := DecodeState(value); err != nil || !reflect.DeepEqual(s, want) || !bytes.Equal(want.Encode(), value) {
		t.Errorf("%+v, %v", s, err)
	}
	for _, bad := range [][]byte{
		nil, {2, 0, 0, 0}, value[:5], value[:len(value)-1], append(value, 0), State{Through: -1}.Encode(),
		State{Through: 5, Intent: Intent{Due: 5, TopicID: [16]byte{1}}}.Encode(),
	} {
		if _, err := DecodeState(bad); err == nil {
			t.Errorf("the state %x is accepted", bad)
		}
	}
	definition := string(readFixture(t, "definition.json"))
	for old, with := range map[string]string{`"latest"`: `"some"`, `"30 2`: `"30 25`, `"id":"0`: `"id":"`, `"partition":2}`: `"partition":-1}`} {
		if _, err := DecodeDefinition([]byte(strings.Replace(definition, old, with, 1))); err == nil {
			t.Errorf("a definition with %s is accepted", with)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(stateFixture(f))
	f.Add(readFixture(f, "definition.json"))
	f.Fuzz(func(t *testing.T, value []byte) {
		if s, err := DecodeState(value); err == nil {
			if _, err := DecodeState(s.Encode()); err != nil {
				t.Error(err)
			}
		}
		if d, err := DecodeDefinition(value); err == nil {
			encoded, _ := json.Marshal(d)
			if _, err := DecodeDefinition(encoded); err != nil {
				t.Error(err)
			}
		}
	})
}
