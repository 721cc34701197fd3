package continuous

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// Store implements topicrestore.Points.
func (s *Service) Store() (*objstore.Store, error) {
	if s.o.Store == nil {
		return nil, storestatus.ErrNotConfigured
	}
	if err := s.checkStore(); err != nil {
		return nil, wireerr.New(err.Error(), server.ErrNodeState)
	}
	return s.directory().Store, nil
}

// Retained implements topicrestore.Points.
func (s *Service) Retained() (first int64, while meta.EntryAt) {
	st := s.state()
	return st.First, meta.EntryAt{Space: spaces.ObjectStore, Key: stateKey, Version: st.version}
}

// RestoreTopic starts the restore of a topic, which the controller then executes.
func (s *Service) RestoreTopic(ctx context.Context, req storestatus.RestoreRequest) (storestatus.TopicRestore, error) {
	return s.restores.Begin(ctx, req)
}

// TopicRestore asks the controller for the progress of a running restore.
func (s *Service) TopicRestore(ctx context.Context, topic string) (storestatus.TopicRestore, error) {
	r, err := s.restores.Describe(topic)
	if err == nil && r.State == storestatus.Complete {
		err = s.restores.AwaitServed(ctx, topic)
	}
	if err != nil || r.State != storestatus.Running || r.BackupID != "" {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if controller := s.meta.Status().Leader; controller == 0 {
		r.Error = "the cluster has no controller"
	} else if res, err := s.call(ctx, controller, request{Restore: topic}); err != nil {
		r.Error = fmt.Sprintf("the controller, node %d: %v", controller, err)
	} else if res.Restore.TopicID == r.TopicID {
		r.CopiedOffsets, r.Error = res.Restore.CopiedOffsets, res.Restore.Error
	}
	return r, nil
}

// Uploads serves the topic restores whose records a client sends.
func (s *Service) Uploads() storestatus.Uploads { return s.restores }
