package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

var errOwnPoints = errors.New("the target cluster's own")

var errNoPoints = errors.New("no restore points were found: give the URL of the nodes' --object-store; " +
	"--at, --cluster and --attach do not apply to a full backup")

func openPoint(ctx context.Context, location string, selectPoint func(*objstore.Store) (*pointSource, error)) (_ *reader, err error) {
	store, err := objstore.OpenLocation(location)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			store.Close()
		}
	}()
	src, err := selectPoint(store)
	if err != nil {
		return nil, err
	}
	b, err := readPoint(src)
	if lost(err) {
		return nil, fmt.Errorf("%s: %w; select an earlier point with --at", src, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", src, err)
	}
	return b, nil
}

func readPoint(src *pointSource) (b *reader, err error) {
	b = newReader(src.ctx, src)
	b.m, err = readPointManifest(b)
	return b, err
}

// selectLineage is selectCluster without the points of a takeover that was undone.
func selectLineage(ctx context.Context, store *objstore.Store, id string, target *client.Client) (restorepoint.Cluster, error) {
	c, err := selectCluster(ctx, store, id, target)
	if err == nil && c.Owns == nil {
		c.Owns, err = currentLineage(ctx, c)
	}
	return c, err
}

// selectPoint selects the restore point of a whole cluster. target is the cluster to restore into, or nil.
func selectPoint(ctx context.Context, store *objstore.Store, o *Options, target *client.Client) (*pointSource, error) {
	c, err := selectLineage(ctx, store, o.Cluster, target)
	if err != nil {
		return nil, err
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
	for _, s := range p.Outdated() {
		o.warn(s.String())
	}
	return newPointSource(ctx, c.Store, p), nil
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
			err = fmt.Errorf("these restore points in %s are %w: restore into a new cluster, or correct the URL", store, errOwnPoints)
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
			origin := "unreadable"
			if p, err := newestPoint(ctx, c); err == nil { // it may have been taken over
				c.ID, origin = p.ClusterID, restorepoint.Origin(p.Summary())
			}
			choices = append(choices, fmt.Sprintf("%s (newest point %s): %s", c.ID, c.Points[len(c.Points)-1].Time.Format(restorepoint.TimeLayout), origin))
		}
		err = fmt.Errorf("%s has %d clusters: select one with --cluster:\n  %s", store, len(found), strings.Join(choices, "\n  "))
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
