package browser

import (
	"fmt"
	"testing"
)

// An operator creates, edits, runs, pauses and deletes a schedule.
func TestBrowserSchedules(t *testing.T) {
	t.Parallel()
	s := startOperator(t)
	s.call("POST", "/v1/topics", `{"name":"reports","partitions":1}`)
	s.press("Schedules")
	s.awaitText("No schedules yet")
	s.openDialog("New schedule")
	for _, field := range [][2]string{
		{"name", "new year/é?"}, {"topic", "reports"}, {"cron", "30 6 1 jan *"}, {"timezone", "Mars/Olympus"},
		{"value", hostileHTML}, {"headers", "source: console"},
	} {
		s.fill(field[0], field[1])
	}
	s.press("Create")
	s.await(`document.querySelector("dialog [role=alert]")?.innerText.includes("Mars/Olympus")`)
	s.fill("timezone", "Asia/Kolkata")
	s.inspect("new schedule")
	s.submit("Create")
	s.await(`document.querySelector("[data-next-run] th")?.innerText.endsWith("-01-01 06:30")`)
	s.awaitCount("[data-next-run]", 5)
	s.awaitText("has not run yet", hostileHTML)

	s.openDialog("Edit")
	s.fill("cron", "45 7 29 feb *")
	s.requireIn(s.command(), `'{"cron":"45 7 29 feb *"}'`)
	s.submit("Save")
	s.await(`document.querySelector("[data-next-run] th")?.innerText.endsWith("-02-29 07:45")`)

	s.openDialog("Run now")
	s.submit("Write the record")
	s.awaitAll("[data-run] th", "reports/0/0")
	s.requireIn(s.call("GET", "/v1/topics/reports/records?from=earliest", ""), "window.hacked", `"value":"console"`)
	s.inspect("schedule")
	s.doubleClickPause()
	s.awaitText("None while the schedule is paused", "Resume")

	// Editing the key keeps a value that is not text.
	const binary = `"value":"/wA=","encoding":"base64"`
	s.call("PUT", "/v1/schedules/binary", fmt.Sprintf(`{"cron":"0 0 29 2 *","topic":"reports","record":{%s}}`, binary))
	s.press("Schedules")
	s.awaitAll("[data-schedule] [data-status]", "active", "paused")
	s.inspect("schedules")
	s.press("binary")
	s.openDialog("Edit")
	s.fill("key", "k")
	s.submit("Save")
	s.requireIn(s.call("GET", "/v1/schedules/binary", ""), `"value":"/wA="`, `"encoding":"base64"`, `"key":"k"`)
	s.openDialog("Delete")
	s.confirm("binary", "Delete permanently")
	s.awaitAll("[data-schedule] th", "new year/é?")

	s.switchUser("viewer", s.user("viewer", `"operation":"describe","type":"topic","name":"reports"`))
	s.press("new year/é?")
	s.awaitText("You need Read on the topic")
	s.awaitCount("[data-lacking=true]", 4)

	// A user who cannot see the record replaces it only on request.
	s.switchUser("writer", s.user("writer", `"operation":"write","type":"topic","name":"reports"`))
	s.openDialog("Edit")
	s.awaitCount("dialog [name=headers]", 0)
	s.click("[name=replace]")
	s.fill("value", "other")
	s.requireIn(s.command(), `'{"record":{"value":"other"}}'`)
	s.click("[name=replace]")
	s.fill("cron", "0 0 29 2 *")
	s.submit("Save")
	s.requireIn(s.call("GET", "/v1/schedules/new%20year%2F%C3%A9%3F", ""), "0 0 29 2 *", "window.hacked")
}
