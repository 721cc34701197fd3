package restorepoint

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

const (
	// maxListed keeps a summary small enough for a metadata entry.
	maxListed     = 10
	parallelReads = 8
)

func listed[T any](all []T) []T { return slices.Clone(all[:min(len(all), maxListed)]) }

// Summary describes the point to operators.
func (p *Point) Summary() storestatus.Point {
	s := storestatus.Point{
		Number: p.Number, Time: p.Time, ClusterID: p.ClusterID, Topics: len(p.Topics), StalePartitions: len(p.Stale),
		Nodes: listed(p.Nodes), TopicNames: listed(p.Topics), Deleted: listed(p.Deleted),
	}
	for dir := range p.Logs {
		topicID, _ := logobject.SplitDir(dir)
		if _, deleted := p.Files[DeletedManifest(topicID)]; !deleted {
			s.Partitions++
		}
	}
	for _, stale := range listed(p.Stale) {
		s.Stale = append(s.Stale, storestatus.Stale(stale))
	}
	return s
}

// Origin describes the cluster of a point in a line.
func Origin(p storestatus.Point) string {
	const shown = 5
	sample := func(names []string) string {
		text := strings.Trim(strconv.Quote(strings.Join(names[:min(len(names), shown)], ", ")), `"`)
		if len(names) > shown {
			return text + ", …"
		}
		return text
	}
	text := "no topics"
	if len(p.TopicNames) > 0 {
		text = "topics " + sample(p.TopicNames)
	}
	if len(p.Nodes) > 0 {
		text = "nodes " + sample(p.Nodes) + "; " + text
	}
	return text
}

// read yields the cluster's points among ids, in that order. With an error, the point has only its ID.
func (c Cluster) read(ctx context.Context, ids []ID) iter.Seq2[*Point, error] {
	return func(yield func(*Point, error) bool) {
		for chunk := range slices.Chunk(ids, parallelReads) {
			var wg sync.WaitGroup
			points, errs := make([]*Point, len(chunk)), make([]error, len(chunk))
			for i, id := range chunk {
				wg.Go(func() { points[i], errs[i] = Read(ctx, c.Store, id) })
			}
			wg.Wait()
			for i, p := range points {
				expired, foreign := errors.Is(errs[i], fs.ErrNotExist), p != nil && c.Owns != nil && !c.Owns(p)
				if !expired && !foreign && !yield(cmp.Or(p, &Point{ID: chunk[i]}), errs[i]) {
					return
				}
			}
		}
	}
}

// Summaries describes up to limit points, the newest first. If topic is set, they are those that have it.
func (c Cluster) Summaries(ctx context.Context, topic string, limit int) ([]storestatus.Point, error) {
	list, newest := []storestatus.Point{}, slices.Clone(c.Points)
	slices.Reverse(newest)
	for p, err := range c.read(ctx, newest) {
		if topic != "" {
			p.Deleted = p.deletionsOf(topic)
		}
		switch {
		case errors.Is(err, ErrUnreadable):
			list = append(list, storestatus.Point{Number: p.Number, Time: p.Time, ClusterID: c.ID, Error: err.Error()})
		case err != nil:
			return nil, err
		case topic == "" || len(p.Deleted) > 0 || slices.Contains(p.Topics, topic):
			list = append(list, p.Summary())
		}
		if len(list) >= limit {
			break
		}
	}
	return list, nil
}
