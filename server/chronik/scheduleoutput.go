package main

import (
	"fmt"
	"io"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

const scheduleColumns = "SCHEDULE CRON TIMEZONE TOPIC STATUS NEXT-RUN LAST-RUN"

// scheduleRow returns the values of scheduleColumns.
func scheduleRow(s *client.Schedule) []any {
	next, last := "-", "-"
	if len(s.NextRuns) > 0 {
		next = s.NextRuns[0].Format(time.RFC3339)
	}
	if len(s.LastRuns) > 0 {
		last = s.LastRuns[0].DueAt.Format(time.RFC3339)
	}
	return []any{printable(s.Name), printable(s.Cron), s.Timezone, s.Topic, scheduleStatus(s), next, last}
}

func scheduleStatus(s *client.Schedule) string {
	switch {
	case s.Paused:
		return "paused"
	case s.Error != "":
		return "failing"
	}
	return "active"
}

// writeSchedule prints the output of "schedule describe".
func writeSchedule(w io.Writer, s *client.Schedule) error {
	writeField(w, "schedule", printable(s.Name))
	writeField(w, "status", scheduleStatus(s))
	if s.Error != "" {
		writeField(w, "error", printable(s.Error))
		writeField(w, "failing since", s.ErrorSince.Format(time.RFC3339))
	}
	writeField(w, "cron", printable(s.Cron))
	writeField(w, "timezone", s.Timezone)
	writeField(w, "missed", s.Missed)
	writeField(w, "owner", printable(s.Owner))
	writeField(w, "topic", s.Topic)
	if r := s.Record; r != nil {
		if r.Partition != nil {
			writeField(w, "partition", *r.Partition)
		}
		writeField(w, "key", printable(string(r.Key)))
		writeField(w, "value", printable(string(r.Value)))
		for _, h := range r.Headers {
			writeField(w, "header", printable(h.Name+"="+string(h.Value)))
		}
	}
	label := "next runs"
	for _, t := range s.NextRuns {
		writeField(w, label, t.Format(time.RFC3339))
		label = ""
	}
	if len(s.LastRuns) == 0 {
		writeField(w, "last runs", "none")
		return nil
	}
	fmt.Fprintln(w)
	var rows [][]any
	for _, run := range s.LastRuns {
		due, written := run.DueAt.Format(time.RFC3339), run.WrittenAt.Format(time.RFC3339)
		rows = append(rows, []any{due, written, jobID(run.JobID), run.Manual, run.Skipped})
	}
	return writeTable(w, "DUE WRITTEN RECORD MANUAL SKIPPED", rows)
}
