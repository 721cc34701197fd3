package verifier

import (
	"cmp"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// These limits keep a State within a metadata entry.
const (
	maxListed    = 30
	maxReason    = 600
	maxAbandoned = 100
)

type (
	span   = storestatus.Span
	damage = storestatus.Damage
)

// State is stored in the metadata, so that the next controller continues the work.
type State struct {
	// Requested is the number of the pass that should run, and Completed that of the last one that has ended.
	Requested int64 `json:"requested,omitempty"`
	Completed int64 `json:"completed,omitempty"`
	// CompletedAt is when the first pass began, until it has ended.
	CompletedAt time.Time `json:"completed_at,omitzero"`
	Pass        Pass      `json:"pass,omitzero"` // the running or last one

	// Read are the points that have been read. First is 0 until the first pass has read its newest point.
	Read     span            `json:"read,omitzero"`
	Verified restorepoint.ID `json:"verified,omitzero"` // the newest of them without damage
	Repaired int64           `json:"repaired,omitempty"`

	Damage   []damage `json:"damage,omitempty"`
	Unlisted Unlisted `json:"unlisted,omitzero"`
	// Inspected is the newest point that Damage accounts for.
	Inspected int64 `json:"inspected,omitempty"`
	// Abandoned are the points whose loss an administrator has confirmed.
	Abandoned []span `json:"abandoned,omitempty"`
}

// Pass is the position in a reading of all points.
type Pass struct {
	Number    int64     `json:"number"`
	StartedAt time.Time `json:"started_at"`
	Newest    int64     `json:"newest,omitempty"` // the point that it began with
	Oldest    int64     `json:"oldest,omitempty"` // of the points that it has read; 0 while it reads the first
	// Of the next points, it has read the directories before Dir, and Dir from Offset on.
	Dir    string `json:"dir,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// Unlisted summarizes the damage that does not fit the list.
type Unlisted struct {
	Count  int  `json:"count"`
	Points span `json:"points,omitzero"`
}

// Running reports whether a pass has begun and not ended.
func (s *State) Running() bool { return s.Pass.Number > s.Completed }

// Request makes a pass begin after the call, and returns its number.
func (s *State) Request() int64 {
	s.Requested = s.Pass.Number + 1
	return s.Requested
}

func (s *State) advance(pass Pass) {
	s.Pass = pass
	if pass.Oldest > 0 && pass.Newest > 0 {
		s.Read.First = min(cmp.Or(s.Read.First, pass.Oldest), pass.Oldest)
	}
}

// Damaged counts the damage, listed or not.
func (s *State) Damaged() int { return len(s.Damage) + s.Unlisted.Count }

// Abandons reports whether a point's loss was confirmed.
func (s *State) Abandons(point int64) bool {
	return slices.ContainsFunc(s.Abandoned, func(a span) bool { return a.Contains(point) })
}

// DamageOf returns why a point cannot be restored, or "" if no reason is known.
func (s *State) DamageOf(point int64) string {
	for _, d := range s.Damage {
		// Later points have the same tiered objects.
		inherited := d.Tiered && point > s.Inspected && d.Points.Last >= s.Inspected
		if d.Points.Contains(point) || inherited {
			return d.String()
		}
	}
	if s.Unlisted.Points.Contains(point) || s.Abandons(point) {
		return "some of its objects were found damaged or missing"
	}
	return ""
}

// Abandon confirms the loss of the damaged points below newest. first is the oldest retained point.
func (s *State) Abandon(first, newest int64, lost ...span) {
	for _, d := range s.Damage {
		lost = append(lost, d.Points)
	}
	lost = append(lost, s.Unlisted.Points)
	for i := range lost {
		lost[i].Last = min(lost[i].Last, newest-1)
	}
	lost = slices.DeleteFunc(append(lost, s.Abandoned...), func(a span) bool { return a.Last < max(a.First, first, 1) })
	s.Abandoned = merge(lost, maxAbandoned)
	s.Damage = slices.DeleteFunc(s.Damage, func(d damage) bool { return !d.Tiered && d.Points.Last < newest })
}

// setDamage lists the damage to tiered storage first, and then that of the newest points.
func (s *State) setDamage(all []damage, unknown Unlisted) {
	urgency := func(d damage) int64 {
		if d.Tiered {
			return s.Inspected + 1
		}
		return d.Points.Last
	}
	slices.SortStableFunc(all, func(a, b damage) int { return cmp.Compare(urgency(b), urgency(a)) })
	s.Damage, s.Unlisted = all[:min(len(all), maxListed)], unknown
	s.Unlisted.Count = max(unknown.Count, len(all)-len(s.Damage))
	for _, d := range all[len(s.Damage):] {
		s.Unlisted.Points = coverPoints(s.Unlisted.Points, d.Points)
	}
}

// selectVerified sets Verified to one of the given points, which are in order.
func (s *State) selectVerified(points []restorepoint.ID) {
	s.Verified = restorepoint.ID{}
	for _, id := range slices.Backward(points) {
		if s.Read.First > 0 && s.Read.Contains(id.Number) && s.DamageOf(id.Number) == "" {
			s.Verified = id
			return
		}
	}
}

func only(n int64) span { return span{First: n, Last: n} }

func cover(a, b span) span { return span{First: min(a.First, b.First), Last: max(a.Last, b.Last)} }

// coverPoints is cover for spans whose zero value is empty.
func coverPoints(a, b span) span { return cover(cmp.Or(a, b), cmp.Or(b, a)) }

// merge joins adjacent spans. Beyond limit, the last one covers the rest.
func merge(spans []span, limit int) (merged []span) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.First, b.First) })
	for _, s := range spans {
		if n := len(merged); n == limit || n > 0 && s.First <= merged[n-1].Last+1 {
			merged[n-1] = cover(merged[n-1], s)
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}
