package verifier

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// These limits keep a State within a metadata entry.
const (
	maxListed     = 30
	maxReason     = 350
	maxPointSpans = 100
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
	// Unusable has, by directory, a damaged object that the next point must avoid.
	Unusable map[string]restorepoint.Repair `json:"unusable,omitempty"`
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
	Count  int    `json:"count"`
	Points []span `json:"points,omitempty"`
	Tiered bool   `json:"tiered,omitempty"`
	// Repairable is set if some of it has a RepairError.
	Repairable bool `json:"repairable,omitempty"`
	// The points after SharedAfter, unless that is 0, may have the damage too. Only a pass can tell.
	SharedAfter int64 `json:"shared_after,omitempty"`
}

// Running reports whether a pass has begun and not ended.
func (s *State) Running() bool { return s.Pass.Number > s.Completed }

// Request makes a pass begin after the call, and returns its number.
func (s *State) Request() int64 {
	s.Requested = s.Pass.Number + 1
	return s.Requested
}

// Invalidate forgets which points have been read. A running pass starts over, and so does a scheduled one.
func (s *State) Invalidate(scheduled bool) {
	s.Verified, s.Read = restorepoint.ID{}, span{}
	if scheduled || s.Running() {
		s.Request()
	}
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
	return slices.ContainsFunc(s.Abandoned, only(point).Overlaps)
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
	if slices.ContainsFunc(s.Unlisted.Points, only(point).Overlaps) || s.Abandons(point) {
		return "some of its objects were found damaged or missing"
	}
	return ""
}

// CheckAbandon returns an error if Abandon would give up points that a later repair may save.
func (s *State) CheckAbandon() error {
	if s.Unlisted.Repairable || slices.ContainsFunc(s.Damage, func(d damage) bool { return d.RepairError != "" }) {
		return errors.New("the disks may still have some of the damaged records: remove the cause of the failed repair, and run chronik storage verify")
	}
	return nil
}

// Abandon confirms the loss of the damaged points below newest, and of lost. first is the oldest retained point.
func (s *State) Abandon(first, newest int64, lost ...span) {
	for _, d := range s.Damage {
		lost = append(lost, d.Points)
	}
	lost = append(lost, s.Unlisted.Points...)
	for i := range lost {
		lost[i].Last = min(lost[i].Last, newest-1)
	}
	lost = slices.DeleteFunc(append(lost, s.Abandoned...), func(a span) bool { return a.Last < max(a.First, first, 1) })
	s.Abandoned, s.Unlisted = merge(lost, maxPointSpans), s.unlistedAhead()
	s.dropSettled(first)
}

// unlistedAhead returns Unlisted as it applies to points that no inspection has seen.
func (s *State) unlistedAhead() Unlisted {
	u := s.Unlisted
	if slices.ContainsFunc(u.Points, only(s.Inspected).Overlaps) {
		u.SharedAfter = cmp.Or(u.SharedAfter, s.Inspected)
	}
	return u
}

// dropSettled removes the damage whose points have all expired or been abandoned.
func (s *State) dropSettled(first int64) {
	matters := func(points span) bool {
		return points.Last >= first &&
			!slices.ContainsFunc(s.Abandoned, func(a span) bool { return a.Contains(max(points.First, first)) && a.Contains(points.Last) })
	}
	s.Damage = slices.DeleteFunc(s.Damage, func(d damage) bool { return !d.Tiered && !matters(d.Points) })
	if u := s.Unlisted; !u.Tiered && u.SharedAfter == 0 && !slices.ContainsFunc(u.Points, matters) {
		s.Unlisted = Unlisted{}
	}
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
	points := slices.Clone(unknown.Points)
	for _, d := range all[len(s.Damage):] {
		s.Unlisted.Tiered, s.Unlisted.Repairable = s.Unlisted.Tiered || d.Tiered, s.Unlisted.Repairable || d.RepairError != ""
		if d.Points != (span{}) {
			points = append(points, d.Points)
		}
	}
	s.Unlisted.Points = merge(points, maxPointSpans)
}

// selectVerified sets Verified to one of the given points, which are in order.
func (s *State) selectVerified(points []restorepoint.ID) {
	s.Verified = restorepoint.ID{}
	for _, id := range slices.Backward(points) {
		unproven := s.Unlisted.SharedAfter > 0 && id.Number > s.Unlisted.SharedAfter
		if !unproven && s.Read.First > 0 && s.Read.Contains(id.Number) && s.DamageOf(id.Number) == "" {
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
