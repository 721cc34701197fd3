// Package restorepoint lists, reads and writes the restore points in a cluster's directory of an
// object store. Package backup creates and restores their content, and package continuous
// schedules them. ../logobject/FORMAT.md gives the layout.
package restorepoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
)

const (
	formatKey  = logobject.FormatKey
	formatText = "chronik tier 1\n"

	pointDir    = "points/"
	pointSuffix = ".json.gz"
	// DataDir has one object for each point, named by its ID.
	DataDir = "point-data/"

	// TimeLayout shows a point's time exactly, so that it can be given to --at.
	TimeLayout = "2006-01-02T15:04:05.000Z"
	keyLayout  = "20060102T150405.000Z"

	// ProbeTimeout limits the first request of a task, so that an outage is reported early.
	ProbeTimeout = 10 * time.Second

	// maxDirectories limits the search for clusters below a prefix.
	maxDirectories = 10_000
)

// ErrNoFormat means that no controller has initialized the directory.
var ErrNoFormat = errors.New("the cluster's FORMAT object is missing: give all nodes the same --object-store; " +
	"a directory must be on a shared file system")

// CheckFormat returns nil if this release can use a cluster's directory.
func CheckFormat(ctx context.Context, store *objstore.Store) error {
	text, err := readLine(ctx, store, formatKey)
	if objstore.Lost(err) { // the controller writes it again
		return fmt.Errorf("%s: %w", store, ErrNoFormat)
	} else if err == nil && text != strings.TrimSpace(formatText) {
		err = fmt.Errorf("%s/%s is %q, but this release reads %q: upgrade it, or delete the object if it is damaged", store, formatKey, text, strings.TrimSpace(formatText))
	}
	return err
}

// readLine returns the start of a small object, without surrounding whitespace.
func readLine(ctx context.Context, store *objstore.Store, key string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	body, err := store.Get(ctx, key)
	if err != nil {
		return "", err
	}
	defer body.Close()
	text, err := io.ReadAll(io.LimitReader(body, 64))
	return strings.TrimSpace(string(text)), err
}

// ID names a restore point. Numbers have no gaps and give the order, because clocks can be wrong.
type ID struct {
	Number int64     `json:"number"`
	Time   time.Time `json:"time"` // in UTC and whole milliseconds; the point has nothing from later
}

func (id ID) String() string { return fmt.Sprintf("%010d-%s", id.Number, id.Time.Format(keyLayout)) }

// Key names the object with the Point. It is written last and deleted first.
func (id ID) Key() string { return pointDir + id.String() + pointSuffix }

// DataKey names the object with the point's files.
func (id ID) DataKey() string { return DataDir + id.String() }

// ParseID accepts only what ID.String returns.
func ParseID(name string) (id ID, ok bool) {
	number, at, _ := strings.Cut(name, "-")
	id.Number, _ = strconv.ParseInt(number, 10, 64) // the comparison below rejects it
	id.Time, _ = time.Parse(keyLayout, at)
	return id, id.String() == name
}

// Lister is implemented by *objstore.Store.
type Lister interface {
	Walk(ctx context.Context, prefix, after string, visit func(objstore.Object) error) error
}

// List returns a cluster's points, the oldest first.
func List(ctx context.Context, store Lister) (ids []ID, err error) {
	err = store.Walk(ctx, pointDir, "", func(o objstore.Object) error {
		if id, _ := ParseID(strings.TrimSuffix(strings.TrimPrefix(o.Key, pointDir), pointSuffix)); id.Key() == o.Key {
			ids = append(ids, id)
		}
		return nil
	})
	return ids, err
}

// RangeReader is implemented by *objstore.Store.
type RangeReader interface {
	ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error)
}

// ReadTrailer returns a zero Trailer for an object that is missing, archived or damaged.
func ReadTrailer(ctx context.Context, store RangeReader, dir string, k logobject.Key, size int64) (none logobject.Trailer, _ error) {
	if size < logobject.TrailerBytes {
		return none, nil
	}
	end, err := store.ReadRange(ctx, dir+k.String(), size-logobject.TrailerBytes, logobject.TrailerBytes)
	if err != nil && !objstore.Lost(err) {
		return none, err
	}
	if t, _ := logobject.ParseTrailer(end); t.Next == k.Next && int64(t.BatchBytes)+t.FooterBytes() == size {
		return t, nil
	}
	return none, nil
}

// Cluster is the directory of a cluster that has restore points.
type Cluster struct {
	ID     string // empty if the URL names the directory itself
	Store  *objstore.Store
	Points []ID
	// Owns, unless nil, is false for the points to ignore. After a takeover, a directory has those of several clusters.
	Owns func(*Point) bool
}

// Clusters finds the clusters below a store's prefix, or only the given one. A cluster that has taken
// over a directory is found as the one that created it.
func Clusters(ctx context.Context, store *objstore.Store, only string) (found []Cluster, err error) {
	add := func(id string, dir *objstore.Store) error {
		points, err := List(ctx, dir)
		if err != nil || len(points) == 0 {
			return err
		}
		link, err := readLink(ctx, dir)
		if link == "" { // otherwise these points are of the empty cluster before its restore
			found = append(found, Cluster{ID: id, Store: dir, Points: points})
		}
		return err
	}
	if only != "" {
		id, err := uuid.Parse(strings.TrimSpace(only))
		if err != nil {
			return nil, errors.New("--cluster is not a cluster id: copy one from chronik storage points URL")
		}
		link, err := readLink(ctx, store.Sub(id.String()))
		if name := cmp.Or(link, id.String()); err == nil {
			err = add(name, store.Sub(name))
		}
		if err == nil && len(found) == 0 { // the URL may name the directory itself
			err = add(id.String(), store)
		}
		if len(found) > 0 {
			found[0].Owns = func(p *Point) bool { return p.ClusterID == id.String() }
		}
		return found, err
	}
	if err := add("", store); err != nil || len(found) > 0 {
		return found, err
	}
	after := ""
	for range maxDirectories {
		next, err := store.List(ctx, "", after, 1)
		if err != nil || len(next) == 0 {
			return found, err
		}
		name, _, isDir := strings.Cut(next[0].Key, "/")
		if after = next[0].Key; isDir {
			after = max(after, name+"/~") // skips the directory
		}
		if isDir && uuid.Validate(name) == nil && next[0].Key < after {
			if err := add(name, store.Sub(name)); err != nil {
				return nil, err
			}
		}
	}
	return nil, fmt.Errorf("%s has more than %d entries: name the cluster with --cluster", store, maxDirectories)
}
