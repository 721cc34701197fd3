package main

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// steadyClient has a success for each record of the first 20 s, except those that omit selects. It also returns their numbers.
func steadyClient(start time.Time, omit func(n int) bool) (c *observed, numbers []int) {
	c = &observed{class: classKafka}
	for n := range 400 {
		if !omit(n) {
			c.successes = append(c.successes, success{n, start.Add(time.Duration(n) * writeInterval)})
			numbers = append(numbers, n)
		}
	}
	return c, numbers
}

func TestFailoverCells(t *testing.T) {
	start := time.Now().Add(-time.Hour)
	began, ended := start.Add(5*time.Second), start.Add(20*time.Second)
	none := func(int) bool { return false }
	probe, all := steadyClient(start, none)
	for name, c := range map[string]struct {
		omit   func(n int) bool
		reads  bool
		stored []int // Nil stands for the acknowledged records.
		want   string
	}{
		"steady":                    {omit: none, want: "0.3"},
		"one partition pauses":      {omit: func(n int) bool { return n%6 == 1 && n > 100 && n < 200 }, want: "5.4"},
		"pause before the fault":    {omit: func(n int) bool { return n > 10 && n < 80 }, want: "0.3"},
		"no recovery":               {omit: func(n int) bool { return n%6 == 0 && n > 120 }, want: ">14.0"},
		"lost writes":               {omit: none, stored: slices.Concat(all[:139], all[141:]), want: "0.3 L2 (2.0)"},
		"repeated and reordered":    {omit: none, stored: slices.Concat(all[:150], all[151:], []int{150, 7}), want: "0.3 D1 R1"},
		"reader skips a record":     {omit: func(n int) bool { return n == 160 }, reads: true, want: "0.6 L1 (3.0)"},
		"stalled reader loses none": {omit: func(n int) bool { return n%6 == 0 && n > 120 }, reads: true, want: ">14.0"},
	} {
		client, stored := steadyClient(start, c.omit)
		if c.stored != nil || c.reads {
			stored = c.stored
		}
		client.reads = c.reads
		if got := client.outcome(probe, stored, began, ended).String(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFailoverTargets(t *testing.T) {
	for _, c := range []struct {
		outcome
		missed bool
	}{
		{outcome{System: systemChronik, Class: classKafka, Fault: faultCut, Gap: 6 * time.Second}, false},
		{outcome{System: systemChronik, Class: classKafka, Fault: faultDisk, Gap: 7 * time.Second}, true},
		{outcome{System: systemChronik, Class: classKafka, Fault: faultFreeze, Gap: time.Minute}, false},
		{outcome{System: systemKafka, Class: classKafka, Fault: faultCut, Gap: time.Minute}, false},
		{outcome{System: systemChronik, Class: classKafka, Fault: faultKill, Lost: 1}, true},
		{outcome{System: systemChronik, Class: classAcksOne, Fault: faultCut, Lost: 9, LastLost: 2 * time.Second}, false},
		{outcome{System: systemChronik, Class: classAcksOne, Fault: faultCut, Lost: 1, LastLost: 4 * time.Second}, true},
		{outcome{System: systemChronik, Class: classAcksOne, Fault: faultFreeze, Lost: 1}, true},
		{outcome{System: systemChronik, Class: classOwn, Fault: faultKill, Stalled: true}, true},
		{outcome{System: systemChronik, Class: classWorker, Fault: faultKill, Repeated: 1}, false},
		{outcome{System: systemChronik, Class: classWorker, Fault: faultRestart, Repeated: 1}, true},
		{outcome{System: systemChronik, Class: classWorker, Fault: faultKill, Repeated: 33}, true},
		{outcome{System: systemChronik, Class: classOwn, Fault: faultFreeze, Repeated: 1}, true},
		{outcome{System: systemChronik, Class: classOwn, Fault: faultFreeze, Reordered: 1}, true},
		{outcome{System: systemChronik, Class: classOwn, Fault: faultRestart, Errors: 1}, true},
		{outcome{System: systemChronik, Class: classTunedGroup, Fault: faultFreeze, Gap: 11 * time.Second}, true},
	} {
		var table strings.Builder
		err := printTargets(&table, []outcome{c.outcome})
		if (err != nil) != c.missed || strings.Contains(table.String(), "missed") != c.missed {
			t.Errorf("%#v: %v\n%s", c.outcome, err, &table)
		}
	}
}

// The matrix reads files that change for other reasons.
func TestFailoverInputs(t *testing.T) {
	for _, library := range []string{"Java", "librdkafka"} {
		if _, err := kafkaRoles("../..", library); err != nil {
			t.Error(err)
		}
	}
	for name, listener := range map[string]string{"nginx.conf": "listen 80;", "haproxy.cfg": "bind :80\n"} {
		config, err := proxyConfig("../..", name)
		for _, want := range []string{listener, httpAddress(1), httpAddress(2), httpAddress(3)} {
			if !strings.Contains(config, want) {
				t.Errorf("%s lacks %q: %v", name, want, err)
			}
		}
	}
}
