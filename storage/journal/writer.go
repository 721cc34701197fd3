package journal

import (
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/storage/vfs"
)

// NextLSN is the LSN that the next frame must have. Only for the goroutine
// that calls Write.
func (j *Journal) NextLSN() uint64 { return j.lsn }

// NextCycle is the number that the next Write gives to its cycle. Only for the
// goroutine that calls Write.
func (j *Journal) NextCycle() uint64 { return j.cycle + 1 }

// Write makes the frames of the next cycle durable; cycles are numbered without
// a gap. The frames' LSNs follow NextLSN without a gap too. The slice and the
// payloads are the caller's again when Write returns.
//
// A cycle may span files. After an error that says that the disk is full the
// same call may be repeated; after any other the journal must not be used
// again, for nobody knows what the disk holds. Every Flight must have ended.
func (j *Journal) Write(frames []Frame) error {
	if j.flying > 0 {
		panic("journal: Write is called while cycles are in flight")
	}
	cycle := j.cycle + 1
	for len(frames) > 0 && frames[0].LSN < j.lsn { // a repeated call
		frames = frames[1:]
	}
	for len(frames) > 0 {
		if frames[0].LSN != j.lsn {
			panic(fmt.Sprintf("journal: frame has LSN %d, want %d", frames[0].LSN, j.lsn))
		}
		n, err := j.fit(cycle, frames)
		if err != nil {
			return err
		}
		end, err := j.writePart(cycle, frames[:n], n == len(frames))
		j.torn = err != nil
		if err != nil {
			return fmt.Errorf("write %s: %w", j.cur.name, err)
		}
		if !j.opts.NoSync {
			if err := vfs.SyncFailed(j.cur.name, j.cur.f.Sync()); err != nil {
				return err
			}
		}
		j.pos, j.fresh = end, nil
		j.mu.Lock()
		j.lsn += uint64(n)
		j.cur.begun = true
		j.mu.Unlock()
		frames = frames[n:]
	}
	j.unconfirmed = false
	j.mu.Lock()
	j.cycle = cycle
	j.mu.Unlock()
	return nil
}

// NeedsSpare tells whether Prepare has work to do: there is no spare of full
// size.
func (j *Journal) NeedsSpare() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return !j.hasSpare() && !j.pending
}

// hasSpare tells whether there is a spare of full size. Under mu.
func (j *Journal) hasSpare() bool {
	return slices.ContainsFunc(j.spares, func(f *file) bool { return f.bytes >= j.opts.FileBytes })
}

// SyncError says that a sync failed. The page cache can't be trusted after it.
type SyncError = vfs.SyncError

// fit tells how many of the frames, at least one, go into the current file; it
// begins a new life where the first of them finds no room.
func (j *Journal) fit(cycle uint64, frames []Frame) (int, error) {
	if size := int64(frames[0].Size()); j.cur == nil || j.pos+size > j.cur.bytes || j.upgrades() {
		if err := j.begin(cycle, size); err != nil {
			return 0, err
		}
	}
	at, n := j.pos, 0
	for n < len(frames) {
		at += int64(frames[n].Size())
		if at > j.cur.bytes {
			break
		}
		n++
	}
	return n, nil
}

// upgrades reports whether the current life should end early, for a life in which cycles may overlap.
func (j *Journal) upgrades() bool {
	if !j.mayOverlap || j.cur.overlaps || !j.cur.begun || j.torn {
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.hasSpare()
}

// begin takes a spare, or makes a file, for a new life with room for a frame. A
// frame that is too large for a file of the usual size gets one of its own.
func (j *Journal) begin(cycle uint64, size int64) error {
	if err := j.closeFlights(); err != nil {
		return fmt.Errorf("close %s: %w", j.cur.name, err)
	}
	need := size + PageBytes
	j.mu.Lock()
	i := slices.IndexFunc(j.spares, func(f *file) bool { return f.bytes >= need && !f.marked() })
	if i < 0 {
		i = slices.IndexFunc(j.spares, func(f *file) bool { return f.bytes >= need })
	}
	var f *file
	if i >= 0 {
		f = j.spares[i]
		j.spares = slices.Delete(j.spares, i, i+1)
		j.next = f
	}
	j.mu.Unlock()
	if f == nil {
		var err error
		if f, err = j.create(max(j.opts.FileBytes, (need+PageBytes-1)&^(PageBytes-1)), nil); err != nil {
			return fmt.Errorf("begin a journal file: %w", err)
		}
	}
	j.prepareWrites(f)
	h := header{
		Store: j.opts.Store, Seq: j.seq, Mark: j.mark, FirstLSN: j.lsn, FirstCycle: cycle, FileBytes: uint64(f.bytes),
		Overlaps: j.mayOverlap,
	}
	f.seq, f.salt, f.mark, f.begun = j.seq, saltOf(j.opts.Store, j.seq), j.mark, false
	f.firstLSN, f.firstCycle, f.nextLSN, f.overlaps = j.lsn, cycle, 0, h.Overlaps
	j.mu.Lock()
	if j.cur != nil {
		j.endLife()
	}
	j.live = append(j.live, f)
	j.cur, j.next = f, nil
	j.seq++
	j.mu.Unlock()
	j.bytes.Add(f.bytes)
	j.pos, j.fresh = PageBytes, h.encode()
	return nil
}

// writePart writes frames, after the header page if the life is new, and pads
// to a page. It returns where the next cycle starts.
func (j *Journal) writePart(cycle uint64, frames []Frame, last bool) (end int64, err error) {
	w := pageWriter{f: j.cur.f, at: j.pos - int64(len(j.fresh)), buf: j.buf[:0]}
	w.write(j.fresh)
	for i := range frames {
		f := &frames[i]
		f.Cycle, f.Last, f.mark, f.ahead = cycle, last && i == len(frames)-1, j.cur.mark, 0
	}
	w.addFrames(frames, j.cur.salt, &j.header)
	w.flush()
	return w.at, w.err
}

// cachedBufferBytes is the size of the write buffer for a file that uses the page cache.
const cachedBufferBytes = 256 << 10

// prepareWrites lets the writes to f bypass the page cache. Only recovery reads the journal, so caching it would
// cost a copy of every byte and displace segments.
func (j *Journal) prepareWrites(f *file) {
	switch uncached := vfs.BypassCache(f.f); {
	case j.buf != nil:
	case uncached && j.opts.FileBytes > cachedBufferBytes:
		j.buf = vfs.HugeBuffer()
	default:
		j.buf = vfs.AlignedBuffer(int(min(j.opts.FileBytes, cachedBufferBytes)))
	}
}

// pageWriter writes a file sequentially through buf, whose capacity is a number of pages.
type pageWriter struct {
	f   vfs.File
	at  int64 // the position of buf in the file
	buf []byte
	err error // of the first failed write; no write follows it
}

// addFrames adds frames to the buffer, and pads them to a page. header is scratch space.
func (w *pageWriter) addFrames(frames []Frame, salt uint32, header *[FrameBytes]byte) {
	for i := range frames {
		frames[i].encodeHeader(header, salt)
		w.write(header[:])
		w.write(frames[i].Payload)
		w.pad(frameAlign)
	}
	w.pad(PageBytes)
}

func (w *pageWriter) write(b []byte) {
	for len(b) > 0 {
		if len(w.buf) == cap(w.buf) {
			w.flush()
		}
		n := min(len(b), cap(w.buf)-len(w.buf))
		w.buf, b = append(w.buf, b[:n]...), b[n:]
	}
}

// pad writes zeros up to a multiple of align, which divides PageBytes.
func (w *pageWriter) pad(align int) {
	from := len(w.buf)
	w.buf = w.buf[:from+(-from&(align-1))]
	clear(w.buf[from:])
}

func (w *pageWriter) flush() {
	if w.err == nil {
		_, w.err = w.f.WriteAt(w.buf, w.at)
	}
	w.at, w.buf = w.at+int64(len(w.buf)), w.buf[:0]
}
