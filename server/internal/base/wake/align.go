package wake

import "time"

// alignment is short enough to keep each burst of work small.
const alignment = 250 * time.Millisecond

// Align shortens a long wait so that it ends together with others. On an idle node, waking a thread
// costs more than renewing a wait.
func Align(now time.Time, wait time.Duration) time.Duration {
	if wait < 10*alignment {
		return wait
	}
	return now.Add(wait).Truncate(alignment).Sub(now)
}
