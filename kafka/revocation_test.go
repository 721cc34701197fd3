package kafka_test

import (
	"context"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

// revokingLogs calls revoke during every read.
type revokingLogs struct {
	kafka.Logs
	revoke func()
}

func (l revokingLogs) Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
	l.revoke()
	return l.Logs.Read(ctx, req)
}

func TestFetchAuthorizesAfterReading(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.Read, auth.Topic, "jobs"))
	j := startJobs(t, 1, guarded(g), func(o *kafka.Options) { o.Logs = revokingLogs{o.Logs, func() { g.grant() }} })
	j.put(0, "private")
	got := j.as(t, "alice").ask(fetchFrom("jobs", 0, 0)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	wantCode(t, got.ErrorCode, kerr.TopicAuthorizationFailed)
	if len(got.RecordBatches) != 0 || got.HighWatermark != -1 {
		t.Errorf("the denied partition has records or offsets: %+v", got)
	}
}

// revokingLeader calls revoke whenever it has locked records.
type revokingLeader struct {
	kafka.QueueLeader
	revoke func()
}

func (l revokingLeader) AcquireBatches(ctx context.Context, p queue.Partition, r queue.AcquireRequest) (queue.Batches, error) {
	found, err := l.QueueLeader.AcquireBatches(ctx, p, r)
	if len(found.Runs) > 0 {
		l.revoke()
	}
	return found, err
}

func TestShareFetchAuthorizesAfterAcquiring(t *testing.T) {
	t.Parallel()
	group, topic := allow(auth.Read, auth.Group, theGroup), allow(auth.Read, auth.Topic, "jobs")
	for want, left := range map[string][]auth.ACL{
		"0:TOPIC_AUTHORIZATION_FAILED": {group, allow(auth.Describe, auth.Topic, "jobs")},
		"0:UNKNOWN_TOPIC_ID":           {group},
		"GROUP_AUTHORIZATION_FAILED":   {topic},
	} {
		t.Run(want, func(t *testing.T) {
			g := newGuard(group, topic)
			j := startJobs(t, 1, guarded(g), func(o *kafka.Options) {
				o.Queues.Leader = revokingLeader{o.Queues.Leader, sync.OnceFunc(func() { g.grant(left...) })}
			})
			j.put(0, "private")
			m := j.memberAs("alice", "m")
			m.want(m.waiting(), want)

			// The record is available again, and no delivery was counted.
			other := j.member("other")
			other.want(other.waiting(), "0:0-0#1")
		})
	}
}
