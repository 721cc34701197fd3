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
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/internal/outcome"
)

// put stores an entity if its entry is still at a version; 0: if there is none.
func (s *Service) put(ctx context.Context, w *warrant, space, key string, entity any, version uint64) error {
	return s.set(ctx, w, &meta.SetEntry{Space: space, Key: key, Value: auth.Encode(entity), Check: true, IfVersion: version})
}

// remove deletes an entry if it is as it was judged.
func (s *Service) remove(ctx context.Context, w *warrant, space, key string) error {
	return s.set(ctx, w, &meta.SetEntry{Space: space, Key: key, Delete: true, Check: true, IfVersion: w.Version(space, key)})
}

// set changes an entry while the warrant holds, and returns when this node judges by
// the change.
func (s *Service) set(ctx context.Context, w *warrant, cmd *meta.SetEntry) error {
	if err := s.agree(ctx); err != nil {
		return err
	}
	cmd.While = w.while
	before := s.entry(cmd.Space, cmd.Key)
	if !cmd.Check && !cmd.Delete && before.Version != 0 && bytes.Equal(before.Value, cmd.Value) {
		cmd.Check, cmd.IfVersion = true, before.Version // so that it fails if it is a change after all
	}
	same := cmd.Check && cmd.IfVersion == before.Version &&
		(cmd.Delete && before.Version == 0 || !cmd.Delete && bytes.Equal(before.Value, cmd.Value))
	res, err := outcome.Propose(ctx, s.o.Metadata, cmd)
	if !same {
		s.changed(w, err)
	}
	if err == nil {
		w.index = res.Index
		err = s.o.Metadata.Await(ctx, res.Index)
		if same { // nodes only confirm an index that changed something
			w.index = s.accounts.Load().Index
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

// changed audits the change of a warrant, once, unless err says that it was not applied.
func (s *Service) changed(w *warrant, err error) {
	if w.audited || err != nil && !errors.Is(err, raft.ErrOutcomeUnknown) {
		return
	}
	w.audited = true
	e := Event{Event: "change", Principal: w.who.Principal, Host: w.who.Host, Detail: w.what}
	if err != nil {
		e.Outcome = "unknown"
	}
	s.audit(e)
}

const (
	// agreeTime is how long a change waits for a cluster that was just founded, or just
	// upgraded: its nodes tell the controller with each heartbeat what they can read.
	agreeTime = 10 * time.Second
	// lookPause is the time between two checks of a condition.
	lookPause = 20 * time.Millisecond
)

// agree waits until all nodes read conditions. Without them, two changes at once could
// leave nobody who may change anything.
func (s *Service) agree(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, agreeTime)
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
			return fmt.Errorf("%w: %s; %s", ErrNotReady, s.behind(), raft.AwaitedNodes(ctx, s.o.Metadata))
		}
	}
}

// behind says what keeps the cluster from agreeing on what this release writes.
func (s *Service) behind() string {
	var away []raft.NodeID
	s.o.Metadata.View(func(img *meta.Image) {
		for _, b := range img.Brokers() {
			if b.Fenced {
				away = append(away, b.ID)
			}
		}
	})
	if len(away) > 0 {
		return fmt.Sprintf("nodes %v are down and may run the previous release: start them with this release, "+
			"or remove those that are permanently down (chronik cluster remove NODE)", away)
	}
	return "a node still runs the previous release: upgrade all nodes before changing users and ACLs"
}

// stored reads an entity together with its version, 0 if there is none. It has fields
// that the snapshot has not.
func (s *Service) stored(space, key string, entity any) (version uint64, err error) {
	e := s.entry(space, key)
	if e.Version == 0 {
		return 0, nil
	}
	if err := json.Unmarshal(e.Value, entity); err != nil {
		return 0, fmt.Errorf("read entry %s/%.64q: %w", space, key, err)
	}
	return e.Version, nil
}
