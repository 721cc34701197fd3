package servertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
)

// jobSender is the queue service of a second node, which leads nothing and sends its requests to the first.
type jobSender struct {
	*queue.Service
	q      *queue.Queue
	leader *Node
	// fault replaces the next attempt at a change, which serve would pass to the leader.
	fault func(serve func()) error
	// broken loses the next request of any kind, as a connection to a node that has just crashed does.
	broken bool
}

type leadingNothing struct{ queue.Cluster }

func (c leadingNothing) Leader(topic string, p int32) (server.Leader, error) {
	leader, err := c.Cluster.Leader(topic, p)
	leader.Here = false
	return leader, err
}

func startJobSender(t *testing.T) *jobSender {
	s := &jobSender{leader: startJobQueue(t, `,"backoff_ms":[3600000]`)}
	s.Service = queue.New(queue.Options{
		Cluster: leadingNothing{s.leader.Broker}, Node: 2, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Peers: s,
	})
	t.Cleanup(s.Close)
	s.q, _ = s.Lookup("work")
	return s
}

func (s *jobSender) Send(ctx context.Context, _ server.NodeID, request []byte) ([]byte, error) {
	leader, fault := s.leader.Node().Queues(), s.fault
	isRead := bytes.HasPrefix(request, []byte(`{"Jobs"`)) && bytes.HasSuffix(request, []byte(`"Index":0}}`))
	if s.broken {
		s.broken = false
		return nil, connectionLost()
	} else if fault == nil || isRead {
		return leader.Serve(ctx, request)
	}
	s.fault = nil
	return nil, fault(func() { _, _ = leader.Serve(ctx, request) })
}

// connectionLost is the error of forward.Client for a call whose connection ended before the response.
func connectionLost() error { return fmt.Errorf("%w: %w", forward.ErrUnreachable, peer.ErrLost) }

// work receives the job and acknowledges it with an action. It does nothing if the action is empty.
func (s *jobSender) work(t *testing.T, action string) {
	t.Helper()
	switch action {
	case "accept":
		storedAck(t, s.leader, `{"accept":[%q]}`, storedReceive(t, s.leader, 1)["job"].Receipt)
	case "release", "reject":
		storedAck(t, s.leader, `{%q:[{"receipt":%q}]}`, action, storedReceive(t, s.leader, 1)["job"].Receipt)
	}
}

func (s *jobSender) wantJob(t *testing.T, want string) {
	t.Helper()
	var job struct {
		State    string
		Redrives int
	}
	call(t, s.leader, "GET "+workJobs+"0/0", "").want(t, http.StatusOK).decode(t, &job)
	if got := fmt.Sprint(job.State, " ", job.Redrives); got != want {
		t.Errorf("the job's state and redrives are %q, want %q", got, want)
	}
}

// jobChange returns the number of jobs that it has changed.
type jobChange func(ctx context.Context, s *jobSender) (int64, error)

func changeOfOneJob(change queue.JobChange) jobChange {
	return func(ctx context.Context, s *jobSender) (int64, error) {
		_, err := s.ChangeJob(ctx, s.q, queue.JobID{Topic: "jobs"}, change)
		return 1, err
	}
}

func TestJobChangesAreAppliedOnce(t *testing.T) {
	t.Parallel()
	redriveAll := func(ctx context.Context, s *jobSender) (int64, error) { return s.Redrive(ctx, s.q) }
	redriveOne := func(ctx context.Context, s *jobSender) (int64, error) {
		return s.RedriveJobs(ctx, s.q, []queue.JobID{{Topic: "jobs"}}, false)
	}
	purge := func(ctx context.Context, s *jobSender) (int64, error) { return s.Purge(ctx, s.q, false) }
	resend, deliverNow := changeOfOneJob(queue.ResendJob), changeOfOneJob(queue.DeliverJobNow)
	timeout := fmt.Errorf("%w: %w", shard.ErrUnavailable, context.DeadlineExceeded)
	for _, c := range []struct {
		name   string
		change jobChange
		// A worker acknowledges the job before the request, and again before the sender sees the failure.
		before, meanwhile string
		failure           error
		want              string
	}{
		{"redrive of all", redriveAll, "reject", "reject", connectionLost(), "dead 1"},
		{"count of a redrive of all", redriveAll, "reject", "", connectionLost(), "waiting 1"},
		{"redrive of one", redriveOne, "reject", "reject", connectionLost(), "dead 1"},
		{"count of a redrive of one", redriveOne, "reject", "", connectionLost(), "waiting 1"},
		{"redrive that times out", redriveAll, "reject", "reject", timeout, "dead 1"},
		{"redrive that the leader cannot confirm", redriveAll, "reject", "reject", server.ErrOutcomeUnknown, "dead 1"},
		{"redrive that a 0.4.0 leader cannot confirm", redriveAll, "reject", "reject", shard.ErrUnavailable, "dead 1"},
		{"resend of a finished job", resend, "accept", "accept", connectionLost(), "accepted 1"},
		{"resend of a delayed job", resend, "release", "accept", connectionLost(), "accepted 0"},
		{"resend of a waiting job", resend, "", "accept", connectionLost(), "accepted 0"},
		{"deliver now", deliverNow, "release", "release", connectionLost(), "delayed 0"},
		{"count of a purge", purge, "", "", connectionLost(), "canceled 0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := startJobSender(t)
			produce(t, s.leader, "jobs", "job")
			s.work(t, c.before)
			s.fault = func(serve func()) error {
				serve()
				s.work(t, c.meanwhile)
				return c.failure
			}
			ctx := server.TrackWrites(t.Context())
			if n, err := c.change(ctx, s); !errors.Is(err, server.ErrOutcomeUnknown) || !server.MayHaveWritten(ctx) {
				t.Errorf("changed %d jobs, error %v; want an unknown outcome", n, err)
			}
			s.wantJob(t, c.want)
		})
	}
}

func TestJobChangesFollowAFailover(t *testing.T) {
	s := startJobSender(t)
	produce(t, s.leader, "jobs", "job")
	for i, failure := range []error{forward.ErrUnreachable, server.ErrNotLeader, server.ErrShuttingDown, shard.ErrLoading} {
		s.work(t, "reject")
		s.broken, s.fault = true, func(func()) error { return failure }
		if n, err := s.Redrive(t.Context(), s.q); n != 1 || err != nil {
			t.Fatalf("after %q: redrove %d jobs, error %v", failure, n, err)
		}
		s.wantJob(t, fmt.Sprint("waiting ", i+1))
	}
}

func TestRedriveAfterItsLeaderWasKilled(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := startServiceCluster(t)
	c.write("t", 2, 1)
	c.must(c.ack(1, queue.Reject, c.receive(1, queue.ReceiveRequest{Wait: time.Minute})...))
	c.Nodes[2].Kill()
	if n, err := c.at(1).Redrive(t.Context(), c.q); n != 1 || err != nil {
		t.Errorf("redrove %d jobs, error %v", n, err)
	}
}

func TestIdempotentQueueRequestsSurviveALostResponse(t *testing.T) {
	s := startJobSender(t)
	produce(t, s.leader, "jobs", "job")
	receipt := storedReceive(t, s.leader, 1)["job"].Receipt
	s.fault = func(serve func()) error {
		serve()
		call(t, s.leader, "POST "+workJobs+"0/0/deliver-now", "").want(t, http.StatusOK)
		storedReceive(t, s.leader, 1)
		return connectionLost()
	}
	err := s.Ack(t.Context(), s.q, []queue.ReceiptAck{{Receipt: receipt, Outcome: queue.Outcome{Action: queue.Release}}})[0]
	if !errors.Is(err, queue.ErrLockExpired) {
		t.Errorf("the retry of a release, while another worker has the job: %v", err)
	}
	s.wantJob(t, "locked 0")

	s.fault = func(serve func()) error {
		serve()
		return connectionLost()
	}
	if _, err := changeOfOneJob(queue.CancelJob)(t.Context(), s); err != nil {
		t.Errorf("cancel: %v", err)
	}
	s.wantJob(t, "canceled 0")
}

// Any other error would make the sender retry a redrive whose write may still succeed.
func TestRedriveThatIsNotStoredYetHasAnUnknownOutcome(t *testing.T) {
	s := &jobSender{leader: startJobQueue(t, "", WithFS(vfs.NewMem()))}
	produce(t, s.leader, "jobs", "job")
	s.work(t, "reject")
	s.wantJob(t, "dead 0")
	topic, err := s.leader.Broker.Topic("jobs")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	resume := s.leader.StallSyncs()
	_, err = s.leader.Node().Queues().Leader().Redrive(ctx, queue.Partition{Queue: "work", TopicID: topic.ID})
	resume()
	if !errors.Is(err, server.ErrOutcomeUnknown) {
		t.Errorf("error %v, want an unknown outcome", err)
	}
	s.wantJob(t, "waiting 1")
}
