package continuous

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// entry is a JSON value in the metadata that needs format.BackupSafeguards.
type entry[T any] struct {
	meta *metalog.Log
	key  string
}

// get returns the zero value if the entry does not exist.
func (e entry[T]) get() T {
	value, _ := e.read()
	return value
}

func (e entry[T]) read() (value T, stored meta.Entry) {
	stored, ok := e.meta.Entry(spaces.ObjectStore, e.key)
	if ok {
		if err := json.Unmarshal(stored.Value, &value); err != nil {
			panic("the metadata entry " + spaces.ObjectStore + "/" + e.key + " is corrupt: " + err.Error())
		}
	}
	return value, stored
}

// update calls change again after a conflict, and writes nothing if it has no effect.
func (e entry[T]) update(ctx context.Context, change func(*T)) error {
	if err := e.meta.RequireFormat(ctx, format.BackupSafeguards, server.ErrNodeState); err != nil {
		return err
	}
	return e.meta.Update(ctx, func() error {
		value, stored := e.read()
		change(&value)
		text, err := json.Marshal(value)
		if err != nil || bytes.Equal(text, stored.Value) {
			return err
		}
		cmd := &meta.SetEntry{Space: spaces.ObjectStore, Key: e.key, Value: text, Check: true, IfVersion: stored.Version}
		return e.meta.ProposeAndAwait(ctx, "record the "+e.key+" of the backup", cmd)
	})
}

// safeguarded is false while a node of release 0.4.0 may be present.
func (s *Service) safeguarded() bool { return s.meta.Allows(format.BackupSafeguards) }
