package api

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// postPoll implements POST /v1/groups/{group}/poll.
func (s *Server) postPoll(w http.ResponseWriter, r *http.Request) {
	quota := s.accountOf(r, middleware.Identity(w))
	rejection := quota.AdmitRequest("")
	p, err := s.readPoll(w, r)
	if rejection != nil {
		if err == nil {
			s.keepMember(r.Context(), middleware.Identity(w), p)
		}
		err = rejection
	}
	if err == nil {
		p.maxBytes = quota.PageSize(p.maxBytes)
		err = s.knownTopics(r, middleware.Identity(w), p.topics)
	}
	if err == nil {
		err = s.poll(w, r, p)
	}
	if err != nil {
		problem.Write(w, r, err)
	}
}

// keepMember renews the session of a member whose poll a quota rejects, as Kafka's heartbeats
// are exempt from quotas. It commits nothing and adds no member. Errors are left to the next poll.
func (s *Server) keepMember(ctx context.Context, who *auth.Identity, p *pollParams) {
	if p.fresh {
		return
	}
	ctx, cancel := context.WithTimeout(server.IgnoreWrites(ctx), maxSeatWait)
	defer cancel()
	err := s.groups.Watch(ctx, p.group, group.Heartbeat{MemberID: p.member, Generation: p.generation()}, 0)
	// Only an ack names the generation. Without one, this error says that the member exists, and
	// it may attend: it has no records in progress that joining the next generation would fence.
	if p.ack != nil || !errors.Is(err, group.ErrIllegalGeneration) {
		return
	}
	for _, name := range p.topics {
		if s.need(who, auth.Read, aTopic(name)) != nil {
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

// attend is what a poll tells its group.
func (p *pollParams) attend(fresh bool) group.Attend {
	return group.Attend{
		MemberID: p.member, New: fresh, Instance: p.instance, ClientID: p.clientID, Host: p.host, Session: p.session, Topics: p.topics,
	}
}

// knownTopics makes sure that the topics exist and are the clients'.
func (s *Server) knownTopics(r *http.Request, who *auth.Identity, names []string) error {
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	quota := quota.Mutations{Account: s.accountOf(r, who)}
	for _, name := range names {
		if err := s.need(who, auth.Read, auth.Resource{Type: auth.Topic, Name: name}); err != nil {
			return err
		}
		t, err := s.resolveTopic(ctx, &quota, name, s.needCreate(who, name) == nil)
		if err == nil && t.Internal {
			err = problem.New(problem.CodeReservedTopic, "topic %s is internal and cannot be consumed by a group", problem.Clip(name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxSeatWait bounds one wait for a seat: a node that shuts down answers soon.
const maxSeatWait = 2 * time.Second

// poll seats the member, then reads what it was assigned. While there is
// nothing to read it waits, and takes another seat when the group rebalances.
func (s *Server) poll(w http.ResponseWriter, r *http.Request, p *pollParams) error {
	ctx := r.Context()
	deadline := s.now().Add(p.wait)
	acks, fresh := s.acked(p.ack), p.fresh
	member := license{who: middleware.Identity(w), op: auth.Read, on: auth.Resource{Type: auth.Group, Name: p.group}}
	if err := s.authorizeAcks(member.who, p, acks); err != nil {
		return err
	}
	for {
		if err := member.holds(s); err != nil {
			return err
		}
		seat, err := s.groups.Attend(ctx, coordinator.Attendance{
			Group: p.group, Acks: acks, Generation: p.generation(),
			Wait: min(max(deadline.Sub(s.now()), 0), maxSeatWait), Attend: p.attend(fresh),
		})
		if err == nil {
			p.committed = p.committed || len(acks) > 0
			err = s.authorizeSeat(&member, p, &seat)
		}
		if err != nil && p.committed { // the next poll meets the error
			return s.answerUnseated(w, p)
		}
		if err != nil {
			return p.fenced(err)
		}
		acks, fresh = nil, false
		if seat.Generation == 0 && deadline.After(s.now()) && !s.drains() {
			continue
		}
		served, err := s.serveSeat(w, r, p, &seat, deadline)
		if served || err != nil {
			return err
		}
	}
}

// answerUnseated answers without records: the member has no seat now.
func (s *Server) answerUnseated(w http.ResponseWriter, p *pollParams) error {
	g := newGroupPage(s, w, p, &coordinator.Seat{})
	defer g.release()
	g.finish()
	return nil
}

// generation is the one that is acknowledged in.
func (p *pollParams) generation() int32 {
	if p.ack == nil {
		return -1
	}
	return p.ack.Generation
}

// fenced says what an ack that came too late means: to the member it is the
// same whether the group knows it no more or only has moved on.
func (p *pollParams) fenced(err error) error {
	if p.ack != nil && (errors.Is(err, group.ErrIllegalGeneration) || errors.Is(err, group.ErrUnknownMember)) {
		return &problem.Error{Code: problem.CodeFencedGeneration, Cause: err, Detail: "the ack belongs to generation " +
			strconv.Itoa(int(p.ack.Generation)) + " and the group has rebalanced since: poll without ack; " +
			"unacknowledged records are redelivered to the partition's new owner"}
	}
	return err
}

// drains tells whether the node begins to shut down.
func (s *Server) drains() bool {
	select {
	case <-s.broker.Draining():
		return true
	default:
		return false
	}
}

// acked is what an ack acknowledges. A topic that was deleted has nothing any
// more that could be.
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
			From:           n.From, Offset: n.Offset, TopicID: n.Topic,
		})
	}
	return list
}

// serveSeat answers with records of the seat's partitions, or without any when
// the time is up. It returns false when there is another seat to be had.
func (s *Server) serveSeat(
	w http.ResponseWriter, r *http.Request, p *pollParams, seat *coordinator.Seat, deadline time.Time,
) (served bool, err error) {
	g := newGroupPage(s, w, p, seat)
	defer g.release()
	if seat.Generation == 0 {
		g.finish()
		return true, nil
	}
	err = g.fill(r.Context(), deadline)
	switch {
	case seatLost(err), errors.Is(err, errSeatMoved):
		return false, nil
	case err != nil && !g.started && !p.committed:
		return false, err
	}
	// An error after the first record, or after the ack was committed, is left
	// to the next poll: an answer must not say that nothing was done.
	g.finish()
	return true, nil
}

// maxUnplaced bounds the wait for records while the place of others can't be
// known: what is written before the next poll asks for it again is not seen.
const maxUnplaced = time.Second

// fill takes the seat's records, waiting for some. The error tells why there
// are none, or no more.
func (g *groupPage) fill(ctx context.Context, deadline time.Time) error {
	if err := g.open(ctx); err != nil {
		return err
	}
	if soon := g.s.now().Add(maxUnplaced); g.unplaced != nil && soon.Before(deadline) {
		deadline = soon
	}
	if over, err := g.rest(ctx, deadline); over || err != nil {
		return err
	}
	g.again(ctx)
	if err := g.gather(ctx); err != nil || g.enough() {
		return err
	}
	if !g.started {
		if err := g.passOver(ctx); err != nil {
			return err
		}
	}
	if deadline.After(g.s.now()) {
		moved := g.s.watchSeat(ctx, g.p, g.seat)
		defer moved.stop()
		g.out.ClearDeadline()
		if err := g.wait(ctx, deadline, moved); err != nil && !g.out.Started {
			return moved.why(err)
		}
	}
	if g.started {
		return nil
	}
	return g.skipped
}

// rest waits while what the member has read is over its quota, and tells whether it
// still is when the time of the poll is up. The member stays in its group.
func (g *groupPage) rest(ctx context.Context, deadline time.Time) (over bool, err error) {
	if wait := g.feed.payer.Wait(auth.ConsumerByteRate); wait > 0 {
		moved := g.s.watchSeat(ctx, g.p, g.seat)
		defer moved.stop()
		left := max(deadline.Sub(g.s.now()), 0)
		g.throttled = max(wait-left, 0)
		if err := moved.why(g.license.pause(ctx, g.s, min(wait, left), moved.seat)); err != nil || wait > left {
			return wait > left, err
		}
	}
	g.feed.payer.TakeTurn(auth.ConsumerByteRate)
	return false, nil
}

// wait waits for records and takes them.
func (g *groupPage) wait(ctx context.Context, deadline time.Time, moved *seatWatch) error {
	for {
		more, err := g.await(ctx, deadline.Sub(g.s.now()), moved.seat)
		if err != nil || !more {
			return err
		}
		if err := g.gather(ctx); err != nil || g.enough() {
			return err
		}
		if g.skipped != nil { // there is something that can't be read for now
			g.s.broker.AwaitLeader(ctx)
		}
	}
}

// errSeatMoved ends a wait for records: the group rebalances.
var errSeatMoved = errors.New("the member's assignment has changed")

// seatLost tells that the group has moved on since the seat was taken.
func seatLost(err error) bool {
	return errors.Is(err, group.ErrRebalance) || errors.Is(err, group.ErrIllegalGeneration) ||
		errors.Is(err, group.ErrUnknownMember)
}

// maxWatch bounds one wait for a rebalance: each looks whether the topics have
// got partitions.
const maxWatch = 10 * time.Second

// seatWatch waits beside a poll for the group's next generation, and keeps the
// member alive.
type seatWatch struct {
	seat   chan struct{} // closed when there may be another seat
	err    error         // why there is none; set before seat is closed
	cancel context.CancelFunc
	done   chan struct{}
}

// watchSeat begins to watch.
func (s *Server) watchSeat(ctx context.Context, p *pollParams, seat *coordinator.Seat) *seatWatch {
	ctx, cancel := context.WithCancel(ctx)
	sw := &seatWatch{seat: make(chan struct{}), cancel: cancel, done: make(chan struct{})}
	h := group.Heartbeat{MemberID: p.member, Generation: seat.Generation}
	go func() {
		defer close(sw.done)
		for ctx.Err() == nil {
			err := s.groups.Watch(ctx, p.group, h, min(p.session/3, maxWatch))
			if err == nil || ctx.Err() != nil {
				continue
			}
			if !seatLost(err) {
				sw.err = err
			}
			close(sw.seat)
			return
		}
	}()
	return sw
}

// why is the error of a wait; errSeatMoved when there is another seat to be
// had.
func (sw *seatWatch) why(err error) error {
	if errors.Is(err, errSeatMoved) && sw.err != nil {
		return sw.err
	}
	return err
}

// stop ends the watch and waits for it.
func (sw *seatWatch) stop() {
	sw.cancel()
	<-sw.done
}
