package api

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

type coordinatorTopics = coordinator.Topics // the interface has a method of its name

// remoteCoordinator is node 2, which responds with one error after the other and then
// repeats the last.
type remoteCoordinator struct {
	coordinatorTopics
	errs []error
}

func (*remoteCoordinator) Topic(string) (server.Topic, error) {
	return server.Topic{Partitions: 1}, nil
}

func (c *remoteCoordinator) EnsureInternalTopic(context.Context, server.TopicSpec) (server.Topic, error) {
	return c.Topic("")
}

func (*remoteCoordinator) PartitionState(string, int32) (server.PartitionInfo, error) {
	return server.PartitionInfo{Leader: 2}, nil
}

func (*remoteCoordinator) Secret() []byte { return nil }

func (*remoteCoordinator) AwaitLeader(ctx context.Context) bool {
	select {
	case <-time.After(time.Second):
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *remoteCoordinator) Groups(context.Context, []byte) ([]byte, error) {
	err := c.errs[0]
	if len(c.errs) > 1 {
		c.errs = c.errs[1:]
	}
	return nil, err
}

func TestOutcomeStaysUnknownAfterAWriteHasStarted(t *testing.T) {
	for _, tt := range []struct {
		errs    []error
		code    string
		outcome problem.Outcome
	}{
		{[]error{group.ErrNotEmpty}, problem.CodeGroupNotEmpty, problem.NotApplied},
		{[]error{coordinator.ErrLoading, group.ErrNotEmpty}, problem.CodeGroupNotEmpty, problem.NotApplied},
		{[]error{coordinator.ErrNotCoordinator}, problem.CodeNoCoordinator, problem.NotApplied},
		{[]error{server.ErrOutcomeUnknown, group.ErrNotEmpty}, problem.CodeGroupNotEmpty, problem.Unknown},
		{[]error{server.ErrOutcomeUnknown, group.ErrRebalance}, problem.CodeOutcomeUnknown, problem.Unknown},
	} {
		remote := &remoteCoordinator{errs: tt.errs}
		d := testDeps(t, &fakeBroker{})
		d.Groups = &coordinator.Front{
			Coordinator: coordinator.New(coordinator.Options{Topics: remote, Node: 1, Now: time.Now}), Cluster: remote,
			Peer: func(server.NodeID) coordinator.Peer { return remote },
		}
		h := New(d)
		if _, err := contractSpec(); err != nil { // loaded outside the bubble
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			var p problem.Problem
			w := exchange{method: http.MethodDelete, path: "/v1/groups/g"}.do(t, h)
			if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || p.Code != tt.code || p.Outcome != tt.outcome {
				t.Errorf("%v: %s, want %s and %s", tt.errs, w.Body, tt.code, tt.outcome)
			}
		})
	}
}
