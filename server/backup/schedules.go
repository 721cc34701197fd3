package backup

// scheduleSpace has the metadata entries that define schedules.
const scheduleSpace = "schedules"

// Schedules returns the number of schedules in the backup.
func (m *Manifest) Schedules() (n int) {
	for _, e := range m.Cluster.Entries {
		if e.Space == scheduleSpace {
			n++
		}
	}
	return n
}

func (r *restoring) warnSchedules() {
	if n := r.m.Schedules(); n > 0 {
		r.warnf("%d schedule(s) continue when the restore ends, unless they were paused, and may repeat runs that the "+
			"old cluster made after the backup; list them with: chronik schedule list", n)
	}
}
