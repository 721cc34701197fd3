package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

var errNoPoints = errors.New("no restore points were found: give the URL of the nodes' --object-store; " +
	"--at, --cluster and --attach do not apply to a full backup")

// openPoint selects a restore point. target is the cluster to restore into, or nil.
func openPoint(ctx context.Context, location string, o *Options, target *client.Client) (_ *pointSource, err error) {
	store, err := objstore.OpenLocation(location)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			store.Close()
		}
	}()
	c, err := selectCluster(ctx, store, o.Cluster, target)
	if err != nil {
		return nil, err
	}
	if c.Owns == nil {
		if c.Owns, err = currentLineage(ctx, c); err != nil {
			return nil, err
		}
	}
	oldest := c.Points[0].Time.Format(restorepoint.TimeLayout)
	c.Points = slices.DeleteFunc(c.Points, func(id restorepoint.ID) bool { return !o.At.IsZero() && id.Time.After(o.At) })
	if len(c.Points) == 0 {
		return nil, fmt.Errorf("%s has no restore point at or before %s: the oldest is %s", c.Store, o.At.UTC().Format(restorepoint.TimeLayout), oldest)
	}
	p, err := newestPoint(ctx, c)
	if errors.Is(err, restorepoint.ErrUnreadable) {
		return nil, fmt.Errorf("%w; select an earlier one with --at", err)
	} else if err != nil {
		return nil, err
	}
	if err := p.CheckStale(); err != nil && target != nil && !o.AllowStale {
		return nil, err
	}
	if o.Selected != nil {
		o.Selected(p.ClusterID, p.Time)
	}
	for _, s := range p.Stale {
		if o.Warn != nil {
			o.Warn(s.String())
		}
	}
	return &pointSource{ctx: ctx, store: c.Store, point: p, dirs: map[string]string{}}, nil
}

// currentLineage selects the points of the cluster that wrote the newest readable one, and of its predecessors. Others
// are from a takeover that was undone. If that cluster has lost the directory too, only the operator knows which is meant.
func currentLineage(ctx context.Context, c restorepoint.Cluster) (func(*restorepoint.Point) bool, error) {
	for _, id := range slices.Backward(c.Points) {
		newest, err := restorepoint.Read(ctx, c.Store, id)
		if lost(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		if n := len(newest.Predecessors); n > 0 {
			if owns, err := restorepoint.HasMarker(ctx, c.Store, newest.ClusterID); err != nil || !owns {
				return nil, cmp.Or(err, fmt.Errorf("cluster %s wrote the newest restore point in %s, but no longer owns it: "+
					"add --cluster with that id, or with %s for the cluster before it", newest.ClusterID, c.Store, newest.Predecessors[n-1]))
			}
		}
		lineage := newest.Lineage()
		return func(p *restorepoint.Point) bool { return slices.Contains(lineage, p.ClusterID) }, nil
	}
	return nil, nil
}

func newestPoint(ctx context.Context, c restorepoint.Cluster) (*restorepoint.Point, error) {
	for _, id := range slices.Backward(c.Points) {
		if p, err := restorepoint.Read(ctx, c.Store, id); err != nil || c.Owns == nil || c.Owns(p) {
			return p, err
		}
	}
	return nil, fmt.Errorf("other clusters wrote all matching restore points in %s: list them with chronik storage points URL", c.Store)
}

func selectCluster(ctx context.Context, store *objstore.Store, id string, target *client.Client) (restorepoint.Cluster, error) {
	found, err := restorepoint.Clusters(ctx, store, id)
	if err == nil && len(found) > 0 && target != nil { // the new cluster may already back up to the same prefix
		var own client.Cluster
		err = again(ctx, func() (err error) { own, err = target.Cluster(ctx); return err })
		found = slices.DeleteFunc(found, func(c restorepoint.Cluster) bool { return c.ID == own.ClusterID })
		if err == nil && len(found) == 0 {
			err = fmt.Errorf("these restore points in %s are the target cluster's own: restore into a new cluster, or correct the URL", store)
		}
	}
	switch {
	case err != nil:
	case len(found) == 1:
		return found[0], nil
	case id != "":
		err = fmt.Errorf("%s has no restore points of cluster %s: list the clusters with chronik storage points URL", store, id)
	case len(found) == 0:
		err = fmt.Errorf("%s: %w", store, errNoPoints)
	default:
		var choices []string
		for _, c := range found {
			if p, err := newestPoint(ctx, c); err == nil { // it may have been taken over
				c.ID = p.ClusterID
			}
			choices = append(choices, fmt.Sprintf("%s (newest point %s)", c.ID, c.Points[len(c.Points)-1].Time.Format(restorepoint.TimeLayout)))
		}
		err = fmt.Errorf("%s has %d clusters: select one with --cluster: %s", store, len(found), strings.Join(choices, ", "))
	}
	return restorepoint.Cluster{}, err
}

func readPointManifest(src source) (*Manifest, error) {
	text, err := readSmall(src, manifestFile)
	if err != nil {
		return nil, err
	}
	return parseManifest(text)
}

// verifyPoint reads all of a point through src, which wraps it. It turns m into the manifest of an equal full backup.
func verifyPoint(ctx context.Context, point *pointSource, src source, m *Manifest, o Options) error {
	for _, l := range m.withoutInternal().Logs {
		if err := point.include(&l); err != nil {
			return m.locate(&l, err)
		}
	}
	return verifyLogs(ctx, src, m, o, func(ctx context.Context, l *Log, meter *meter) (err error) {
		if l.Bytes > 0 || point.dirs[l.file()] != "" {
			l.First = 0 // only the objects show where the first batch begins
			if *l, err = scanLog(ctx, src, l, io.Discard, meter); err != nil {
				return err
			}
		}
		_, err = readState(src, l)
		return err
	})
}
