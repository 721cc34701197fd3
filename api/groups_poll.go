package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// pollGroup implements POST /v1/groups/{group}/poll.
func (s *Server) pollGroup(w http.ResponseWriter, r *http.Request) error {
	who := middleware.Identity(w)
	account := s.accountOf(r, who)
	rejection := account.AdmitRequest("")
	p, err := s.parsePoll(w, r)
	if rejection != nil {
		if err == nil {
			s.keepMember(r.Context(), who, p)
		}
		return rejection
	}
	if err != nil {
		return err
	}
	p.MaxBytes = account.PageSize(p.MaxBytes)
	if err := s.knownTopics(r, who, p.group, p.topics); err != nil {
		return err
	}
	return s.poll(w, r, p)
}

// keepMember renews the session of a member whose poll a quota rejects, as Kafka's heartbeats
// are exempt from quotas. It commits nothing and adds no member. Errors are left to the next poll.
func (s *Server) keepMember(ctx context.Context, who *auth.Identity, p *pollParams) {
	if p.newMember {
		return
	}
	ctx, cancel := context.WithTimeout(server.IgnoreWrites(ctx), maxJoinWait)
	defer cancel()
	err := s.groups.Watch(ctx, p.group, group.Heartbeat{MemberID: p.member, Generation: p.generation()}, 0)
	// Only an ack names the generation. Without one, this error says that the member exists, and
	// it may attend: it has no records in progress that joining the next generation would fence.
	if p.ack != nil || !errors.Is(err, group.ErrIllegalGeneration) {
		return
	}
	for _, name := range p.topics {
		if s.authz.Require(who, auth.Read, authz.Topic(name)) != nil {
			return
		}
		if t, err := s.broker.Topic(name); err != nil || t.Internal {
			return
		}
	}
	renew := p.attend(false)
	renew.Renew = true
	_, _ = s.groups.Attend(ctx, coordinator.Attendance{Group: p.group, Generation: p.generation(), Attend: renew})
}

// attend is the join request for the coordinator.
func (p *pollParams) attend(newMember bool) group.Attend {
	return group.Attend{
		MemberID: p.member, New: newMember, Instance: p.instance, ClientID: p.clientID, Host: p.host, Session: p.session, Topics: p.topics,
	}
}

// knownTopics authorizes the topics, creates them if allowed, and rejects internal ones.
func (s *Server) knownTopics(r *http.Request, who *auth.Identity, groupID string, names []string) error {
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	mutations := quota.Mutations{Account: s.accountOf(r, who)}
	for _, name := range names {
		if err := s.authz.Require(who, auth.Read, authz.Topic(name)); err != nil {
			return err
		}
		if _, err := s.broker.Topic(name); err != nil && s.queues != nil {
			if _, taken := s.queues.Lookup(groupID); taken { // the coordinator would reject the poll after the topic is created
				return coordinator.QueueNameError(groupID)
			}
		}
		t, err := s.resolveTopic(ctx, &mutations, name, s.authz.RequireCreate(who, name) == nil)
		if err == nil && t.Internal {
			err = problem.Errorf(problem.CodeReservedTopic, "topic %s is internal and cannot be consumed by a group", problem.Clip(name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxJoinWait limits one wait for an assignment, so that a node that shuts down responds soon.
const maxJoinWait = 2 * time.Second

// poll commits the ack, joins the group and reads the member's assignment. If the group
// rebalances during the wait for records, it joins again.
func (s *Server) poll(w http.ResponseWriter, r *http.Request, p *pollParams) error {
	ctx := r.Context()
	deadline := s.now().Add(p.Wait)
	acks, attend := s.acked(p.ack), p.attend(p.newMember)
	member := authz.Lease{Who: middleware.Identity(w), Op: auth.Read, On: auth.Resource{Type: auth.Group, Name: p.group}}
	if err := s.authorizeAcks(member.Who, p, acks); err != nil {
		return err
	}
	if slices.ContainsFunc(acks, func(a coordinator.Acked) bool { return s.passesRewind(a.TopicPartition, a.AsOf, a.Offset) }) {
		p.ack.Generation = beforeTakeover
	}
	for {
		if err := member.Check(s.authz); err != nil {
			return err
		}
		seat, err := s.groups.Attend(ctx, coordinator.Attendance{
			Group: p.group, Acks: acks, Generation: p.generation(), SkipsHistory: p.Latest || p.Time >= 0,
			Wait: min(max(deadline.Sub(s.now()), 0), maxJoinWait), Attend: attend,
		})
		if err == nil {
			p.ackCommitted = p.ackCommitted || len(acks) > 0
			err = s.authorizeAssignment(&member, p, &seat)
		}
		// A client that leaves abandons its poll. If that joined again, its partitions would be idle for a session.
		left := attend.Continued && errors.Is(err, group.ErrUnknownMember)
		if left || err != nil && p.ackCommitted { // the next poll gets the error
			_, err = s.serveAssignment(w, r, p, &coordinator.Seat{}, deadline)
			return err
		}
		if err != nil {
			return p.fenced(err)
		}
		acks, attend.New, attend.Continued = nil, false, true
		if seat.Generation == 0 && deadline.After(s.now()) && !s.reads.Draining() {
			continue
		}
		served, err := s.serveAssignment(w, r, p, &seat, deadline)
		if served || err != nil {
			return err
		}
	}
}

// generation is that of the ack, or -1.
func (p *pollParams) generation() int32 {
	if p.ack == nil {
		return -1
	}
	return p.ack.Generation
}

// fenced turns the error of a late ack into a problem. It does not matter to the member
// whether the group has removed it or has only rebalanced.
func (p *pollParams) fenced(err error) error {
	if p.ack != nil && (errors.Is(err, group.ErrIllegalGeneration) || errors.Is(err, group.ErrUnknownMember)) {
		why := "the ack belongs to generation " + strconv.Itoa(int(p.ack.Generation)) + " and the group has rebalanced since"
		if p.ack.Generation == beforeTakeover {
			why = "the ack is from before the promotion of this cluster, or covers records that were lost when the log was rewound"
		}
		return &problem.Error{Code: problem.CodeFencedGeneration, Cause: err, Detail: why + ": poll without ack; " +
			"unacknowledged records are redelivered to the partition's new owner"}
	}
	return err
}

// acked returns the offsets that an ack commits, without those of deleted topics.
func (s *Server) acked(ack *group.Ack) (list []coordinator.Acked) {
	if ack == nil {
		return nil
	}
	for _, n := range ack.Next {
		t, err := s.broker.TopicByID(server.TopicID(n.Topic))
		if err != nil {
			continue
		}
		list = append(list, coordinator.Acked{
			TopicPartition: group.TopicPartition{Topic: t.Name, Partition: n.Partition},
			From:           n.From, Offset: n.Offset, TopicID: n.Topic, AsOf: max(ack.AsOf, group.BeforeRewinds),
		})
	}
	return list
}

// serveAssignment responds with records of the assigned partitions, or with none at the deadline
// or without a generation. It returns false if the group has rebalanced and nothing was sent.
func (s *Server) serveAssignment(
	w http.ResponseWriter, r *http.Request, p *pollParams, seat *coordinator.Seat, deadline time.Time,
) (served bool, err error) {
	g := s.newGroupPage(r.Context(), w, p, seat)
	defer g.release()
	if seat.Generation != 0 {
		err = g.fill(r.Context(), deadline)
	}
	switch {
	case generationEnded(err), errors.Is(err, read.ErrRebalanced):
		return false, nil
	case p.newMember && errors.Is(err, budget.ErrFull):
		// Without its id, the client would join again, and this member would block the group until its session ends.
	case err != nil && !g.hasRecords && !p.ackCommitted:
		return false, s.readProblem(err)
	}
	// An error after the first record, or after the ack was committed, is left to the next
	// poll: a problem would say that nothing was applied.
	g.finish()
	return true, nil
}

func generationEnded(err error) bool {
	return errors.Is(err, group.ErrRebalance) || errors.Is(err, group.ErrIllegalGeneration) || errors.Is(err, group.ErrUnknownMember)
}

// maxWatch limits one wait for a rebalance, because each also checks the topics for new partitions.
const maxWatch = 10 * time.Second

// rebalanceWatch waits for the group's next generation during a poll, and keeps the member's session alive.
type rebalanceWatch struct {
	rebalanced chan struct{} // closed when the generation has ended, or the watch has failed
	err        error         // of a failure; set before rebalanced is closed
	cancel     context.CancelFunc
	done       chan struct{}
}

func (s *Server) watchRebalance(ctx context.Context, p *pollParams, seat *coordinator.Seat) *rebalanceWatch {
	ctx, cancel := context.WithCancel(ctx)
	rw := &rebalanceWatch{rebalanced: make(chan struct{}), cancel: cancel, done: make(chan struct{})}
	h := group.Heartbeat{MemberID: p.member, Generation: seat.Generation}
	go func() {
		defer close(rw.done)
		for ctx.Err() == nil {
			err := s.groups.Watch(ctx, p.group, h, min(p.session/3, maxWatch))
			if err == nil || ctx.Err() != nil {
				continue
			}
			if !generationEnded(err) {
				rw.err = err
			}
			close(rw.rebalanced)
			return
		}
	}()
	return rw
}

// cause replaces read.ErrRebalanced with the watch's own error, if it has failed.
func (rw *rebalanceWatch) cause(err error) error {
	if errors.Is(err, read.ErrRebalanced) && rw.err != nil {
		return rw.err
	}
	return err
}

// stop ends the watch and waits for its goroutine.
func (rw *rebalanceWatch) stop() {
	rw.cancel()
	<-rw.done
}
