package replica

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/chroniklog/chronik/server/internal/base/keyfile"
	"github.com/chroniklog/chronik/server/partition"
)

// A merge happens in memory, and entries leave the window in whole files. Both limit the size of a merged file.
const (
	maxMergedBytes = 2 << 20
	minWindowFiles = 4
)

// spillFile holds a partition's idempotency entries of one kind, from a range of its log.
type spillFile struct {
	*keyfile.File
	summary partition.SpillSummary
	number  uint64       // is higher for a file that was written later
	users   atomic.Int32 // the file is removed after the last has released it
}

// fileSet has the files of each kind, oldest first. Its slices are immutable once it is shared.
type fileSet [partition.SpillKinds][]*spillFile

func (s fileSet) all(yield func(*spillFile) bool) {
	for _, files := range s {
		for _, f := range files {
			if !yield(f) {
				return
			}
		}
	}
}

// retain keeps the files from being removed until Budget.release.
func (s fileSet) retain() fileSet {
	for f := range s.all {
		f.users.Add(1)
	}
	return s
}

func (s fileSet) size() (bytes int64) {
	for f := range s.all {
		bytes += f.Size()
	}
	return bytes
}

func (s fileSet) summary() (sum partition.Spilled) {
	for kind, files := range s {
		for _, f := range files {
			sum[kind].Add(f.summary)
		}
	}
	return sum
}

// unexpired omits the oldest files that have no entry after horizon.
func (s fileSet) unexpired(horizon int64) fileSet {
	for kind := range s {
		for len(s[kind]) > 0 && s[kind][0].summary.Newest <= horizon {
			s[kind] = slices.Clone(s[kind][1:])
		}
	}
	return s
}

// Groups implements partition.SpillSource.
func (s fileSet) Groups(kind partition.SpillKind) int { return len(s[kind]) }

// Read implements partition.SpillSource.
func (s fileSet) Read(kind partition.SpillKind, group int, visit func(int64, []byte) error) error {
	return scanFiles(s[kind][group:group+1], func(e keyfile.Entry) error { return visit(e.Rank, e.Value) })
}

func scanFiles(files []*spillFile, visit func(keyfile.Entry) error) (failure error) {
	for _, f := range files {
		err := f.Scan(func(e keyfile.Entry) bool {
			failure = visit(e)
			return failure == nil
		})
		if err := cmp.Or(err, failure); err != nil {
			return err
		}
	}
	return nil
}

// candidates returns the files after number searched that may have entries for q, and the highest number of all files.
func (s fileSet) candidates(q *partition.Query, hash, searched uint64) (found fileSet, newest uint64) {
	for kind, files := range s {
		for _, f := range files {
			newest = max(newest, f.number)
			if _, _, ok := q.Ranks(partition.SpillKind(kind), &f.summary); ok && f.number > searched && f.MayHave(hash) {
				found[kind] = append(found[kind], f)
			}
		}
	}
	return found, newest
}

func (s fileSet) search(q *partition.Query, hash uint64, into *partition.Recalled) (failure error) {
	for kind := range partition.SpillKinds {
		for _, f := range s[kind] {
			low, high, _ := q.Ranks(kind, &f.summary)
			err := f.Find(hash, low, high, func(e keyfile.Entry) (more bool) {
				more, failure = into.Add(kind, e.Value)
				return more && failure == nil
			})
			if err := cmp.Or(err, failure); err != nil {
				return err
			}
		}
	}
	return nil
}

// spiller turns a partition's files into those that also hold the entries of a spill.
type spiller struct {
	budget  *Budget
	spill   *partition.Spill
	files   fileSet
	created fileSet
}

// extend returns, retained, the files that hold the entries of old and sp, except for those that have left the window.
func (b *Budget) extend(old fileSet, sp *partition.Spill) (fileSet, error) {
	s := spiller{budget: b, spill: sp, files: old}
	defer func() { b.release(s.created) }()
	for _, kind := range [...]partition.SpillKind{partition.SpilledKeys, partition.SpilledBatches} {
		if err := s.write(kind); err != nil {
			return fileSet{}, err
		}
	}
	s.evict(partition.SpilledKeys)
	if err := s.recordEvictions(s.evict(partition.SpilledBatches)); err != nil {
		return fileSet{}, err
	}
	return s.files.retain(), nil
}

// write puts the spill's entries of a kind into a new file, which may replace the newest files.
func (s *spiller) write(kind partition.SpillKind) error {
	count := s.spill.Len(kind)
	if count == 0 {
		return nil
	}
	const usualValueBytes = 80
	var out keyfile.Builder
	out.Grow(count, count*usualValueBytes)
	sum := s.spill.Encode(kind, func(key string, rank int64, value []byte) {
		out.Add(keyfile.Entry{Hash: s.budget.hash(key), Rank: rank, Value: value})
	})
	files := s.files[kind]
	keep := mergeFrom(files, out.Size(), s.spill.Limit[kind]/minWindowFiles-sum.Weight)
	for _, f := range files[keep:] {
		sum.Add(f.summary)
		out.Grow(f.summary.Count, int(f.Size()))
		if err := f.Scan(func(e keyfile.Entry) bool { out.Add(e); return true }); err != nil {
			return err
		}
	}
	number := s.budget.lastFile.Add(1)
	written, err := out.Write(s.budget.fs, path.Join(s.budget.dir, strconv.FormatUint(number, 10)+".keys"))
	if err != nil {
		return err
	}
	s.budget.filterBytes.Add(written.FilterBytes())
	s.budget.diskBytes.Add(written.Size())
	f := &spillFile{File: written, summary: sum, number: number}
	f.users.Store(1)
	s.created[kind] = append(s.created[kind], f)
	s.files[kind] = append(files[:keep:keep], f)
	return nil
}

// mergeFrom returns the index of the oldest file to merge with size new bytes, within a total weight of room. A file
// is merged once twice its size follows it, so both the files and the copies of an entry are logarithmic in number.
func mergeFrom(files []*spillFile, size int64, room int) int {
	from := len(files)
	for i, f := range slices.Backward(files) {
		room -= f.summary.Weight
		if room < 0 || size+f.Size() > maxMergedBytes {
			break
		}
		if 2*f.Size() <= size {
			from = i
		}
		size += f.Size()
	}
	return from
}

// evict removes the oldest files as long as the others fill the window, and returns them.
func (s *spiller) evict(kind partition.SpillKind) []*spillFile {
	files := s.files[kind]
	first := len(files)
	for weight := 0; first > 0 && weight < s.spill.Limit[kind]; first-- {
		weight += files[first-1].summary.Weight
	}
	s.files[kind] = slices.Clone(files[first:])
	return files[:first]
}

// recordEvictions remembers the evicted lines of the uploads that still have batches, so that a retry does not store
// those lines again. It forgets those of other uploads.
func (s *spiller) recordEvictions(evicted []*spillFile) error {
	if len(evicted) == 0 {
		return s.write(partition.SpilledEvictions)
	}
	sources := fileSet{partition.SpilledBatches: evicted, partition.SpilledEvictions: s.files[partition.SpilledEvictions]}
	remains := map[uint64]bool{}
	if err := scanFiles(slices.Collect(sources.all), func(e keyfile.Entry) error { remains[e.Hash] = false; return nil }); err != nil {
		return err
	}
	err := scanFiles(s.files[partition.SpilledBatches], func(e keyfile.Entry) error {
		if _, ok := remains[e.Hash]; ok {
			remains[e.Hash] = true
		}
		return nil
	})
	for kind := partition.SpilledBatches; kind < partition.SpillKinds && err == nil; kind++ {
		err = scanFiles(sources[kind], func(e keyfile.Entry) error {
			if !remains[e.Hash] {
				return nil
			}
			return s.spill.AddEviction(kind, e.Value)
		})
	}
	if err != nil {
		return err
	}
	s.files[partition.SpilledEvictions] = nil
	return s.write(partition.SpilledEvictions)
}
