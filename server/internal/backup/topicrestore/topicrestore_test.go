package topicrestore

import (
	"encoding/json"
	"testing"
)

// A job shares its fields with the HTTP API, but stored ones must keep their meaning.
func TestStoredJob(t *testing.T) {
	const stored = `{"topic":"copy","topic_id":"","source":"t","point_time":"2026-12-29T09:00:00.123Z","groups":true,"state":"failed",` +
		`"started_at":"2026-12-30T10:00:00Z","ended_at":"2026-12-30T10:01:00Z","partitions":2,"total_offsets":9,"copied_offsets":4,` +
		`"restored_groups":1,"warnings":["w"],"error":"e","point_number":7,"replication_factor":3}`
	var j job
	if err := json.Unmarshal([]byte(stored), &j); err != nil || string(j.encode()) != stored {
		t.Errorf("%s, %v", j.encode(), err)
	}
	if key := j.point().Key(); key != "points/0000000007-20261229T090000.123Z.json.gz" {
		t.Errorf("the job reads %s", key)
	}
}
