package write

import (
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
)

// ApplyDelay gives a record the header for its delay, or for that of the request. It rejects a
// delay that would end after retention may have deleted the record.
func (r *Request) ApplyDelay(rec *recordjson.Record) error {
	if !rec.Delay.IsSet() {
		rec.Delay = r.Delay
	}
	now := r.Now()
	due := rec.Delay.Due(now)
	if retention := r.Limits.Retention.Milliseconds(); r.Limits.Deletes && r.Limits.Retention >= 0 {
		// Retention counts from a past timestamp, unless the record is already too old when it arrives.
		start := now.Add(time.Millisecond - 1).UnixMilli()
		if own := rec.Millis(); rec.Timestamp >= 0 && !r.Limits.LogAppendTime && own < start && own > start-retention {
			start = own
		}
		if due-start > retention {
			return rec.Delay.Errorf("the record would be due at %s, but retention.ms of topic %s is %d, so it may be deleted at %s; "+
				"use a shorter delay, or raise retention.ms", timeText(due), r.Topic.Name, retention, timeText(start+retention))
		}
	}
	rec.Headers = recordjson.WithDue(rec.Headers, due)
	return nil
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }
