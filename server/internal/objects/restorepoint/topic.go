package restorepoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// ManifestFile is the file that describes a point's topics.
const ManifestFile = "manifest.json"

// DeletedManifest is the file that describes one of Point.Deleted.
func DeletedManifest(topicID string) string { return "deleted-" + topicID + ".json" }

// OfDeleted returns the point with a deleted topic's manifest in place of its own.
func (p *Point) OfDeleted(topicID string) *Point {
	view := *p
	view.Stale, view.Files = nil, map[string]File{}
	for name, file := range p.Files {
		if name == DeletedManifest(topicID) {
			view.Files[ManifestFile] = file
		} else if strings.Contains(name, topicID) {
			view.Files[name] = file
		}
	}
	return &view
}

func (p *Point) deletionsOf(topic string) []storestatus.DeletedTopic {
	return slices.DeleteFunc(slices.Clone(p.Deleted), func(d storestatus.DeletedTopic) bool { return d.Topic != topic })
}

func (p *Point) has(topicID string) bool {
	_, ok := p.Logs[logobject.Dir(topicID, 0)]
	return ok
}

// TopicVersion is a topic at one time.
type TopicVersion struct {
	Point   *Point                   // whose manifest has it; nil if none was found
	Deleted storestatus.DeletedTopic // zero unless it is the topic at its deletion
	// DeletedLater is set if the next version is that of its deletion.
	DeletedLater time.Time

	next *Point // the first after the requested time, or nil
}

// Final reports whether v is the last known version of the topic with this id.
func (v TopicVersion) Final(topicID string) bool {
	return v.DeletedLater.IsZero() && (v.next == nil || !v.next.has(topicID))
}

// Incomplete is the warning for the final version of a deleted topic, unless that is from its deletion.
func (v TopicVersion) Incomplete() string {
	return "this is the last point with the deleted topic, so any records from after " + v.Point.Time.Format(TimeLayout) + " are missing"
}

// Time returns the value of --at that selects v.
func (v TopicVersion) Time() time.Time {
	if v.Deleted.TopicID != "" {
		return v.Deleted.DeletedAt
	}
	return v.Point.Time
}

// topicSearch visits the points after at, and then the others from the newest on.
type topicSearch struct {
	topic string
	at    time.Time
	best  TopicVersion
	later []storestatus.DeletedTopic
}

func (s *topicSearch) tooLate(t time.Time) bool { return !s.at.IsZero() && t.After(s.at) }

// visit reports whether the point has the topic as an existing one.
func (s *topicSearch) visit(p *Point) (exists bool) {
	// The clocks of two nodes do not decide between versions of the same topic.
	exists = !s.tooLate(p.Time) && slices.Contains(p.Topics, s.topic)
	if exists && !p.has(s.best.Deleted.TopicID) {
		s.best = TopicVersion{Point: p}
		return true
	}
	for _, d := range p.deletionsOf(s.topic) {
		if s.tooLate(d.DeletedAt) {
			s.later = append(s.later, d)
		} else if d.DeletedAt.After(s.best.Deleted.DeletedAt) {
			s.best = TopicVersion{Point: p.OfDeleted(d.TopicID), Deleted: d}
		}
	}
	return exists
}

// FindTopic returns the newest version of a topic at or before a time. A zero time selects the newest of all.
func (c Cluster) FindTopic(ctx context.Context, topic string, at time.Time) (none TopicVersion, _ error) {
	s := topicSearch{topic: topic, at: at}
	var earlier, later []ID
	var next *Point
	for _, id := range c.Points {
		if s.tooLate(id.Time) {
			later = append(later, id)
		} else {
			earlier = append(earlier, id)
		}
	}
	for p, err := range c.read(ctx, later) { // a deletion is in a point that follows it
		if errors.Is(err, ErrUnreadable) { // the time may have been chosen to avoid it
			continue
		} else if err != nil {
			return none, err
		}
		s.visit(p)
		next = cmp.Or(next, p)
		if p.PendingSince.IsZero() || s.tooLate(p.PendingSince) {
			break
		}
	}
	slices.Reverse(earlier)
	for p, err := range c.read(ctx, earlier) {
		if p.Time.Before(s.best.Deleted.DeletedAt) {
			break
		} else if err != nil {
			return none, err
		}
		if s.visit(p) {
			break
		}
	}
	for _, d := range s.later {
		if s.best.Point != nil && s.best.Deleted.TopicID == "" && s.best.Point.has(d.TopicID) {
			s.best.DeletedLater = d.DeletedAt
		}
	}
	s.best.next = next
	return s.best, nil
}

// predecessorSearch limits the search for an earlier topic with the same name.
const predecessorSearch = 5 * time.Second

// Alternative returns a warning if another version is often the one that was meant. v is the result of FindTopic.
func (c Cluster) Alternative(ctx context.Context, topic string, at time.Time, v TopicVersion, createdAt time.Time) string {
	if !v.DeletedLater.IsZero() {
		return "this topic was deleted after that point; for its last records too, restore with --at " + v.DeletedLater.Format(TimeLayout)
	}
	if !at.IsZero() {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, predecessorSearch)
	defer cancel()
	earlier, _ := c.FindTopic(ctx, topic, createdAt.Add(-time.Millisecond)) // a failure only omits the warning
	if earlier.Point == nil || !earlier.Time().Before(v.Time()) {
		return ""
	}
	return fmt.Sprintf("this topic was created or restored at %s; if you meant the earlier one with its name, restore with --at %s",
		createdAt.UTC().Format(TimeLayout), cmp.Or(earlier.DeletedLater, earlier.Time()).Format(TimeLayout))
}
