package delivery

import (
	"cmp"
	"slices"
)

// DeadRank orders dead records. A later dead letter has a higher one.
type DeadRank struct{ Letter, Offset int64 }

// Compare returns a negative number if r is lower than other.
func (r DeadRank) Compare(other DeadRank) int {
	return cmp.Or(cmp.Compare(r.Letter, other.Letter), cmp.Compare(r.Offset, other.Offset))
}

// Rank is that of a dead record.
func (j *Job) Rank() DeadRank { return DeadRank{j.Letter.Offset, j.Offset} }

func (d deadRecord) rank() DeadRank { return DeadRank{d.letterOffset, d.offset} }

// rankRange includes the ranks of a page's dead records.
type rankRange struct{ low, high DeadRank }

func (r *rankRange) include(rank DeadRank) {
	if rank.Compare(r.low) < 0 {
		r.low = rank
	}
	if rank.Compare(r.high) > 0 {
		r.high = rank
	}
}

// DeadJobs returns the dead records with the highest ranks below one, in descending order. limit must be positive.
// Neighbors usually die at about the same time, so it has to visit only a few pages.
func (s *State) DeadJobs(below DeadRank, limit int) []Job {
	type candidate struct {
		number int64
		high   DeadRank
	}
	var pages []candidate
	for number, r := range s.dead.ranks {
		if r.low.Compare(below) < 0 {
			pages = append(pages, candidate{number, r.high})
		}
	}
	slices.SortFunc(pages, func(a, b candidate) int { return b.high.Compare(a.high) })
	var ranks []DeadRank
	floor := DeadRank{-1, -1} // limit ranks are known to be at least as high
	keepHighest := func() {
		if slices.SortFunc(ranks, func(a, b DeadRank) int { return b.Compare(a) }); len(ranks) >= limit {
			ranks, floor = ranks[:limit], ranks[limit-1]
		}
	}
	for _, page := range pages {
		if page.high.Compare(floor) < 0 {
			break
		}
		for _, d := range s.dead.pages[page.number] {
			if r := d.rank(); r.Compare(below) < 0 && r.Compare(floor) > 0 {
				ranks = append(ranks, r)
			}
		}
		if len(ranks) >= 2*limit {
			keepHighest()
		}
	}
	keepHighest()
	jobs := make([]Job, len(ranks))
	for i, r := range ranks {
		jobs[i] = s.Job(Record{Offset: r.Offset})
	}
	return jobs
}
