package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

func TestScheduleCommands(t *testing.T) {
	withNode(t)
	// The schedule is not due for months, whenever the test runs.
	month := time.Now().AddDate(0, 6, 0).Month()
	create := []string{"schedule", "create", "my/report", "--cron", fmt.Sprintf("30 6 1 %d *", month), "-t", "jobs", "--timezone", "Asia/Kolkata"}
	due := fmt.Sprintf("-%02d-01T06:30:00+05:30", month)
	refused(t, "Mars/Olympus", append(create, "--timezone", "Mars/Olympus")...)
	refused(t, "61", append(create, "--cron", "61 * * * *")...)
	if got := chronik(t, "\xff\n", append(create, "-f", "-", "-k", "k", "-H", "a=b,c", "-p", "0", "--missed", "all")...); got.code != exitOK ||
		!strings.Contains(got.err, due+" (Asia/Kolkata)") {
		t.Fatalf("create: %+v", got)
	}
	refused(t, "already exists", create...)
	must(t, "", append(create, "--if-not-exists")...)
	shows(t, "schedule describe my/report", "status active", "missed all", `partition 0 key k value "\xff\n" header a=b,c next runs`, due, "last runs none")

	must(t, "", "schedule", "alter", "my/report", "-k", "other")
	shows(t, "schedule describe my/report", `partition 0 key other value "\xff\n" header a=b,c`, "missed all", due)
	must(t, "", "schedule", "alter", "my/report", "--value", "hello", "--replace-record")
	shows(t, "schedule describe my/report", "topic jobs value hello next runs")

	refused(t, "--take-over", "schedule", "alter", "my/report")
	must(t, "", "schedule", "alter", "my/report", "--take-over")
	must(t, "", "schedule", "alter", "my/report", "-H", "Content-Type: text/plain; charset=utf-8", "-H", "a:b=c: d")
	shows(t, "schedule describe my/report", "value hello header Content-Type=text/plain; charset=utf-8 header a:b=c: d")

	must(t, "", "schedule", "pause", "my/report")
	shows(t, "schedule list", "Asia/Kolkata jobs paused - -")
	for i, flags := range []string{"--idempotency-key a", "--idempotency-key a", "", ""} {
		shows(t, "schedule run my/report "+flags, fmt.Sprintf("jobs/0/%d", max(0, i-1)))
	}
	if got := must(t, "", "consume", "jobs"); got != "hello\nhello\nhello\n" {
		t.Errorf("the topic has %q", got)
	}
	expectCommand(t, exitOK, "schedule resume my/report", due)
	shows(t, "schedule describe my/report", "DUE WRITTEN RECORD MANUAL SKIPPED", "+05:30 jobs/0/2 true 0")

	must(t, "", "schedule", "create", "tick", "--cron", "@daily", "-t", "ticks", "--paused")
	if s := jsonLines[client.Schedule](t, "schedule", "describe", "tick")[0]; !s.Paused || s.Timezone != "UTC" || s.Record.Value == nil {
		t.Errorf("defaults: %+v", s)
	}
	if got := jsonLines[client.Schedule](t, "schedule", "list", "--topic", "ticks"); len(got) != 1 || got[0].Name != "tick" {
		t.Errorf("by topic: %+v", got)
	}
	if got := must(t, "", "__names", "schedule", "my"); got != "my/report\n" {
		t.Errorf("completion: %q", got)
	}
	must(t, "", "schedule", "delete", "my/report", "tick")
	must(t, "", "schedule", "delete", "tick", "--if-exists")
	refused(t, "a name in the command is empty", "schedule", "describe", "")
	refused(t, "unknown_schedule", "schedule", "delete", "tick")
}

func TestScheduleRunRetriesWithItsKey(t *testing.T) {
	keys := make(chan string, 3)
	withHandler(t, func(w http.ResponseWriter, r *http.Request) {
		switch keys <- r.Header.Get("Idempotency-Key"); {
		case len(keys) == 1:
			http.Error(w, `{"title":"Timeout","code":"timeout","retryable":true,"outcome":"unknown"}`, http.StatusGatewayTimeout)
		case strings.Contains(r.URL.Path, "/revoked/"):
			http.Error(w, `{"title":"Forbidden","code":"forbidden","outcome":"not_applied"}`, http.StatusForbidden)
		default:
			_, _ = io.WriteString(w, `{"topic":"t","partition":1,"offset":2}`)
		}
	})
	shows(t, "schedule run s", "t/1/2")
	if first, retry := <-keys, <-keys; first == "" || retry != first {
		t.Errorf("keys %q and %q", first, retry)
	}
	// The first attempt may have written the record, although the last one certainly did not.
	got := chronik(t, "", "schedule", "run", "revoked")
	if got.code != exitFailed || !strings.Contains(got.err, "add --idempotency-key "+<-keys) {
		t.Errorf("%+v", got)
	}
}

func TestScheduleChangesNameTheOwner(t *testing.T) {
	withHandler(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"name":"s","owner":"User:bob"}`)
	})
	for _, command := range []string{"alter s --take-over", "pause s", "resume s"} {
		expectCommand(t, exitOK, "schedule "+command, "it now writes as User:bob")
	}
}

func TestScheduleAlterKeepsARecordThatItCannotRead(t *testing.T) {
	withHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s was sent", r.Method)
		}
		_, _ = io.WriteString(w, `{"name":"s"}`)
	})
	refused(t, "add --replace-record", "schedule", "alter", "s", "--value", "v")
}

func TestScheduleKeepsTheJSONTypeOnlyForJSON(t *testing.T) {
	stored := &client.ScheduleRecord{OutRecord: client.OutRecord{
		Value: []byte("{}"), Headers: []client.Header{{Name: "a"}, {Name: "content-type", Value: []byte("application/json")}},
	}}
	for value, want := range map[string]int{"plain text": 1, `{"a":1}`: 2} {
		r := withDefaults(&client.ScheduleRecord{OutRecord: client.OutRecord{Value: []byte(value)}}, stored)
		if len(r.Headers) != want || r.Headers[0].Name != "a" {
			t.Errorf("%s: %q", value, r.Headers)
		}
	}
}
