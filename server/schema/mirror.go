package schema

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema/internal/catalog"
)

// StartMirroring holds every subject in Import mode, in which only RegisterMirrored adds versions. No id up to
// lastID is assigned afterward. It writes nothing if that is already so.
func (r *Registry) StartMirroring(ctx context.Context, lastID int32) error {
	if !r.upgraded() { // an older node would ignore and drop the flag
		return fmt.Errorf("%w: schemas cannot be mirrored until every node is upgraded", server.ErrUnavailable)
	}
	return r.changeCatalog(ctx, func(c *Catalog) ([]catalog.Change, error) { return catalog.StartMirroring(c, lastID), nil })
}

// OpenSubjects lets clients change the selected subjects of a mirrored registry, and create new ones. Their schemas get
// ids far above the source's. The caller checks that every node supports that. selected must not call the registry.
func (r *Registry) OpenSubjects(ctx context.Context, selected func(subject string) bool) (err error) {
	for more := true; more && err == nil; {
		err = r.changeCatalog(ctx, func(c *Catalog) ([]catalog.Change, error) {
			changes := catalog.OpenSubjects(c, selected)
			more = len(changes) > 0
			return changes, nil
		})
	}
	return err
}

// EndMirroring sets the global mode to ReadWrite, and skips as many ids, in one change. A repeated call changes nothing,
// except that it skips ids again if one was assigned meanwhile.
func (r *Registry) EndMirroring(ctx context.Context, skip int32) error {
	return r.changeCatalog(ctx, func(c *Catalog) ([]catalog.Change, error) { return catalog.EndMirroring(c, skip), nil })
}

// ReserveIDs makes the registry assign no id up to lastID.
func (r *Registry) ReserveIDs(ctx context.Context, lastID int32) error {
	return r.changeCatalog(ctx, func(c *Catalog) ([]catalog.Change, error) { return catalog.ReserveIDs(c, lastID), nil })
}

// RegisterMirrored is Register for a version with an id from a mirror's source. It fails after EndMirroring.
func (r *Registry) RegisterMirrored(ctx context.Context, q Request) (Registered, error) {
	q.fromMirror = true
	return r.Register(ctx, q)
}

// wrongImporterError is no *Error for the mirror, which would take that for a rejection of one schema.
func wrongImporterError(c *Catalog, q Request) error {
	if q.fromMirror {
		return errors.New("the registry has left import mode")
	}
	return catalog.MirroredError(c)
}

// ReplaceConfig sets the whole config of a subject or Global. It writes nothing if that is unchanged.
func (r *Registry) ReplaceConfig(ctx context.Context, subject string, config Config) error {
	want, _ := json.Marshal(config) // catalog.ReplaceConfig rejects what cannot be encoded
	plan := func(c *Catalog) ([]catalog.Change, error) {
		if stored, _ := json.Marshal(c.OwnSettings(subject).Config); bytes.Equal(stored, want) {
			return nil, nil
		}
		return catalog.ReplaceConfig(c, subject, config)
	}
	var changes []catalog.Change
	if err := r.View(func(c *Catalog) (err error) { changes, err = plan(c); return err }); err != nil || len(changes) == 0 {
		return err // without a round trip to the controller
	}
	return r.changeCatalog(ctx, plan)
}

// Equal reports whether a definition from another registry is the stored schema, whatever its formatting.
func (r *Registry) Equal(s *Schema, d Definition) (bool, error) {
	d.References = slices.Clone(d.References)
	for i, ref := range d.References { // Latest was resolved when the schema was stored
		at := slices.IndexFunc(s.References, func(stored Reference) bool { return stored.Name == ref.Name })
		if ref.Version == Latest && at >= 0 {
			d.References[i].Version = s.References[at].Version
		}
	}
	q := Request{Definition: d, ID: s.ID}
	var c *candidate
	err := q.clean()
	if err == nil {
		c, err = r.candidate(q, true)
	}
	if _, invalid := errors.AsType[*Error](err); invalid {
		return false, nil
	} else if err != nil {
		return false, err
	}
	// A Protobuf id that is not numbered by its text stands for every spelling.
	if c.fingerprint.Normalized != s.Fingerprint.Normalized && (c.fingerprint.Exact != s.Fingerprint.Exact || s.NumberedByText()) {
		return false, nil
	}
	return r.sameExtras(c, s)
}
