package backup

import (
	"context"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

// This file lets a cluster verify its points in parts, because they share most of their log objects.

// readAheadBytes of a data object are downloaded at once, because it can have a small file for every partition.
const readAheadBytes = 4 << 20

// VerifyPointData checks all of a point but its log objects, as a restore does. Only the nodes of this module can call it.
func VerifyPointData(ctx context.Context, store *objstore.Store, p *restorepoint.Point) error {
	ahead := &readAhead{end: p.Files[manifestFile].Position} // the files are stored in the order of their names
	for _, d := range p.Deleted {
		if err := verifyFiles(&pointSource{ctx: ctx, store: store, point: p.OfDeleted(d.TopicID)}, ahead); err != nil {
			return err
		}
	}
	return verifyFiles(&pointSource{ctx: ctx, store: store, point: p}, ahead)
}

func verifyFiles(src *pointSource, ahead *readAhead) error {
	b, err := readPoint(src)
	if err != nil {
		return err
	}
	src.ahead, b.strict = ahead, true
	slices.SortFunc(b.m.Logs, func(a, b Log) int { return strings.Compare(a.file(), b.file()) })
	return b.verify(src.ctx, Options{Parallel: 1})
}

// VerifyObject checks a log object, as a restore does. Only the nodes of this module can call it.
func VerifyObject(ctx context.Context, log *logstore.Log, k logobject.Key) error {
	return (&objectCopy{log: log}).copyObject(ctx, k, nil)
}

// TopicNames returns the topics of a point by id. Only the nodes of this module can call it.
func TopicNames(ctx context.Context, store *objstore.Store, p *restorepoint.Point) (map[string]string, error) {
	m, err := readPointManifest(&pointSource{ctx: ctx, store: store, point: p})
	if err != nil {
		return nil, err
	}
	names := make(map[string]string, len(m.Cluster.Topics))
	for _, t := range m.Cluster.Topics {
		names[t.ID] = t.Name
	}
	for _, d := range p.Deleted {
		names[d.TopicID] = d.Topic
	}
	return names, nil
}
