// Package merger replaces many small objects of a backup with few large objects, and removes deleted records from both
// small and large objects.
//
// It writes each replacement and reads it back whole. The caller then deletes what was replaced. If it is interrupted,
// the store has some records twice, until the next merge.
package merger

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
)

const parallelReads = 16

// Merger must not run during a restore point, which could refer to an object that it replaces.
type Merger struct {
	Store *objstore.Store
	Limit pack.Limit
	// Suspect is given the objects that are left alone because they seem damaged. Calls may be concurrent.
	Suspect func(dir string, k logobject.Key)
	// SkipsSource leaves the first object out of a merge, to check that the model test notices.
	SkipsSource bool
}

var errUnstable = errors.New("the store returned other data than before: test it with chronik storage check")

func (m *Merger) put(ctx context.Context, key string, content []byte) error {
	if err := m.Store.Put(ctx, key, content); err != nil {
		return err
	}
	stored, err := m.Store.ReadRange(ctx, key, 0, int64(len(content)))
	if err == nil && !bytes.Equal(stored, content) {
		err = errors.Join(errUnstable, m.Store.Delete(ctx, key)) // readers would prefer it to the intact objects
	}
	if err != nil {
		return fmt.Errorf("verify %s: %w", key, err)
	}
	return nil
}
