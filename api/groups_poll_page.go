package api

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// groupPage is the response to a poll. It implements read.Member.
type groupPage struct {
	page
	s      *Server
	p      *pollParams
	seat   *coordinator.Seat
	client readClient
	group  *read.GroupReader
	// retryAfter is how far the quota's delay exceeds the poll's wait. Nothing is read then.
	retryAfter time.Duration
}

func (s *Server) newGroupPage(ctx context.Context, w http.ResponseWriter, p *pollParams, seat *coordinator.Seat) *groupPage {
	setReadHeaders(w.Header())
	who, opts := middleware.Identity(w), p.Options
	g := &groupPage{s: s, p: p, seat: seat, client: readClient{s: s, who: who, account: quota.NewAccount(s.ledger, who, p.quotaClientID)}}
	g.scope, g.out = read.SeveralTopics, s.newResponse(w, response.JSON)
	opts.Memory = middleware.Memory(w)
	g.client.attach(&opts)
	g.client.attachDecoder(ctx, &opts, p.value)
	g.style = recordStyle{withTopic: true, form: p.value, decoder: s.decoderFor(ctx, g.out, p.value, opts.Decoder)}
	g.group = s.reads.NewGroupReader(p.group, g, opts)

	b := recordjson.AppendText(append(g.out.Buf.B, `{"member":`...), p.member)
	if seat.Generation > 0 {
		b = appendNumber(b, `,"generation":`, int64(seat.Generation))
	}
	b = append(b, `,"assignment":[`...)
	g.out.Buf.B = append(appendAssigned(b, seat.Assigned), `],"records":[`...)
	return g
}

// appendAssigned appends the elements of the field "assignment". Every poll repeats them, so
// each topic is encoded only once.
func appendAssigned(b []byte, list []coordinator.Assigned) []byte {
	var opening []byte
	for i := range list {
		a := &list[i]
		if i == 0 || a.Topic != list[i-1].Topic {
			opening = append(recordjson.AppendText(append(opening[:0], `{"topic":`...), a.Topic), `,"partition":`...)
		}
		if i > 0 {
			b = append(b, ',')
		}
		if b = strconv.AppendInt(append(b, opening...), int64(a.Partition), 10); a.Offset >= 0 {
			b = appendNumber(b, `,"offset":`, a.Offset)
		}
		b = append(b, '}')
	}
	return b
}

func (g *groupPage) release() {
	g.group.Close()
	g.out.Release()
	middleware.Memory(g.out.W).Hold(0) // the poll may go on to wait for a rebalance
}

// Commit implements read.Member.
func (g *groupPage) Commit(ctx context.Context, offsets []coordinator.Committed) error {
	by := coordinator.Committer{Group: g.p.group, MemberID: g.p.member, Generation: g.seat.Generation}
	return g.s.groups.Commit(server.IgnoreWrites(ctx), by, offsets)
}

// Retryable implements read.Member.
func (g *groupPage) Retryable(err error) bool { return g.s.retryable(err) }

// maxPartialWait limits a poll's wait while the start offset of some partition is unknown:
// the group misses what is written there before the next poll finds it.
const maxPartialWait = time.Second

// fill reads the assigned partitions, and waits for records until the deadline. An error
// says why there are none, or no more.
func (g *groupPage) fill(ctx context.Context, deadline time.Time) error {
	partial, err := g.group.Assign(ctx, g.seat)
	if err != nil {
		return err
	}
	if soon := g.s.now().Add(maxPartialWait); partial && soon.Before(deadline) {
		deadline = soon
	}
	if err := g.awaitQuota(ctx, deadline); err != nil || g.retryAfter > 0 {
		return err
	}
	g.group.Redeliver(ctx, g.p.ackPartitions, g.p.unacked)
	if complete, err := g.group.Fill(ctx); complete || err != nil {
		return err
	}
	if !g.hasRecords {
		if err := g.group.CommitPositions(ctx); err != nil {
			return err
		}
	}
	if deadline.After(g.s.now()) {
		watch := g.s.watchRebalance(ctx, g.p, g.seat)
		defer watch.stop()
		g.Idle()
		if err := g.awaitRecords(ctx, deadline, watch.rebalanced); err != nil && !g.out.Started {
			return watch.cause(err)
		}
	}
	if g.hasRecords {
		return nil
	}
	if err := g.group.Skipped(); err != nil || g.p.newMember { // a new member needs the response to learn its id
		return err
	}
	return g.group.Unstarted()
}

// awaitQuota waits until the client is within its quota, or sets retryAfter if that takes
// longer than the deadline. The member stays in its group meanwhile.
func (g *groupPage) awaitQuota(ctx context.Context, deadline time.Time) error {
	if delay := g.client.account.Wait(auth.ConsumerByteRate); delay > 0 {
		watch := g.s.watchRebalance(ctx, g.p, g.seat)
		defer watch.stop()
		left := max(deadline.Sub(g.s.now()), 0)
		g.retryAfter = max(delay-left, 0)
		member := g.client.authFor(auth.Resource{Type: auth.Group, Name: g.p.group})
		if err := g.s.pause(ctx, member, min(delay, left), watch.rebalanced); err != nil || g.retryAfter > 0 {
			return watch.cause(err)
		}
	}
	g.client.account.TakeTurn(auth.ConsumerByteRate)
	return nil
}

func (g *groupPage) awaitRecords(ctx context.Context, deadline time.Time, rebalanced <-chan struct{}) error {
	for {
		if readable, err := g.group.Await(ctx, deadline.Sub(g.s.now()), rebalanced); !readable || err != nil {
			return err
		}
		if complete, err := g.group.Fill(ctx); complete || err != nil {
			return err
		}
		if g.group.Skipped() != nil { // do not spin on records that cannot be read yet
			g.s.broker.AwaitLeader(ctx)
		}
	}
}

// finish completes the response.
func (g *groupPage) finish() {
	gaps := g.group.TakeGaps()
	b := g.appendMissed(append(g.out.Buf.B, ']'), gaps)
	if g.hasRecords || len(gaps) > 0 {
		ack := group.Ack{Group: g.p.group, MemberID: g.p.member, Generation: g.seat.Generation, AsOf: g.group.AsOf()}
		ack.Next, ack.Runs = g.group.Delivered()
		if o := g.s.ext.acks; o == nil || !o.OrderedAcks() {
			ack.Runs = nil
		}
		field := `,"ack":"`
		if !g.hasRecords { // released clients take "ack" to mean that there are records
			field = `,"missed_ack":"`
		}
		b = append(append(append(b, field...), g.s.signAck(&ack)...), '"')
	}
	if g.retryAfter > 0 {
		b = appendNumber(b, `,"retry_after_ms":`, (g.retryAfter + time.Millisecond - 1).Milliseconds())
	}
	g.out.Buf.B = append(b, "}\n"...)
	g.out.Finish()
}
