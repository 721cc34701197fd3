package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/queue"
)

// receiveBytes is the default of max_bytes.
const receiveBytes = 1 << 20

// receiver is one request for records of a queue.
type receiver struct {
	readClient
	queue   *queue.Queue
	request queue.ReceiveRequest

	records    []queue.Received
	results    []error       // of request.Acks
	retryAfter time.Duration // until the quota allows records, if that is longer than the wait
	revoked    error         // why the caller may no longer receive
	warnings   []string      // about the queue that this request has created
}

// receiveFromQueue implements POST /v1/queues/{queue}/receive.
func (s *Server) receiveFromQueue(w http.ResponseWriter, r *http.Request, name string) error {
	limits := recordjson.ReceiveLimits{
		Topics: queue.MaxTopics, Records: min(int64(s.limits.MaxReadRecords), recordjson.MaxReceipts),
		Bytes: min(s.limits.MaxReadBytes, maxPollBytes), Wait: s.limits.MaxWait,
	}
	body, err := parseWorkerBody(w, r, func(b []byte) (recordjson.Receive, error) { return recordjson.ParseReceive(b, limits) })
	if err != nil {
		return err
	}
	who := middleware.Identity(w)
	rc := &receiver{readClient: readClient{s: s, who: who, account: s.accountOf(r, who)}, request: body.ReceiveRequest}
	rc.request.MaxRecords = cmp.Or(body.MaxRecords, 1)
	rc.request.MaxBytes = int(rc.account.PageSize(cmp.Or(int64(body.MaxBytes), min(receiveBytes, limits.Bytes))))
	if rc.queue, rc.warnings, err = s.queueToReceiveFrom(r, who, name, body.Topics, body.Acks); err != nil {
		return err
	}
	rc.request.Worker = workerOf(r)
	admitResults(rc.account, rc.queue, rc.request.Acks)
	// After acknowledgements, an error is left to the next request: a problem would say that nothing was applied.
	if err := rc.receiveWithinBudget(r.Context(), middleware.Memory(w)); err != nil && len(rc.results) == 0 {
		return err
	}
	rc.respond(w, r, body.Value)
	return nil
}

// workerOf returns the name of a worker, which is only shown.
func workerOf(r *http.Request) string {
	if name := r.Header["Log-Worker"]; len(name) > 0 && name[0] != "" {
		return name[0]
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return cmp.Or(host, r.RemoteAddr)
}

// queueToReceiveFrom finds or creates a queue, and checks that the caller may read its topics.
func (s *Server) queueToReceiveFrom(
	r *http.Request, who *auth.Identity, name string, topics []string, acks []queue.ReceiptAck,
) (q *queue.Queue, warnings []string, err error) {
	q, err = s.readableQueue(r.Context(), who, name, topics, acks)
	switch unknown := errors.Is(err, queue.ErrUnknownQueue); {
	case unknown && len(topics) == 0:
		return nil, nil, problem.Errorf(problem.CodeUnknownQueue, `queue %s does not exist; to create it, add "topics":["TOPIC"] to the body`,
			problem.Quote(name))
	case unknown, err == nil && len(topics) > 0 && awaitsTopics(&q.Settings):
		var result queueResult
		result, err = s.configureQueue(r, who, queueRequest{name: name, byWorker: true}, func(current *queue.Settings) (queue.Settings, error) {
			settings := queue.Defaults(name)
			if current != nil {
				settings = *current
			}
			if awaitsTopics(&settings) { // unless another worker was faster
				settings.Topics = topics
			}
			return settings, nil
		})
		q, warnings = result.queue, result.warnings
	}
	if err == nil && !readsAll(q, topics) {
		err = problem.InvalidField("topics", "the queue reads [%s]: omit the field, or change the queue's topics with PATCH /v1/queues/{queue}",
			problem.Clip(strings.Join(q.Settings.Topics, ", ")))
	}
	return q, warnings, err
}

// readsAll reports whether a queue reads each of a worker's topics. It may have gained others since the worker was deployed.
func readsAll(q *queue.Queue, topics []string) bool {
	return !slices.ContainsFunc(topics, func(topic string) bool { return !slices.Contains(q.Settings.Topics, topic) })
}

// awaitsTopics reports whether a worker may choose a queue's topics. Kafka clients create queues
// without any. A push queue is excluded, because it would send the worker's records to its endpoint.
func awaitsTopics(s *queue.Settings) bool { return len(s.Topics) == 0 && s.Push == nil }

// receiveWithinBudget is receive for records that the response has memory for. It never waits for
// memory while it has records locked, or acknowledgements to apply, because locks would expire.
func (rc *receiver) receiveWithinBudget(ctx context.Context, memory *budget.Share) error {
	const recordOverhead = 512 // a queue.Received with its receipt
	deadline, need := time.Now().Add(rc.request.Wait), rc.request.MaxBytes
	for fits := false; ; {
		rc.request.Wait = max(time.Until(deadline).Round(time.Millisecond), 0)
		if len(rc.request.Acks) == 0 && !fits && memory.Full() {
			if err := memory.Wait(ctx, need); err != nil {
				return err
			}
			rc.request.Wait = 0 // it must not keep the memory while the queue is empty
		}
		if err := rc.receive(ctx); err != nil {
			return err
		}
		cost := rc.costOf(rc.records)
		need = cost + len(rc.records)*recordOverhead + min(cost, response.FlushSize)
		fits = memory.TryHold(need)
		if !fits {
			rc.Charge(-cost)
			rc.returnRecords(ctx, 0)
			rc.records = nil
		} else if len(rc.records) > 0 || rc.request.Wait > 0 || !time.Now().Before(deadline) {
			return nil
		}
		if len(rc.request.Acks) > 0 {
			return nil
		}
	}
}

// receive applies the acknowledgements and locks records.
func (rc *receiver) receive(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, rc.request.Wait+rc.s.limits.AppendTimeout)
	defer cancel()
	if rc.s.security == nil {
		err = rc.lock(ctx, rc.request)
	} else {
		err = rc.lockIfAllowed(ctx)
	}
	if len(rc.records) > 0 {
		http1.CheckClient(ctx)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		rc.returnRecords(ctx, 0)
		return err
	}
	if rc.s.security != nil {
		rc.Charge(rc.costOf(rc.records))
	}
	return nil
}

func (rc *receiver) costOf(records []queue.Received) (cost int) {
	for i := range records {
		cost += rc.Cost(&records[i].Record)
	}
	return cost
}

func (rc *receiver) lock(ctx context.Context, request queue.ReceiveRequest) (err error) {
	var results []error
	if rc.records, results, err = rc.s.queues.Receive(ctx, rc.queue, request); len(request.Acks) > 0 {
		rc.results = results
	}
	return err
}

// lockIfAllowed is lock under the caller's quota, for as long as the caller has the permissions.
func (rc *receiver) lockIfAllowed(ctx context.Context) error {
	request := rc.request
	kind, delay := auth.ConsumerByteRate, rc.account.Wait(auth.ConsumerByteRate)
	if rc.queue.Settings.ResultTTL > 0 { // Further jobs would write further results.
		if writing := rc.account.Charge(auth.ProducerByteRate, 0); writing > delay {
			kind, delay = auth.ProducerByteRate, writing
		}
	}
	if delay > 0 {
		if len(request.Acks) > 0 { // locks must not expire because of a quota
			rc.results, request.Acks = rc.s.queues.Ack(ctx, rc.queue, request.Acks), nil
		}
		if delay > request.Wait {
			if rc.retryAfter = delay; len(rc.results) == 0 { // a rejected request costs nothing
				rc.account.Charge(auth.RequestRate, -1)
			}
			return quota.Exceeded(kind, delay)
		}
		if err := rc.s.pause(ctx, rc.authFor(rc.group()), delay, nil); err != nil {
			return err
		}
		request.Wait -= delay
	}
	rc.account.TakeTurn(auth.ConsumerByteRate)
	stop := func() {}
	if request.Wait > 0 {
		ctx, stop = rc.untilRevoked(ctx)
	}
	err := rc.lock(ctx, request)
	stop()
	return cmp.Or(rc.authorize(), err)
}

func (rc *receiver) group() auth.Resource {
	return auth.Resource{Type: auth.Group, Name: rc.queue.Name}
}

// authorize checks the permissions again if the security data has changed. A denial is final,
// even if the permission is granted again.
func (rc *receiver) authorize() error {
	if rc.revoked == nil {
		rc.revoked = rc.Authorize(rc.group())
	}
	for _, topic := range rc.queue.Settings.Topics {
		if rc.revoked == nil {
			rc.revoked = rc.Authorize(auth.Resource{Type: auth.Topic, Name: topic})
		}
	}
	return rc.revoked
}

// untilRevoked returns a context that ends when authorize fails. The caller must not call
// authorize itself before stop has returned.
func (rc *receiver) untilRevoked(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	changed, done := make(chan struct{}, 1), make(chan struct{})
	unwatch := rc.Watch(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	go func() {
		defer close(done)
		defer cancel()
		for rc.authorize() == nil {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() {
		unwatch()
		cancel()
		<-done
	}
}

// returnRecords unlocks the records from an index on, which the client will not get, without counting a delivery.
func (rc *receiver) returnRecords(ctx context.Context, from int) {
	rest := rc.records[from:]
	if len(rest) == 0 {
		return
	}
	acks := make([]queue.ReceiptAck, len(rest))
	for i := range rest {
		acks[i] = queue.ReceiptAck{Receipt: rest[i].Receipt, Outcome: queue.Outcome{Action: queue.Return}}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rc.s.limits.AppendTimeout)
	defer cancel()
	rc.s.queues.Ack(ctx, rc.queue, acks) // after a failure, the locks expire
	rc.records = rc.records[:from]
}

func (rc *receiver) respond(w http.ResponseWriter, r *http.Request, form recordjson.ValueForm) {
	setReadHeaders(w.Header())
	pg := page{out: rc.s.newAckResponse(w, rc.request.Acks, rc.results)}
	defer pg.out.Release()
	buf := pg.out.Buf
	buf.B = append(buf.B, `{"records":[`...)
	if !rc.writeRecords(r.Context(), &pg, form) {
		return
	}
	if buf.B = append(buf.B, ']'); len(rc.results) > 0 {
		buf.B = appendAckResults(append(buf.B, ','), w, r, rc.request.Acks, rc.results)
	}
	if rc.retryAfter > 0 {
		buf.B = appendNumber(buf.B, `,"retry_after_ms":`, (rc.retryAfter + time.Millisecond - 1).Milliseconds())
	}
	if len(rc.warnings) > 0 {
		list, _ := json.Marshal(rc.warnings) // strings cannot fail
		buf.B = append(append(buf.B, `,"warnings":`...), list...)
	}
	buf.B = append(buf.B, "}\n"...)
	pg.out.Finish()
}

// writeRecords returns false if the client is disconnected. The queue has applied max_bytes to the
// stored records, so those that exceed it once they are decoded return to the queue.
// So do those for which the node has no memory.
func (rc *receiver) writeRecords(ctx context.Context, pg *page, form recordjson.ValueForm) bool {
	var decoder *responseDecoder
	if form == recordjson.Decoded {
		lock := cmp.Or(rc.request.Lock, rc.queue.Settings.Lock)
		wait, cancel := context.WithTimeout(ctx, min(lock/4, time.Second)) // an expired lock would count as a failed delivery
		defer cancel()
		decoder = rc.s.decoderFor(wait, pg.out, form, rc.s.newDecoder(ctx, rc.who))
	}
	buf, size := pg.out.Buf, 0
	for i := range rc.records {
		rec, b := &rc.records[i], buf.B
		if i > 0 {
			b = append(b, ',')
		}
		before, fits := len(b), true
		if decoder == nil {
			b = recordjson.AppendTopicRecord(b, rec.Topic, rec.Partition, &rec.Record, form == recordjson.Embedded)
		} else if fits = size < rc.request.MaxBytes; fits {
			key, value, err := decoder.reserve(rec.Topic, &rec.Record, true)
			b, fits = recordjson.AppendDecoded(b, rec.Topic, rec.Partition, &rec.Record, key, value), err == nil
		}
		if !fits {
			rc.Charge(-rc.costOf(rc.records[i:]))
			rc.returnRecords(ctx, i)
			break
		}
		buf.B = recordjson.AppendDelivery(b, rec)
		if size += len(buf.B) - before; !pg.EndRound() {
			return false
		}
	}
	return true
}
