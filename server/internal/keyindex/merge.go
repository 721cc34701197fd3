package keyindex

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
)

const (
	// A merge takes minMerge to maxMerge adjacent runs, and makes the largest at least mergeGrowth times as large. So
	// both the number of files and the copies of an entry are logarithmic.
	minMerge, maxMerge, mergeGrowth = 4, 32, 3
	// maxFileBytes limits the result of a merge, which needs that much free space.
	maxFileBytes = 1 << 30
)

// planMerge returns the runs to merge next, or a single one of which retention has deleted more than half.
func (x *Index) planMerge(start int64) (best []run) {
	runs := x.list().runs
	for i, first := range runs {
		if live := first.to - start; live > 0 && live < (first.file.To-first.file.From)/2 && !x.outdated(first) {
			return runs[i : i+1]
		}
		var total, largest int64
		for j := i; j < min(len(runs), i+maxMerge) && len(runs)-i >= minMerge; j++ {
			r := runs[j]
			total, largest = total+r.file.size, max(largest, r.file.size)
			if j > i && r.from != runs[j-1].to || total > maxFileBytes || r.to-first.from > maxSpan || r.to <= start {
				break
			}
			if j-i+1 >= minMerge && total >= mergeGrowth*largest && !slices.ContainsFunc(runs[i:j+1], x.outdated) {
				best = runs[i : j+1]
			}
		}
		if best != nil {
			break
		}
	}
	return best
}

// mergeOnce reports whether it has merged any runs.
func (x *Index) mergeOnce(ctx context.Context) bool {
	revision, start := x.log.Revision(), x.log.Bounds().Retained
	runs := x.planMerge(start)
	if runs == nil || x.merges.paused() {
		return false
	}
	s := span{max(runs[0].from, start), runs[len(runs)-1].to}
	var size int64
	var has contents
	for _, r := range runs {
		size, has = size+r.file.size, has|r.file.Contents
	}
	err := errNoRoom
	if x.set.hasRoom(size, false, true) {
		err = x.write(s, has, revision, func(w *fileWriter) error {
			for all := x.merged(runs, s); ; {
				entries, err := all()
				if err := cmp.Or(err, w.err, ctx.Err()); err != nil || len(entries) == 0 {
					return err
				}
				for _, e := range entries {
					w.add(e)
				}
			}
		})
	}
	x.note(ctx, &x.merges, s, err)
	x.drop(func(r run) bool { return r.to <= start })
	return err == nil
}

// stream returns the next sorted entries, which are valid until its next call, or none at the end.
type stream func() ([]entry, error)

// merged streams the entries of runs that are in s, with offsets relative to its start.
func (x *Index) merged(runs []run, s span) stream {
	if len(runs) == 1 {
		return x.entriesOf(runs[0], s)
	}
	sources := [2]stream{x.merged(runs[:len(runs)/2], s), x.merged(runs[len(runs)/2:], s)}
	var heads [2][]entry
	out := make([]entry, pageEntries)
	return func() (entries []entry, err error) {
		for i := 0; i < len(heads) && err == nil; i++ {
			if len(heads[i]) == 0 {
				heads[i], err = sources[i]()
			}
		}
		a, b := heads[0], heads[1]
		for i := range heads {
			if len(heads[1-i]) == 0 {
				entries, heads[i] = heads[i], nil
				return entries, err
			}
		}
		i, j := 0, 0
		for i < len(a) && j < len(b) && i+j < len(out) {
			// The comparison is unpredictable, so its result is used as a number and not for a branch.
			_, second := bits.Sub64(b[j].order, a[i].order, 0)
			out[i+j] = [2]entry{a[i], b[j]}[second&1]
			i, j = i+1-int(second), j+int(second)
		}
		heads[0], heads[1] = a[i:], b[j:]
		return out[:i+j], nil
	}
}

func (x *Index) entriesOf(r run, s span) stream {
	f, wanted, number := r.file, r.within(s), 0
	buf, out := make([]byte, min(bufferPages, len(f.firsts))*pageBytes), make([]entry, 0, pageEntries)
	return func() ([]entry, error) {
		for out = out[:0]; len(out) == 0 && number < len(f.firsts); number++ {
			if number%bufferPages == 0 {
				if err := f.readPages(x.set.files, number, buf[:min(bufferPages, len(f.firsts)-number)*pageBytes]); err != nil {
					x.dropUnreadable(f, err)
					return nil, errDropped
				}
			}
			page := buf[number%bufferPages*pageBytes:]
			for i := range f.entriesIn(number) {
				if e := entryAt(page, i); wanted.has(f.From + e.delta()) {
					out = append(out, entry{orderOf(e.hash(), f.From+e.delta()-s.from), e.position})
				}
			}
		}
		return out, nil
	}
}
