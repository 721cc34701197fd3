package security

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
)

// put stores entity under key if the metadata entry still has the given version. Version 0 means "does not exist".
func (s *Service) put(ctx context.Context, az *changeAuth, space, key string, entity any, version uint64) error {
	return s.set(ctx, az, &meta.SetEntry{Space: space, Key: key, Value: auth.Encode(entity), Check: true, IfVersion: version})
}

// remove deletes a metadata entry, provided that it has not been modified since az.Accounts was read.
func (s *Service) remove(ctx context.Context, az *changeAuth, space, key string) error {
	return s.set(ctx, az, &meta.SetEntry{Space: space, Key: key, Delete: true, Check: true, IfVersion: az.Version(space, key)})
}

// set proposes cmd to the metadata log, conditional on az.preconditions, and waits until this node has
// applied it. The write is audited unless it changes nothing.
func (s *Service) set(ctx context.Context, az *changeAuth, cmd *meta.SetEntry) error {
	if err := s.awaitFormat(ctx); err != nil {
		return err
	}
	cmd.While = az.preconditions
	before := s.entry(cmd.Space, cmd.Key)
	if !cmd.Check && !cmd.Delete && before.Version != 0 && bytes.Equal(before.Value, cmd.Value) {
		cmd.Check, cmd.IfVersion = true, before.Version // fail if a concurrent write turns this no-op into a change
	}
	noop := cmd.Check && cmd.IfVersion == before.Version &&
		(cmd.Delete && before.Version == 0 || !cmd.Delete && bytes.Equal(before.Value, cmd.Value))
	res, err := readonly.Propose(ctx, s.o.Metadata, cmd)
	if !noop {
		s.auditChange(az, err)
	}
	if err == nil {
		az.index = res.Index
		err = s.o.Metadata.Await(ctx, res.Index)
		if noop { // nothing changed, so the other nodes only need to confirm the last real change
			az.index = s.accounts.Load().Index
		}
	}
	if err != nil {
		return fmt.Errorf("change the security data: %w", err)
	}
	return nil
}

// entry returns a stored entry; its version is 0 if there is none.
func (s *Service) entry(space, key string) (e meta.Entry) {
	s.o.Metadata.View(func(img *meta.Image) { e, _ = img.Entry(space, key) })
	return e
}

// auditChange writes the change to the audit log at most once, and not at all if err shows that it was not applied.
func (s *Service) auditChange(az *changeAuth, err error) {
	if az.audited || err != nil && !errors.Is(err, raft.ErrOutcomeUnknown) {
		return
	}
	az.audited = true
	e := Event{Event: "change", Principal: az.who.Principal, Host: az.who.Host, Detail: az.action}
	if err != nil {
		e.Outcome = "unknown"
	}
	s.audit(e)
}

const (
	// formatTimeout limits the wait in awaitFormat. A new or just upgraded cluster needs a moment to enable this
	// release's metadata format, because the controller first waits for every node to report support for it.
	formatTimeout = 10 * time.Second
	// lookPause is the polling interval while waiting for other nodes.
	lookPause = 20 * time.Millisecond
)

// awaitFormat waits until all nodes support preconditions on writes (meta.SetEntry.While). Without them, two
// concurrent changes could leave the cluster with no administrator.
func (s *Service) awaitFormat(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, formatTimeout)
	defer cancel()
	for {
		agreed := false
		s.o.Metadata.View(func(img *meta.Image) { agreed = format.Accounts.Allowed(img.Version()) })
		if agreed {
			return nil
		}
		if err := sleep(limited, lookPause); err != nil {
			if ctx.Err() != nil {
				return err
			}
			return fmt.Errorf("%w: %s; %s", ErrNotReady, s.upgradeAdvice(), raft.AwaitedNodes(ctx, s.o.Metadata))
		}
	}
}

// upgradeAdvice explains why the cluster has not enabled this release's metadata format, and how to fix that.
func (s *Service) upgradeAdvice() string {
	var fenced []raft.NodeID
	s.o.Metadata.View(func(img *meta.Image) {
		for _, b := range img.Brokers() {
			if b.Fenced {
				fenced = append(fenced, b.ID)
			}
		}
	})
	if len(fenced) > 0 {
		return fmt.Sprintf("nodes %v are down and may run the previous release: start them with this release, "+
			"or remove those that are permanently down (chronik cluster remove NODE)", fenced)
	}
	return "a node still runs the previous release: upgrade all nodes before changing users and ACLs"
}

// readEntity decodes a metadata entry into entity and returns the entry's version, or 0 if it does not
// exist. The caller may modify entity, unlike the shared values that Accounts returns.
func (s *Service) readEntity(space, key string, entity any) (version uint64, err error) {
	e := s.entry(space, key)
	if e.Version == 0 {
		return 0, nil
	}
	if err := json.Unmarshal(e.Value, entity); err != nil {
		return 0, fmt.Errorf("read entry %s/%.64q: %w", space, key, err)
	}
	return e.Version, nil
}
