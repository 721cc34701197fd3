package journal

import (
	"errors"
	"fmt"
	"math/bits"

	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	// MaxFlights is the number of cycles that can be in flight together.
	MaxFlights = 8
	// maxFlightBytes limits the cycle of a Flight, and so its buffer.
	maxFlightBytes = 128 << 10
)

// A Flight is a cycle that has its pages in the journal, and is written while other cycles are.
type Flight struct {
	// Each flight has a descriptor of its own. Linux reports a failed writeback once for each descriptor, so on a
	// shared descriptor, the sync of one cycle could consume the error of another.
	f      vfs.File
	buf    []byte
	header [FrameBytes]byte

	life   *file
	at     int64
	frames []Frame
	noSync bool
}

// AllowOverlap lets cycles overlap from the next life on, which begins as soon as there is a spare. Only for the
// goroutine that calls Write. Releases up to 0.5.0 cannot open the journal after that.
func (j *Journal) AllowOverlap() { j.mayOverlap = true }

// Overlaps reports whether the current life allows flights. Only for the goroutine that calls Write.
func (j *Journal) Overlaps() bool { return j.cur != nil && j.cur.overlaps && j.cur.begun }

// Unconfirmed reports whether recovery would take damage in more than the last cycle for a torn write. Any cycle that
// begins with no other in flight ends that. Only for the goroutine that calls Write.
func (j *Journal) Unconfirmed() bool { return j.unconfirmed }

// Begin reserves the pages for the next cycle, and returns its Flight, which keeps the frames until End. It returns nil
// if the cycle needs Write instead: it is large or does not fit in the current file, or no Flight is available.
// Only for the goroutine that calls Write.
func (j *Journal) Begin(frames []Frame) *Flight {
	size := 0
	for i := range frames {
		size += frames[i].Size()
	}
	size = (size + PageBytes - 1) &^ (PageBytes - 1)
	if !j.Overlaps() || j.flying == MaxFlights || size > maxFlightBytes || j.pos+int64(size) > j.cur.bytes {
		return nil
	}
	if frames[0].LSN != j.lsn {
		panic(fmt.Sprintf("journal: frame has LSN %d, want %d", frames[0].LSN, j.lsn))
	}
	x := j.takeFlight()
	if x == nil {
		return nil
	}
	if len(x.buf) < size {
		x.buf = vfs.AlignedBuffer(1 << bits.Len(uint(size-1)))
	}
	x.life, x.at, x.frames, x.noSync = j.cur, j.pos, frames, j.opts.NoSync
	for i := range frames {
		f := &frames[i]
		f.Cycle, f.Last, f.mark, f.ahead = j.cycle+1, i == len(frames)-1, j.cur.mark, uint8(j.flying)
	}
	j.pos += int64(size)
	j.unconfirmed = j.flying > 0
	j.flying++
	j.mu.Lock()
	j.lsn += uint64(len(frames))
	j.cycle++
	j.mu.Unlock()
	return x
}

// takeFlight returns an unused Flight for the current file, or nil if the file cannot be opened once more.
func (j *Journal) takeFlight() *Flight {
	if n := len(j.idle); n > 0 {
		x := j.idle[n-1]
		j.idle = j.idle[:n-1]
		return x
	}
	f, err := j.opts.FS.Open(j.cur.name)
	if err != nil {
		return nil
	}
	vfs.BypassCache(f)
	return &Flight{f: f}
}

// Sync writes and syncs the cycle. Any goroutine may call it. The errors are those of Write.
func (x *Flight) Sync() error {
	w := pageWriter{buf: x.buf[:0]} // the buffer holds the whole cycle
	w.addFrames(x.frames, x.life.salt, &x.header)
	if x.noSync {
		_, err := x.f.WriteAt(w.buf, x.at)
		return err
	}
	return vfs.WriteSync(x.f, x.life.name, w.buf, x.at)
}

// End ends the oldest Flight, whose Sync has returned. Later cycles record that it is durable, so after a failed
// Sync, no other cycle may begin. Only for the goroutine that calls Write.
func (j *Journal) End(x *Flight) {
	x.frames = nil
	j.flying--
	j.idle = append(j.idle, x)
}

// closeFlights closes the descriptors that the flights have for the current file.
func (j *Journal) closeFlights() error {
	var errs []error
	for _, x := range j.idle {
		errs = append(errs, x.f.Close())
	}
	j.idle = nil
	return errors.Join(errs...)
}
