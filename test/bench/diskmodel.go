package main

import "time"

// diskModel calculates when the calls to a network disk return. Bytes pass one queue in the order of their
// arrival. A sync returns one latency after the bytes that it covers have passed, and latencies overlap.
// Times count from any fixed moment.
type diskModel struct {
	latency   time.Duration
	bandwidth int64                    // bytes per second; 0 is unlimited
	free      time.Duration            // when the queue is empty
	passed    map[uint64]time.Duration // by inode, when the file's last bytes have left the queue
}

// trackedFiles is the size of diskModel.passed at which finished files are forgotten.
const trackedFiles = 4096

// write queues bytes of a file, and returns when all of that file's bytes have passed.
func (d *diskModel) write(now time.Duration, file uint64, bytes int64) time.Duration {
	if bytes > 0 && d.bandwidth > 0 {
		if d.passed == nil || d.free <= now && len(d.passed) >= trackedFiles {
			d.passed = make(map[uint64]time.Duration)
		}
		d.free = max(d.free, now) + time.Duration(float64(bytes)/float64(d.bandwidth)*float64(time.Second))
		d.passed[file] = d.free
	}
	return max(now, d.passed[file])
}

// writeDirect returns when an O_DIRECT write may go to the real disk. That is one latency before its bytes
// have passed, so that the real write overlaps with the modeled one and the writer still cannot run ahead.
func (d *diskModel) writeDirect(now time.Duration, file uint64, bytes int64) time.Duration {
	return max(now, d.write(now, file, bytes)-d.latency)
}

// sync queues the dirty bytes of a file, and returns when the sync ends.
func (d *diskModel) sync(now time.Duration, file uint64, dirty int64) time.Duration {
	return d.write(now, file, dirty) + d.latency
}

// syncAll is sync for the whole file system.
func (d *diskModel) syncAll(now time.Duration, dirty int64) time.Duration {
	return max(d.write(now, 0, dirty), d.free) + d.latency
}

// sustainedSeconds is how long a run takes if the disk must write all bytes that the run caused. Writeback that
// nobody waits for is assumed to use the disk's idle time.
func sustainedSeconds(seconds float64, bytes, bandwidth int64) float64 {
	return max(seconds, float64(bytes)/float64(bandwidth))
}
