package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// minFetchMemory is how many bytes a fetch reserves for its response when memory is scarce. If the first batch that the
// fetch reads is larger, it reserves the size of that batch instead.
const minFetchMemory = 1 << 20

// A node logs this many fetches of deleted offsets at once, and then one in each interval.
const (
	trimWarningBurst    = 20
	trimWarningInterval = 10 * time.Second
)

// mirrorClientID is the client ID of Chronik's mirrors, which report their own gaps.
const mirrorClientID = "chronik-mirror"

// The first versions of Fetch that have each feature.
const (
	fetchSessions  = 7
	fetchFlexible  = 12
	fetchTopicIDs  = 13
	fetchEndpoints = 16
)

// fetchKey identifies a partition as the request does: by topic name, or by topic id from version 13.
type fetchKey struct {
	name  string
	id    server.TopicID
	index int32
}

// fetchPart is a partition in a fetch request or fetch session.
type fetchPart struct {
	fetchKey
	offset       int64
	maxBytes     int32
	currentEpoch int32 // the leader epoch that the client knows, or -1
	lastEpoch    int32 // the epoch of the last record that the client fetched, or -1
	// The offsets that were last sent to the session's client, or -1 if none were sent.
	highWatermark, logStart int64
	// authCode caches the result of authorizing the partition for the identity authorizedAs.
	authorizedAs *authState
	authCode     int16
}

// fetchResult is the result of reading one partition.
type fetchResult struct {
	code      int16
	offsets   partition.Offsets
	batches   []byte
	stream    *plog.Stream // if not nil, supplies the batches while they are sent
	aborted   []plog.AbortedTransaction
	diverging *partition.EpochEnd
	leader    leader
	// preferred is the node that the consumer should fetch from next, or 0 for none. redirected is set if this node is
	// the leader and preferred is a follower.
	preferred  server.NodeID
	redirected bool
	// remote is set if the records are being downloaded from the object store, or that has failed.
	remote bool
	// trimmed is set if the requested offset is below the log start.
	trimmed *server.OffsetTrimmedError
}

// immediate reports whether the result must be sent without waiting for records. A failure of the object
// store is not, because clients would retry it without a pause.
func (r *fetchResult) immediate() bool {
	return r.code != codeNone && !r.remote || r.diverging != nil || r.redirected
}

// size returns the total size of the batches in bytes.
func (r *fetchResult) size() int {
	if r.stream != nil {
		return r.stream.Size()
	}
	return len(r.batches)
}

// next returns the offset after the last batch, or from if there are no batches.
func (r *fetchResult) next(from int64) int64 {
	if r.stream != nil {
		return r.stream.Next()
	}
	return endOf(r.batches, from)
}

// drop discards the batches and closes their stream.
func (r *fetchResult) drop() {
	if r.stream != nil {
		r.stream.Close()
	}
	r.batches, r.stream, r.aborted = nil, nil, nil
}

// fetch is a Fetch request in progress.
type fetch struct {
	k           *Listener
	call        *call
	tracer      trace.Tracer // nil if the request is not sampled
	replica     bool         // the client claims to be a replica
	oldMirror   bool         // the client is a mirror that would drop erasure markers
	rack        string       // the consumer's rack; empty if it may not read from followers
	throttled   int32        // the throttle time of the response, in milliseconds
	version     int16
	isolation   partition.Isolation
	minBytes    int
	maxBytes    int
	wait        time.Duration
	context     fetchContext
	results     []fetchResult   // results[i] is the result for context.parts[i]
	reserved    int64           // bytes reserved in the memory pool for responses
	bytes       int             // total size of the results
	immediate   bool            // some result must be sent without waiting
	progress    []fetchProgress // one entry for each of context.parts; set while the request waits
	targetBytes int             // the number of bytes that the request waits for
}

// fetchProgress records how much data a waiting fetch has found in a partition.
type fetchProgress struct {
	next  int64 // the offset after the last batch that is counted in bytes
	bytes int
}

// handleFetch handles Fetch. It responds when MinBytes are available, a partition has an error,
// or MaxWaitMillis has passed. It does not poll: the partitions wake it when they change.
func handleFetch(ctx context.Context, c *call, out *output) error {
	req := c.req.(*kmsg.FetchRequest)
	k := c.frame.c.k
	f := &fetch{
		k: k, call: c, replica: req.ReplicaID >= 0 || req.ReplicaState.ID >= 0, version: c.version, minBytes: int(req.MinBytes),
		maxBytes: c.allowance(consumerByteRate, min(int(max(req.MaxBytes, 1)), k.limits.FetchBytes)),
		wait:     min(time.Duration(max(req.MaxWaitMillis, 0))*time.Millisecond, k.limits.Idle/2),
	}
	f.rack, f.tracer = f.rackOf(req), telemetry.Sample(k.tracer)
	if c.clientID == mirrorClientID {
		f.oldMirror = true
		req.UnknownTags.Each(func(tag uint32, _ []byte) { f.oldMirror = f.oldMirror && tag != server.StandbyTag })
	}
	if req.IsolationLevel == int8(partition.ReadCommitted) {
		f.isolation = partition.ReadCommitted
	}
	if c.rejected = c.farOverQuota(consumerByteRate); c.rejected { // as in Kafka, the response has no records
		f.maxBytes = 0
	}
	f.minBytes = min(f.minBytes, f.maxBytes)
	code := k.sessions.open(req, &f.context, c.principal())
	defer f.context.close()
	if code != codeNone {
		f.throttled = c.throttle()
		f.encode(ctx, out, code)
		return nil
	}
	if err := f.run(ctx); err != nil {
		f.release()
		return err
	}
	f.reportIsolation()
	f.warnTrimmed()
	f.releaseUnused()
	c.frame.c.redirects.note(f.context.parts, f.results)
	out.reserved, f.reserved = f.reserved, 0
	c.throttleTime = c.addUsage(consumerByteRate, f.bytes) // the size is known only after the wait
	f.throttled = c.throttle()
	if f.bytes > 0 {
		c.span = f.trace(ctx, c.clientID)
	}
	f.encode(ctx, out, codeNone)
	return nil
}

// warnTrimmed logs the partitions in which the consumer has asked for deleted offsets. It then resets and commits
// its position, usually before a scrape of chronik_group_missed_offsets can see the gap.
func (f *fetch) warnTrimmed() {
	if f.replica || f.call.clientID == mirrorClientID {
		return
	}
	for i, p := range f.context.parts {
		trimmed := f.results[i].trimmed
		if trimmed == nil || p.offset < 0 || !f.k.trimWarnings.Allow() {
			continue
		}
		topic, _ := f.k.topicOf(&p.fetchKey) // the name is empty if the topic was just deleted
		f.k.log.Warn("a Kafka consumer has fetched deleted offsets", "client", f.call.frame.c.nc.RemoteAddr().String(),
			"client_id", f.call.clientID, "topic", topic, "partition", p.index, "offset", p.offset, "log_start_offset", trimmed.LogStart)
	}
}

// trace records the spans of a response that contains records, and returns the span of the response
// itself. Empty responses are not traced, because idle consumers cause an endless series of them.
func (f *fetch) trace(ctx context.Context, client string) (sc trace.SpanContext) {
	ctx, end := telemetry.StartFetch(ctx, f.tracer, client)
	if end == nil {
		return sc
	}
	defer end()
	for i, p := range f.context.parts {
		name, err := f.k.topicOf(&p.fetchKey)
		if err != nil || len(f.results[i].batches) == 0 {
			continue
		}
		at := telemetry.ReceivedAt{Topic: name, Partition: p.index, Offset: p.offset}
		if t, err := f.k.broker.Topic(name); err == nil {
			at.MaxDecompressed = f.k.broker.TopicLimits(t).MaxDecompressed
		}
		telemetry.Batches(ctx, f.tracer, at, f.results[i].batches)
	}
	return trace.SpanContextFromContext(ctx)
}

// run reads the partitions, and waits for more data until the response is ready or the wait times out.
func (f *fetch) run(ctx context.Context) error {
	f.results = make([]fetchResult, len(f.context.parts))
	if err := f.gather(ctx); err != nil || f.ready() || f.wait <= 0 {
		return err
	}
	wake := make(chan struct{}, 1)
	for _, p := range f.context.parts {
		name, err := f.k.topicOf(&p.fetchKey)
		if err != nil {
			continue // the next call of gather reports the error
		}
		if cancel, err := f.k.logs.Subscribe(name, p.index, wake); err == nil {
			defer cancel()
		}
	}
	timer := time.NewTimer(f.wait)
	defer timer.Stop()
	var permissionsChanged <-chan struct{}
	if client := f.call.frame.c.client; client != nil {
		permissionsChanged = client.changed
	}
	for {
		// Check before the first wait too: records that arrived before Subscribe send no signal.
		gather, err := f.shouldGather(ctx)
		if err == nil && gather {
			err = f.gather(ctx)
		}
		if err != nil || gather && f.ready() {
			return err
		}
		f.release()
		select {
		case <-wake:
			continue
		case <-permissionsChanged: // a revoked permission must be reported immediately
			if err := f.gather(ctx); err != nil || f.ready() {
				return err
			}
			continue
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
		case <-f.k.broker.Draining():
		}
		return f.gather(ctx)
	}
}

// ready reports whether the gathered results should be sent without waiting any longer.
func (f *fetch) ready() bool {
	if f.immediate || f.bytes >= f.minBytes || len(f.results) == 0 {
		return true
	}
	f.countAvailable()
	return f.availableBytes() >= f.targetBytes
}

// countAvailable records in f.progress how many bytes each partition has for this fetch. If a partition has more
// records than were read, it counts as having reached its limit, maxBytes.
func (f *fetch) countAvailable() {
	f.targetBytes = min(f.minBytes, int(f.reserved))
	f.progress = make([]fetchProgress, len(f.results))
	for i, p := range f.context.parts {
		r, c := &f.results[i], &f.progress[i]
		c.next, c.bytes = r.next(p.offset), r.size()
		end := r.offsets.HighWatermark
		if f.isolation == partition.ReadCommitted {
			end = min(end, r.offsets.LastStable)
		}
		if c.next < end && !r.remote {
			c.bytes = max(c.bytes, int(p.maxBytes))
		}
	}
}

// availableBytes returns the size that the response would have, according to f.progress.
func (f *fetch) availableBytes() (n int) {
	for i, p := range f.context.parts {
		n += min(f.progress[i].bytes, int(max(p.maxBytes, 1)))
	}
	return n
}

// shouldGather reports whether enough data may have arrived to build the response. It reads only the records that
// f.progress has not counted yet. Otherwise a waiting fetch would reread all its records after every append.
func (f *fetch) shouldGather(ctx context.Context) (bool, error) {
	have := f.availableBytes()
	if have == 0 {
		return true, nil // gather is just as cheap, because there are no earlier records to reread
	}
	if err := f.acquire(ctx, minFetchMemory); err != nil {
		return false, err
	}
	defer f.release()
	for i, p := range f.context.parts {
		c, limit, r := &f.progress[i], int(max(p.maxBytes, 1)), fetchResult{}
		rest := *p
		rest.offset, rest.lastEpoch = c.next, -1
		f.read(ctx, &rest, &r, min(limit-c.bytes, f.targetBytes-have))
		if r.immediate() {
			return true, nil
		}
		had := min(c.bytes, limit)
		c.next, c.bytes = r.next(c.next), c.bytes+r.size()
		r.drop()
		have += min(c.bytes, limit) - had
	}
	return have >= f.targetBytes, nil
}

// endOf returns the offset after the last of the batches, or from if there are none.
func endOf(batches []byte, from int64) int64 {
	for len(batches) > 0 {
		h, err := record.ParseHeader(batches)
		if err != nil || h.Size() > len(batches) {
			return from // the client will detect the malformed batch
		}
		from, batches = h.NextOffset(), batches[h.Size():]
	}
	return from
}

// gather reserves memory and reads every partition in order. If the first batch is larger than
// the reservation, it waits for enough memory and reads again.
func (f *fetch) gather(ctx context.Context) error {
	for minimum := int64(minFetchMemory); ; minimum = int64(f.bytes) {
		if err := f.acquire(ctx, minimum); err != nil {
			return err
		}
		f.readAll(ctx)
		if int64(f.bytes) <= f.reserved || f.reserved == f.k.limits.InFlightBytes {
			return nil
		}
	}
}

func (f *fetch) readAll(ctx context.Context) {
	f.bytes, f.immediate = 0, false
	left := min(f.maxBytes, int(f.reserved))
	for i, p := range f.context.parts {
		r := &f.results[i]
		*r = fetchResult{leader: leader{id: -1, epoch: -1}}
		f.read(ctx, p, r, left)
		if f.bytes > 0 && r.size() > left {
			r.drop() // only the first batch of a response may exceed the limit (KIP-74)
			if f.bytes >= left {
				left = 0 // skip the remaining partitions, whose batches are unlikely to fit
			}
		}
		f.bytes += r.size()
		left -= r.size()
		f.immediate = f.immediate || r.immediate()
	}
}

// acquire reserves memory for the response. It takes maxBytes if that much is free. Otherwise it waits for only minimum
// bytes, so that this fetch can proceed even while slow clients hold most of the memory.
func (f *fetch) acquire(ctx context.Context, minimum int64) error {
	f.release()
	want := min(max(int64(f.maxBytes), minimum), f.k.limits.InFlightBytes)
	minimum = min(minimum, want)
	if f.k.memory.responses.TryAcquire(want) {
		f.reserved = want
		return nil
	}
	if err := f.k.acquireMemory(ctx, f.k.memory.responses, minimum); err != nil {
		return err
	}
	f.reserved = minimum
	return nil
}

// release discards the results and releases the reserved memory.
func (f *fetch) release() {
	for i := range f.results {
		f.results[i].drop()
	}
	clear(f.results)
	if f.reserved > 0 {
		f.k.memory.responses.Release(f.reserved)
		f.reserved = 0
	}
}

// releaseUnused releases the reserved memory that the response does not need.
func (f *fetch) releaseUnused() {
	if spare := f.reserved - int64(f.bytes); spare > 0 {
		f.k.memory.responses.Release(spare)
		f.reserved -= spare
	}
}

// read reads partition p into r. left is the number of bytes that still fit in the response.
func (f *fetch) read(ctx context.Context, p *fetchPart, r *fetchResult, left int) {
	name, err := f.k.topicOf(&p.fetchKey)
	if err != nil {
		r.code = codeUnknownTopic
		if f.version >= fetchTopicIDs {
			r.code = codeUnknownTopicID
		}
		return
	}
	if r.code = f.authorize(p, name); r.code != codeNone {
		return
	}
	if r.code = f.k.checkLeaderEpoch(name, p.index, p.currentEpoch); r.code == codeNone {
		var served bool
		if served, err = f.readFollower(ctx, name, p, r, left); !served {
			err = f.readLeader(ctx, name, p, r, left)
		}
	}
	// The read can block, and then returns records that were written after a revocation.
	if code := f.authorize(p, name); code != codeNone {
		r.drop()
		*r = fetchResult{code: code, leader: leader{id: -1, epoch: -1}}
		return
	}
	if err != nil {
		*r = fetchResult{code: codeOf(err), remote: errors.Is(err, server.ErrObjectStoreUnavailable) || errors.Is(err, server.ErrObjectDamaged)}
		r.trimmed, _ = errors.AsType[*server.OffsetTrimmedError](err)
	}
	if r.code != codeNone {
		r.leader = f.k.leaderFor(name, p.index, r.code)
		f.returnToLeader(name, p, r)
	}
}

// readLeader reads a partition into r. It fails unless this node is the partition's leader.
func (f *fetch) readLeader(ctx context.Context, topic string, p *fetchPart, r *fetchResult, left int) (err error) {
	if f.k.ext.exclusion.LeaderInDoubt(topic, p.index) {
		return server.ErrNoLeader
	}
	if p.lastEpoch >= 0 {
		if r.diverging, r.code = diverging(f.k.logs.LeaderEpochEnd, topic, p); r.code != codeNone {
			return nil
		}
	}
	if r.diverging != nil || f.redirect(ctx, topic, p, r) || left <= 0 {
		r.offsets, err = f.k.logs.Offsets(topic, p.index)
		return err
	}
	return f.readRecords(ctx, f.k.logs.Read, topic, p, r, left)
}

// readFunc is Logs.Read or Followers.ReadReplica.
type readFunc func(context.Context, server.ReadRequest) (server.ReadResult, error)

// readRecords reads the batches of partition p into r. left is the number of bytes that still fit in the response.
func (f *fetch) readRecords(ctx context.Context, read readFunc, topic string, p *fetchPart, r *fetchResult, left int) error {
	found, err := f.readBatches(ctx, read, p, server.ReadRequest{
		Topic: topic, Partition: p.index, Offset: p.offset, Isolation: f.isolation, ListAborted: true, NonBlocking: true,
		MaxBytes: min(left, int(max(p.maxBytes, 1))), Stream: f.tracer == nil && !f.oldMirror, // tracing needs the records in memory
	})
	if f.oldMirror { // The check follows the read, because a topic gets its flags before the batches.
		if t, _ := f.k.broker.Topic(topic); f.k.broker.TopicLimits(t).Erases || f.k.broker.TopicLimits(t).Ends {
			return server.ErrKeysNotUpgraded
		}
	}
	r.offsets, r.batches, r.stream, r.aborted, r.remote = found.Offsets, found.Batches, found.Stream, found.Aborted, found.Downloading
	return err
}

// authorize returns an error code if the client may not read the partition. The result is
// cached in p, so later requests of the fetch session reuse it until the security data changes.
func (f *fetch) authorize(p *fetchPart, topic string) int16 {
	client := f.call.frame.c.client
	if client == nil {
		return codeNone
	}
	state, err := client.current()
	switch {
	case err != nil:
		return codeTopicForbidden
	case f.replica:
		f.call.denyOther("replicas fetch through the peer port only")
		return codeTopicForbidden
	case p.authorizedAs == state:
		return p.authCode
	}
	p.authorizedAs, p.authCode = state, codeNone
	if f.call.authorize(auth.Topic, topic) != nil {
		if p.authCode = codeTopicForbidden; p.name == "" && !f.call.allowedQuietly(auth.Describe, auth.Resource{Type: auth.Topic, Name: topic}) {
			p.authCode = codeUnknownTopicID
		}
	}
	return p.authCode
}

// topicOf returns the name of the topic that key identifies.
func (k *Listener) topicOf(key *fetchKey) (string, error) {
	if key.name != "" {
		return key.name, nil
	}
	t, err := k.broker.TopicByID(key.id)
	return t.Name, err
}

// checkLeaderEpoch compares the leader epoch that a client knows with the partition's current
// one (KIP-320). A negative epoch skips the comparison.
func (k *Listener) checkLeaderEpoch(topic string, p, known int32) int16 {
	info, err := k.broker.PartitionState(topic, p)
	switch {
	case err != nil:
		return codeOf(err)
	case known < 0 || known == info.LeaderEpoch:
		return codeNone
	case known < info.LeaderEpoch:
		return codeFencedLeaderEpoch
	}
	return codeUnknownLeaderEpoch
}

// diverging returns the point at which the client's log diverges from this one, or nil if it does not (KIP-595). It
// looks up the leader epoch of the last record that the client fetched. The logs diverge if this log lacks that epoch,
// or if the epoch ends here before the client's fetch offset.
func diverging(epochEnd func(topic string, p, epoch int32) (partition.EpochEnd, error), topic string, p *fetchPart,
) (*partition.EpochEnd, int16) {
	end, err := epochEnd(topic, p.index, p.lastEpoch)
	switch {
	case err != nil:
		return nil, codeOf(err)
	case end.Epoch < 0:
		return nil, codeOffsetOutOfRange
	case end.Epoch < p.lastEpoch || end.End < p.offset:
		return &end, codeNone
	}
	return nil, codeNone
}
