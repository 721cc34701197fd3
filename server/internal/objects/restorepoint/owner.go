package restorepoint

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// One cluster at a time writes to a directory: the one that created it, or else the one whose marker is the only one there.
//
// A cluster checks that before each round of uploads or deletions, so it can finish one round after a takeover. That is safe.
// Its uploads continue another chain. It deletes a point's objects only in a later round than the point, and the new owner
// reads its point after it has written its marker. So either that read fails, or the old owner sees the marker in time.

const (
	markerPrefix = "taken-by-"
	maxMarkers   = 100
	// linkKey, in the directory that has a cluster's id, names the directory that the cluster has taken over.
	linkKey = "ATTACHED"
)

// Directory is a directory as one cluster uses it.
type Directory struct {
	*objstore.Store
	root          *objstore.Store
	name, cluster string
}

// NewDirectory returns the directory below root whose name is the id of the cluster that created it.
func NewDirectory(root *objstore.Store, name, cluster string) Directory {
	return Directory{root.Sub(name), root, name, cluster}
}

// Name returns the id of the cluster that created d.
func (d Directory) Name() string { return d.name }

// markers returns the clusters that have a marker.
func (d Directory) markers(ctx context.Context) (clusters []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	objects, err := d.List(ctx, markerPrefix, "", maxMarkers)
	for _, o := range objects {
		if id := strings.TrimPrefix(o.Key, markerPrefix); uuid.Validate(id) == nil {
			clusters = append(clusters, id)
		}
	}
	return clusters, err
}

// HasMarker reports whether a directory has a cluster's marker.
func HasMarker(ctx context.Context, dir *objstore.Store, cluster string) (bool, error) {
	markers, err := Directory{Store: dir}.markers(ctx)
	return slices.Contains(markers, cluster), err
}

// Check returns nil if the cluster may write to d and delete from it. A takeover matches storestatus.ErrTaken.
func (d Directory) Check(ctx context.Context) error {
	format := CheckFormat(ctx, d.Store)
	if format != nil && !errors.Is(format, ErrNoFormat) {
		return format
	}
	markers, err := d.markers(ctx)
	switch other := otherThan(markers, d.cluster); {
	case err != nil:
		return err
	case other != "":
		return wireerr.New(fmt.Sprintf("cluster %s has taken over %s with --attach, so this cluster no longer uploads or deletes there: "+
			"stop this cluster, or give it another --object-store that lacks the object %s%s", other, d, markerPrefix, other), storestatus.ErrTaken)
	case format == nil && len(markers) == 0 && d.name != d.cluster:
		return wireerr.New(fmt.Sprintf("%s/%s%s is missing, so this cluster no longer uploads or deletes there: "+
			"if no other cluster uses that directory, create the object with any content", d, markerPrefix, d.cluster), storestatus.ErrTaken)
	}
	return format
}

func otherThan(clusters []string, known ...string) string {
	if i := slices.IndexFunc(clusters, func(id string) bool { return !slices.Contains(known, id) }); i >= 0 {
		return clusters[i]
	}
	return ""
}

// Initialize prepares a directory that Check has found empty, or that was copied from another store.
func (d Directory) Initialize(ctx context.Context) error {
	if d.name != d.cluster {
		if err := errors.Join(d.writeMarker(ctx), d.writeLink(ctx)); err != nil {
			return err
		}
	}
	return d.Put(ctx, formatKey, []byte(formatText))
}

func (d Directory) writeMarker(ctx context.Context) error {
	return d.Put(ctx, markerPrefix+d.cluster, []byte(d.cluster+"\n"))
}

func (d Directory) writeLink(ctx context.Context) error {
	return d.root.Sub(d.cluster).Put(ctx, linkKey, []byte(d.name+"\n"))
}

// readLink returns "" unless the cluster that dir is named after has taken over another directory.
func readLink(ctx context.Context, dir *objstore.Store) (string, error) {
	name, err := readLine(ctx, dir, linkKey)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err == nil && uuid.Validate(name) != nil {
		err = fmt.Errorf("%s/%s is %q, which is not a cluster id: delete the object", dir, linkKey, name)
	}
	return name, err
}

// CheckTakeover returns a point, unless a third cluster has taken d from the one that wrote it.
func (d Directory) CheckTakeover(ctx context.Context, id ID) (*Point, error) {
	markers, err := d.markers(ctx)
	if err != nil {
		return nil, err
	}
	p, err := Read(ctx, d.Store, id)
	if err != nil {
		return nil, err
	}
	if other := otherThan(markers, d.cluster, p.ClusterID); other != "" {
		return nil, wireerr.New(fmt.Sprintf("cluster %[1]s has taken over %[2]s, and did not write this restore point: select one of its points, "+
			"or omit --attach; if that cluster will never run again, delete %[2]s/%[3]s%[1]s and retry", other, d, markerPrefix), storestatus.ErrTaken)
	}
	return p, nil
}

// Take makes the cluster the owner of d. It is idempotent. Of two clusters that call it at once, one or both fail.
func (d Directory) Take(ctx context.Context, id ID) error {
	if err := d.writeMarker(ctx); err != nil {
		return err
	}
	p, err := d.CheckTakeover(ctx, id)
	if errors.Is(err, storestatus.ErrTaken) || errors.Is(err, fs.ErrNotExist) {
		ctx, cancel := objstore.CleanupContext(ctx)
		defer cancel()
		return errors.Join(err, d.Delete(ctx, markerPrefix+d.cluster))
	} else if err != nil {
		return err
	}
	if p.ClusterID != d.cluster && p.ClusterID != d.name {
		if err := d.Delete(ctx, markerPrefix+p.ClusterID); err != nil {
			return err
		}
	}
	return d.writeLink(ctx)
}
