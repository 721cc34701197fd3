package servertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

//test:quick
//test:race
func TestScheduleLifecycle(t *testing.T) {
	parallel(t)
	rig := newScheduleRig()
	n := Start(t, rig.option())
	const value = `{"price":10.0,"timestamp":1.5,"a":1,"A":2}`
	body := "\ufeff" + `{"cron":" *  * * * *\r\n","timezone":"europe/berlin ","topic":"t","missed":"Latest",
		"record": {"json": ` + value + `, "key":"/w==","key_encoding":"base64","headers":[{"name":"h","value":null}]}}`
	s := putSchedule(t, n, "s", body, verbatim, wrong)
	if s.Cron != "* * * * *" || s.Timezone != "Europe/Berlin" || s.Missed != "latest" || s.Record.Value != value ||
		len(s.NextRuns) != 5 || s.NextRuns[0] != "2026-10-22T02:01:00+02:00" {
		t.Fatalf("%+v", s)
	}

	// Sending the response back neither changes the schedule nor loses the due time.
	_, release := rig.holdAt(t, 1, stepDue)
	got := call(t, n, "GET /v1/schedules/s", "").want(t, http.StatusOK)
	if again := call(t, n, "PUT /v1/schedules/s", string(got.body), jsonType).want(t, http.StatusOK); string(again.body) != string(got.body) {
		t.Errorf("%s became %s", got.body, again.body)
	}
	release()
	awaitRun(t, n, "s", 1)
	if r := read(t, n, "t", 0, "offset=0").Records[0]; r.Value != value || fmt.Sprint(r.Headers) != "[{h } {content-type application/json} {chronik-schedule s} {chronik-schedule-time 1792627260000}]" {
		t.Errorf("%+v", r)
	}

	if s = patchSchedule(t, n, "s", `{"paused":true}`); !s.Paused || len(s.NextRuns) != 0 {
		t.Errorf("%+v", s)
	}
	rig.set(5)
	var runs [8]scheduleRun // the first one is no longer among the last runs when it is retried
	for i := range runs {
		call(t, n, "POST /v1/schedules/s/run", "", fmt.Sprint("Idempotency-Key: ", i%7)).want(t, http.StatusOK).decode(t, &runs[i])
		rig.set(6)
	}
	if first, retried := runs[0], runs[7]; !first.Manual || first.Offset != 1 || fmt.Sprint(first) != fmt.Sprint(retried) {
		t.Errorf("%+v was retried as %+v", first, retried)
	}
	patchSchedule(t, n, "s", `{"paused":null}`)
	rig.set(7)
	awaitRun(t, n, "s", 7)
	wantMinutes(t, n, "t", "s", 1, 5, 6, 6, 6, 6, 6, 6, 7)

	call(t, n, "DELETE /v1/schedules/s", "").want(t, http.StatusNoContent)
	call(t, n, "GET /v1/schedules/s", "").want(t, http.StatusNotFound)
	if s = putSchedule(t, n, "s", everyMinute); len(s.LastRuns) != 0 {
		t.Errorf("a new schedule has the runs %+v", s.LastRuns)
	}
	awaitSchedule(t, n, "s", "only the guard is left of the state", func(scheduleState) bool {
		count := 0
		for _, e := range n.Broker.KnownMetadata().Entries {
			if e.Space == "schedule-state" {
				count++
			}
		}
		return count == 1
	})
}

func TestInvalidSchedulesChangeNothing(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"keyed","configs":{"cleanup.policy":"compact"}}`)
	create(t, n, `{"name":"small","configs":{"max.message.bytes":"1024"}}`)
	create(t, n, `{"name":"checked","configs":{"confluent.value.schema.validation":"true"}}`)
	for _, tt := range []struct{ old, with, want string }{
		{`* * * * *`, `61 * * * *`, `the minute \"61\"`},
		{`* * * * *`, `0 0 30 2 *`, "never due"},
		{`"cron":"* * * * *",`, ``, "cron: is required"},
		{`"topic"`, `"timezone":"Europe/Berln","topic"`, "Europe/Berln"},
		{`"topic"`, `"timezone":"Local","topic"`, "unknown time zone"},
		{`"topic"`, `"timezone":"","topic"`, "unknown time zone"},
		{`"topic"`, `"missed":"some","topic"`, "latest, all or none"},
		{`"topic"`, `"timezon":"UTC","topic"`, "timezone"},
		{`"t"`, `"a b"`, "invalid_topic"},
		{`"t"`, `"keyed"`, "record.key"},
		{`"t"`, `"checked"`, "invalid_schema"},
		{`"t"`, `"checked"`, "in base64"},
		{`"t","record":{"value":"`, `"small","record":{"value":"` + strings.Repeat("x", 1000), "max.message.bytes"},
		{`tick`, strings.Repeat("x", 16<<10+1), "limit is 16384"},
		{`{"value":"tick"}`, `null`, "record: is required"},
		{`{"value":"tick"}`, `"tick"`, "record: expected an object"},
		{`{"value":"tick"}`, `{}`, "record.value"},
		{`"tick"`, `"tick","delay":"1h"`, "record.delay"},
		{`"tick"`, `"tick","partition":7`, "record.partition"},
		{`"tick"`, `"tick","headers":[{"name":"Chronik-Schedule","value":"x"}]`, "reserved"},
		{`}}`, `},"record":{"value":"b"}}`, "duplicate"},
	} {
		a := call(t, n, "PUT /v1/schedules/s", strings.Replace(everyMinute, tt.old, tt.with, 1), jsonType, wrong)
		if a.StatusCode/100 != 4 || !strings.Contains(string(a.body), tt.want) || !strings.Contains(string(a.body), "not_applied") {
			t.Errorf("%.60s: %s %.400s, want %s", tt.with, a.Status, a.body, tt.want)
		}
	}
	call(t, n, "PUT /v1/schedules/a%0Ab", everyMinute, jsonType, wrong).want(t, http.StatusBadRequest)
	call(t, n, "PATCH /v1/schedules/s", `{}`, jsonType).want(t, http.StatusNotFound)
	call(t, n, "GET /v1/topics/t", "").want(t, http.StatusNotFound)
	putSchedule(t, n, "s", everyMinute, "If-None-Match: *")
	call(t, n, "PUT /v1/schedules/s", everyMinute, jsonType, "If-None-Match: *").want(t, http.StatusPreconditionFailed)
}

func listSchedules(t *testing.T, n *Node, query string, header ...string) (names string) {
	t.Helper()
	for token := ""; ; {
		var page struct {
			Schedules []scheduleState
			Next      string `json:"next_page_token"`
		}
		call(t, n, "GET /v1/schedules?limit=1&"+query+token, "", header...).want(t, http.StatusOK).decode(t, &page)
		for _, s := range page.Schedules {
			if names += s.Name + " "; s.Record != nil || len(s.NextRuns) > 1 {
				t.Errorf("listed as %+v", s)
			}
		}
		if token = "&page_token=" + page.Next; page.Next == "" {
			return strings.TrimSpace(names)
		}
	}
}

//test:race
func TestSchedulesAfterDowntime(t *testing.T) {
	parallel(t)
	rig := newScheduleRig()
	n := Start(t, rig.option())
	for _, missed := range []string{"all", "latest", "none"} {
		putSchedule(t, n, missed, `{"cron":"*/5 * * * *","topic":"t","record":{"value":null},"missed":"`+missed+`"}`)
	}
	putSchedule(t, n, "lost", strings.Replace(everyMinute, `"t"`, `"deleted"`, 1))
	call(t, n, "DELETE /v1/topics/deleted", "").want(t, http.StatusNoContent)
	if all, some, one := listSchedules(t, n, ""), listSchedules(t, n, "prefix=l"), listSchedules(t, n, "topic=deleted"); all != "all latest lost none" ||
		some != "latest lost" || one != "lost" {
		t.Errorf("listed %q, %q and %q", all, some, one)
	}
	n.Kill()
	rig.set(17)
	n.Restart()
	awaitRun(t, n, "all", 15)
	if s := awaitRun(t, n, "latest", 15); s.LastRuns[0].Skipped != 2 {
		t.Errorf("%+v", s)
	}
	awaitScheduleError(t, n, "lost", "create it")
	rig.set(3) // a clock that goes back repeats nothing
	n.Restart()
	rig.set(20)
	create(t, n, `{"name":"deleted"}`)
	for name, want := range map[string][]int{"all": {5, 10, 15, 20}, "latest": {15, 20}, "none": {20}} {
		awaitRun(t, n, name, 20)
		wantMinutes(t, n, "t", name, want...)
	}
	if s := awaitRun(t, n, "lost", 20); s.Error != "" || s.LastRuns[0].Skipped != 19 {
		t.Errorf("%+v", s)
	}
}

func TestScheduleWritesAsItsOwner(t *testing.T) {
	parallel(t)
	rig := newScheduleRig()
	n := Start(t, rig.option(), WithSecret(t))
	admin, alice, bob := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("alice"), "Authorization: "+n.Login("bob")
	security, root, ctx := n.Node().Security(), &auth.Identity{Principal: auth.RootPrincipal}, t.Context()
	allow := func(user, topic string) {
		on := auth.Pattern{Type: auth.Topic, Name: topic, Kind: auth.Literal}
		n.must(security.AddACL(ctx, root, auth.ACL{Pattern: on, Principal: "User:" + user, Host: "*", Operation: auth.Write}))
	}
	create(t, n, `{"name":"private"}`)
	create(t, n, `{"name":"t"}`)
	putSchedule(t, n, "anonymous", everyMinute)
	n.must(security.Enforce(ctx, root, true))
	body := `{"cron":"* * * * *","topic":"private","record":{"value":"confidential"}}`
	call(t, n, "PUT /v1/schedules/s", body, jsonType, alice).want(t, http.StatusForbidden)
	allow("alice", "private")
	allow("alice", "new")
	call(t, n, "PUT /v1/schedules/s", strings.Replace(body, "private", "new", 1), jsonType, alice).want(t, http.StatusForbidden)
	if s := putSchedule(t, n, "s", body, alice); s.Owner != "User:alice" || s.Record == nil {
		t.Errorf("%+v", s)
	}
	rig.set(1)
	awaitRun(t, n, "s", 1, alice)
	awaitScheduleError(t, n, "anonymous", "has no owner", admin)

	allow("bob", "t")
	for request, body := range map[string]string{"GET s": "", "DELETE s": "", "POST s/run": "", "PATCH s": `{"topic":"t"}`, "PUT s": everyMinute} {
		header := []string{bob}
		if body != "" {
			header = append(header, jsonType)
		}
		a := call(t, n, strings.Replace(request, " ", " /v1/schedules/", 1), body, header...).want(t, http.StatusForbidden)
		if strings.Contains(string(a.body), "private") {
			t.Errorf("%s reveals the topic: %s", request, a.body)
		}
	}
	if names := listSchedules(t, n, "", bob); names != "anonymous" {
		t.Errorf("bob sees %q", names)
	}

	_, err := security.DeleteACLs(ctx, root, func(a auth.ACL) bool { return a.Principal == "User:alice" })
	n.must(err)
	rig.set(2)
	awaitScheduleError(t, n, "s", "User:alice does not have Write", admin)
	call(t, n, "POST /v1/schedules/s/run", "", admin).want(t, http.StatusForbidden)
	wantMinutes(t, n, "private", "s", 1)

	// Taking a schedule over gets it running again, but does not reveal its record.
	allow("bob", "private")
	call(t, n, "PATCH /v1/schedules/s", `{"topic":"t"}`, jsonType, bob).want(t, http.StatusForbidden)
	if s := patchSchedule(t, n, "s", `{}`, bob); s.Owner != "User:bob" || s.Record != nil || s.Error != "" {
		t.Errorf("%+v", s)
	}
	awaitRun(t, n, "s", 2, bob)

	call(t, n, "PATCH /v1/quotas", `{"user":"bob","limits":{"producer_byte_rate":1}}`, jsonType, admin).want(t, http.StatusOK)
	rig.set(3)
	awaitRun(t, n, "s", 3, admin)
	rig.set(4)
	awaitScheduleError(t, n, "s", "exceeded the quota", admin)
	call(t, n, "POST /v1/schedules/s/run", "", admin).want(t, http.StatusTooManyRequests)
	call(t, n, "DELETE /v1/schedules/s", "", admin).want(t, http.StatusNoContent)

	var log string
	awaitSchedule(t, n, "anonymous", "the audit log", func(scheduleState) bool {
		log = string(call(t, n, "GET /v1/topics/__audit/partitions/0/records?offset=0&limit=1000", "", admin).body)
		return !slices.ContainsFunc([]string{"create schedule", "owner=User:bob", "scheduled write", "delete schedule"},
			func(want string) bool { return !strings.Contains(log, want) })
	}, admin)
	if strings.Contains(log, "confidential") {
		t.Errorf("the audit log has the record: %s", log)
	}
}
