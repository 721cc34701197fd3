package verifier

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

const (
	// pointsDir stands for the points themselves where a directory is expected.
	pointsDir = ""
	// maxSpans limits the suspects of a directory, and the damage of a log. The last entry covers any more.
	maxSpans = 32
)

// suspects are the offsets to read again in each directory, and under pointsDir the numbers of points.
type suspects map[string][]span

func (v *Verifier) suspect(dir string, spans ...span) {
	v.locked(func() { v.suspects[dir] = merge(append(v.suspects[dir], spans...), maxSpans) })
}

// SuspectPoint makes the next inspection read a point, except for its log objects.
func (v *Verifier) SuspectPoint(number int64) { v.suspect(pointsDir, only(number)) }

// SuspectObject makes the next inspection read an object, if it is needed.
func (v *Verifier) SuspectObject(dir string, k logobject.Key) { v.suspect(dir, offsetsOf(k)) }

// SuspectGap makes the next inspection look for missing objects in a directory.
func (v *Verifier) SuspectGap(dir string) { v.suspect(dir) }

func (v *Verifier) suspectKnown() {
	for dir := range v.damage {
		v.suspect(dir)
	}
}

func offsetsOf(k logobject.Key) span { return span{First: k.First, Last: k.Next - 1} }

func byDirectory(list []damage) map[string][]damage {
	dirs := map[string][]damage{}
	for _, d := range list {
		dir := pointsDir
		if d.Records.TopicID != "" {
			dir = logobject.Dir(d.Records.TopicID, d.Records.Partition)
		}
		dirs[dir] = append(dirs[dir], d)
	}
	return dirs
}

func (v *Verifier) allDamage() (all []damage) {
	for _, dir := range slices.Sorted(maps.Keys(v.damage)) {
		all = append(all, v.damage[dir]...)
	}
	return all
}

// inspection reads the suspects and the known damage, and replaces the latter.
type inspection struct {
	*Verifier
	spans    suspects
	newest   int64 // point
	needs    needs
	found    map[string][]damage
	names    map[string]string              // of deleted topics, by id
	unusable map[string]restorepoint.Repair // as in State
	repaired int64
}

// inspect makes no request without suspects. After a failure, they remain.
func (v *Verifier) inspect(ctx context.Context) (*inspection, error) {
	in := &inspection{Verifier: v, needs: needs{}, found: map[string][]damage{}, names: map[string]string{}}
	v.locked(func() { in.spans, v.suspects = v.suspects, suspects{} })
	if len(in.spans) == 0 {
		return in, nil
	}
	v.indexes.Expire(time.Now())
	in.unusable = map[string]restorepoint.Repair{}
	for dir, list := range v.damage {
		for _, d := range list {
			if dir == pointsDir {
				in.spans[dir] = append(in.spans[dir], d.Points)
			} else {
				in.spans[dir] = append(in.spans[dir], d.Records.Offsets)
			}
		}
	}
	if err := in.run(ctx); err != nil {
		for dir, spans := range in.spans {
			v.suspect(dir, spans...)
		}
		return nil, err
	}
	before := len(v.allDamage())
	v.damage = in.found
	all := v.allDamage()
	if len(all) > 0 {
		v.logger.Error("the backup is damaged", "count", len(all), "first", all[0].String())
	} else if before > 0 {
		v.logger.Info("the backup has no known damage anymore")
	}
	// A new point does not help a tiered partition. The pause limits the cost of a store that damages every upload.
	if time.Now().After(v.replaceAt) && slices.ContainsFunc(all, func(d damage) bool { return !d.Tiered && d.Points.Contains(in.newest) }) {
		v.replaceAt = time.Now().Add(v.cluster.Schedule().Round)
		v.cluster.ReplacePoint()
	}
	return in, nil
}

func (in *inspection) run(ctx context.Context) error {
	if err := in.inspectPoints(ctx); err != nil {
		return err
	}
	for _, dir := range slices.Sorted(maps.Keys(in.spans)) {
		if dir == pointsDir {
			continue
		}
		if err := in.inspectLog(ctx, dir); err != nil {
			return err
		}
	}
	return in.cluster.Check(ctx) // a volume may have been unmounted meanwhile
}

// inspectPoints also collects what the points need from the suspected directories.
func (in *inspection) inspectPoints(ctx context.Context) error {
	newest, missing, err := in.findPoints(ctx)
	if err != nil {
		return err
	}
	in.newest = newest.Number
	faults := map[int64]error{}
	for _, n := range missing {
		faults[n] = errMissing
	}
	for _, id := range in.points {
		p, fault, err := in.readPoint(ctx, id, slices.ContainsFunc(in.spans[pointsDir], only(id.Number).Overlaps))
		if err != nil {
			return err
		} else if fault != nil {
			faults[id.Number] = fault
		} else if in.unread[id.Number] {
			in.incomplete = true
		}
		for dir := range in.spans {
			in.needs.add(dir, p.Logs[dir].Ref, id.Number)
		}
	}
	first, _ := in.cluster.Retained()
	maps.DeleteFunc(in.unread, func(n int64, _ bool) bool { return faults[n] == nil })
	for _, n := range slices.Sorted(maps.Keys(faults)) {
		if n >= first {
			in.record(pointsDir, damage{Points: only(n), Reason: reasonOf(faults[n])})
		}
	}
	return nil
}

// record joins damage to the adjacent one before it.
func (in *inspection) record(dir string, d damage) {
	list := in.found[dir]
	if n := len(list); n > 0 {
		last := &list[n-1]
		adjacent := d.Records.Offsets.First <= last.Records.Offsets.Last+1 && d.Tiered == last.Tiered &&
			d.Points.Overlaps(span{First: last.Points.First - 1, Last: last.Points.Last + 1})
		if adjacent || n == maxSpans && dir != pointsDir {
			last.Records.Offsets, last.Points = cover(last.Records.Offsets, d.Records.Offsets), coverPoints(last.Points, d.Points)
			last.Tiered = last.Tiered || d.Tiered
			return
		}
	}
	in.found[dir] = append(list, d)
}

func reasonOf(fault error) string {
	text := strings.TrimPrefix(fault.Error(), backup.ErrCorrupt.Error()+": ")
	if len(text) > maxReason { // the cause follows the object's name
		text = "…" + text[len(text)-maxReason:]
	}
	return strings.ToValidUTF8(text, "")
}

// topicName looks for a deleted topic in the newest point that has it, and otherwise returns its id.
func (in *inspection) topicName(ctx context.Context, dir string, point int64) string {
	id, _ := logobject.SplitDir(dir)
	name := cmp.Or(in.cluster.TopicName(dir), in.names[id])
	if _, rest := splitAt(in.points, point); name == "" && len(rest) > 0 {
		in.names[id] = id
		if p, err := restorepoint.Read(ctx, in.store, rest[0]); err == nil {
			names, _ := backup.TopicNames(ctx, in.store, p)
			maps.Copy(in.names, names)
		}
	}
	return cmp.Or(name, in.names[id], id)
}

// announce shows new damage in the status, because many repairs can take long.
func (in *inspection) announce(d damage) {
	in.locked(func() { in.progress.Inspecting = fmt.Errorf("the backup is being repaired: %s", d) })
}
