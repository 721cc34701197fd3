package journal

import (
	"context"
	"fmt"
	"slices"
)

// A recycled file keeps the frames of earlier lives until they are overwritten, which may never happen. A wipe marks
// the used bytes of every file, and overwrites those of spares with zeros. It needs no disk space, and Write never
// waits for it: Write may take a marked spare, whose remaining marked bytes are zeroed after that life.

// BeginWipe marks all bytes that were written so far. It must not run concurrently with WipeSpares.
func (j *Journal) BeginWipe() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.wipeSeq = j.seq
	for _, f := range slices.Concat(j.live, j.spares, []*file{j.next}) {
		if f != nil && (f == j.cur || f.used > PageBytes) {
			f.wipeFrom = PageBytes // the header has no records
		}
	}
}

// EndMarkedLife ends the current life if its file is marked, so that a checkpoint can release the file. Only for the
// goroutine that calls Write, after a successful cycle and with none in flight.
func (j *Journal) EndMarkedLife() error {
	j.mu.Lock()
	if j.cur != nil && j.cur.marked() {
		j.endLife()
	}
	j.mu.Unlock()
	return j.closeFlights()
}

// endLife ends the life of the current file. Under mu.
func (j *Journal) endLife() {
	f := j.cur
	f.nextLSN, f.used = j.lsn, max(f.used, j.pos)
	if f.marked() && f.seq >= j.wipeSeq { // this life has overwritten marked bytes
		f.wipeFrom = max(f.wipeFrom, j.pos)
	}
	if f.wipeFrom >= f.used {
		f.wipeFrom = 0
	}
	j.cur = nil
}

func (f *file) marked() bool { return f.wipeFrom > 0 }

// WipeSpares durably zeroes the marked bytes of all spares. done is false if a live file is still marked.
func (j *Journal) WipeSpares(ctx context.Context, pace Pace) (done bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for {
		i := slices.IndexFunc(j.spares, (*file).marked)
		if i < 0 {
			return !slices.ContainsFunc(j.live, (*file).marked) && (j.next == nil || !j.next.marked()), j.removeErr
		}
		f := j.spares[i]
		j.spares = slices.Delete(j.spares, i, i+1)
		j.mu.Unlock()
		err := f.zeroRange(ctx, f.wipeFrom, f.used, j.opts.NoSync, pace)
		j.mu.Lock()
		j.spares = append(j.spares, f)
		if err != nil {
			return false, fmt.Errorf("wipe %s: %w", f.name, err)
		}
		f.used, f.wipeFrom = f.wipeFrom, 0
	}
}
