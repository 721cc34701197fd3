package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/base/headertext"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxLetterWriters limits the partitions of a node that write dead letters at the same time, and
	// letterGroupBytes the letters that each has in flight.
	maxLetterWriters = 64
	letterGroupBytes = 1 << 20
	letterTimeout    = 5 * time.Second
	deadHeaderPrefix = "chronik-dead-"
	deadHeaders      = headertext.Group("chronik-dead")
	// letterOverhead exceeds what an append adds to a record. A traceback must not make a letter too large for its topic.
	letterOverhead = 1024
)

// letterAttempt is one attempt to write a dead letter.
type letterAttempt struct {
	delivery.Letter
	append  partition.RecordAppend
	pending *replica.Pending
	at      delivery.Location
	charged int // bytes, to the owner's quota
	err     error
}

// writeLetters writes dead letters until none is due.
func (p *ledPartition) writeLetters() {
	select {
	case p.l.letterSlots <- struct{}{}:
		defer func() { <-p.l.letterSlots }()
	case <-p.ctx.Done():
		return
	}
	if p.enter() != nil {
		return
	}
	for letters := p.state.TakeLetters(); len(letters) > 0; {
		var group []letterAttempt
		p.erasure.writingLetters.Lock()
		group, letters = p.prepareLetters(letters)
		settings := &p.queue.Settings
		topic := settings.DeadLetterTopic
		p.leave()
		p.appendLetters(settings, group)
		p.erasure.writingLetters.Unlock()
		if p.enter() != nil {
			return
		}
		for _, a := range group {
			if a.err == nil {
				p.state.LetterDone(a.Letter, a.at)
			} else {
				p.state.LetterFailed(a.Letter, fmt.Sprintf("cannot write the dead letter of offset %d to %s: %v", a.Offset, topic, a.err))
			}
		}
		p.endLetterWait()
	}
	p.lettering = false
	p.leave() // starts another goroutine if more letters are due, so that partitions take turns
}

// prepareLetters reads the records of the first letters.
func (p *ledPartition) prepareLetters(letters []delivery.Letter) (group []letterAttempt, rest []delivery.Letter) {
	stale := p.refreshMarkers()
	for size := 0; len(letters) > 0 && size < letterGroupBytes; letters = letters[1:] {
		a := letterAttempt{Letter: letters[0]}
		source, found, err := p.locate(a.Item)
		if err == nil && !found {
			p.anticipateSweep(a.Offset)
			p.state.Missing(a.Offset)
			continue
		}
		var r record.Record
		if err == nil {
			r, err = p.decode(source)
		}
		a.err = cmp.Or(stale, err)
		if a.err != nil {
			return append(group, a), letters[1:] // the read may have been slow, and the partition is locked
		}
		if e := &p.erasure; e.markers.covers(r.Key, e.swept-1) {
			a.err = errLetterWaits
		}
		a.append = p.letterOf(r, a.Letter)
		size += a.append.Size()
		group = append(group, a)
	}
	return group, letters
}

func (p *ledPartition) letterOf(r record.Record, letter delivery.Letter) partition.RecordAppend {
	if p.queue.Settings.omitsRecords() && r.Key != nil { // No erasure could find such a letter, so it has no worker's text.
		letter.Reason, letter.Traceback = omittedReason(letter.Reason), ""
	}
	headers := slices.DeleteFunc(r.Headers, func(h record.HeaderKV) bool {
		return h.Key == DeliverAtHeader || h.Key == partition.IdempotencyHeader || strings.HasPrefix(h.Key, deadHeaderPrefix)
	})
	added := append(originHeaders(p.id.Queue, p.jobID(r.Offset)),
		record.HeaderKV{Key: DeadDeliveriesHeader, Value: []byte(strconv.Itoa(letter.Count))},
		record.HeaderKV{Key: DeadReasonHeader, Value: []byte(strings.ToValidUTF8(letter.Reason, "\uFFFD"))})
	if letter.Traceback != "" {
		added = append(added, record.HeaderKV{Key: DeadTracebackHeader, Value: []byte(letter.Traceback)})
	}
	if p.l.o.ASCIIHeaders && p.l.catalog.entries.Allows(format.TextHeaders) {
		added = deadHeaders.Escape(added)
	}
	headers = append(headers, added...)
	if p.queue.Settings.omitsRecords() {
		r.Key, r.Value, headers = nil, nil, append(added, record.HeaderKV{Key: deadOmittedHeader, Value: []byte("true")})
	}
	if p.queue.Settings.hasKafkaLetters() {
		headers = append(headers, p.kafkaHeaders(r.Offset, letter)...)
	}
	// The key has no BodyHash, because another leader may repeat the letter with another reason. The
	// timestamp distinguishes records that had the same offset before and after an unclean election.
	key := fmt.Sprintf("dead-%x-%x-%d-%d-%d-%d-%d",
		p.queueID[:], p.id.TopicID[:], p.id.Index, p.origin.Generation, r.Offset, letter.Redrives, r.Timestamp)
	return partition.RecordAppend{
		Key: r.Key, Value: r.Value, Headers: headers, Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
		IdempotencyKey: key, Owner: partition.OwnerOf("Queue:" + p.id.Queue),
	}
}

// originHeaders identify the record of a dead letter.
func originHeaders(queue string, id JobID) []record.HeaderKV {
	return []record.HeaderKV{
		{Key: DeadQueueHeader, Value: []byte(queue)},
		{Key: DeadTopicHeader, Value: []byte(id.Topic)},
		{Key: DeadPartitionHeader, Value: strconv.AppendInt(nil, int64(id.Partition), 10)},
		{Key: DeadOffsetHeader, Value: strconv.AppendInt(nil, id.Offset, 10)},
	}
}

// appendLetters starts all appends before it waits, so that they share a sync. They are subject to
// the same rules as a write by the owner.
func (p *ledPartition) appendLetters(settings *Settings, group []letterAttempt) {
	if len(group) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, letterTimeout)
	defer cancel()
	broker, name := p.l.o.Cluster, settings.DeadLetterTopic
	account, limits, err := p.openLetterTopic(ctx, settings)
	var check RecordCheck
	if limits.Validation.Enabled() && p.l.o.Validator != nil {
		check, ctx = p.l.o.Validator(ctx, name, limits.Validation), server.SkipValidation(ctx)
	}
	for i := range group {
		a := &group[i]
		if a.err = cmp.Or(a.err, err); a.err != nil {
			continue
		}
		if a.append.Key == nil && limits.Compacted {
			a.append.Key = fmt.Appendf(nil, "%s/%d/%d", p.topic, p.id.Index, a.Offset)
		}
		if a.Traceback != "" && a.append.Size()+letterOverhead > limits.MaxMessageBytes {
			a.append.Headers = slices.DeleteFunc(a.append.Headers, func(h record.HeaderKV) bool { return h.Key == DeadTracebackHeader })
		}
		if check != nil {
			a.err = check(a.append.Key, a.append.Value, a.append.Headers)
		}
		if a.err == nil {
			a.err = account.admit(auth.ProducerByteRate, a.append.Size())
		}
		if a.err == nil {
			var placed server.Placed
			placed, a.pending, a.err = broker.Append(ctx, name, server.AnyPartition, a.append)
			a.at.Partition, a.charged = placed.Partition, a.append.Size()
		}
	}
	for i := range group {
		a := &group[i]
		if a.err == nil {
			var appended partition.Appended
			appended, a.err = a.pending.Wait(ctx)
			a.at.Offset = appended.Offset
		}
		if a.err != nil && a.charged > 0 { // or its retries would use up the quota
			account.charge(auth.ProducerByteRate, -a.charged)
		}
	}
}

// openLetterTopic checks that dead letters may be written now, and creates their topic if it is missing.
func (p *ledPartition) openLetterTopic(ctx context.Context, settings *Settings,
) (account letterAccount, limits server.TopicLimits, err error) {
	if !p.recentlyConfirmed() {
		// The locks of a replaced leader expire, although its successor may have stored their accepts.
		if err := p.confirmLeadership(ctx); err != nil {
			return account, limits, err
		}
	}
	if account, err = p.authorizeLetters(settings); err != nil {
		return account, limits, err
	}
	broker := p.l.o.Cluster
	topic, err := broker.Topic(settings.DeadLetterTopic)
	if errors.Is(err, server.ErrUnknownTopic) {
		if err = account.admit(auth.ControllerMutationRate, 1); err == nil {
			topic, _, err = broker.EnsureTopic(ctx, deadLetterSpec(settings.DeadLetterTopic))
		}
	}
	if err != nil {
		return account, limits, err
	}
	return account, broker.TopicLimits(topic), nil
}

// letterWait returns a channel that is closed when the next attempts to write dead letters have ended.
func (p *ledPartition) letterWait() <-chan struct{} {
	if p.lettersEnded == nil {
		p.lettersEnded = make(chan struct{})
	}
	return p.lettersEnded
}

func (p *ledPartition) endLetterWait() {
	if p.lettersEnded != nil {
		close(p.lettersEnded)
		p.lettersEnded = nil
	}
}

// readLetter restores a redriven record from its dead letter.
func (p *ledPartition) readLetter(it delivery.Item) (r record.Record, found bool, err error) {
	topic := p.queue.Settings.DeadLetterTopic
	if topic == "" {
		return r, false, nil
	}
	letter, found, err := p.locateIn(logName{topic, it.Letter.Partition}, it.Letter.Offset)
	if letterLogGone(err) || errors.Is(err, server.ErrOffsetBeyondEnd) {
		return r, false, nil
	}
	if errors.Is(err, errNotReadable) { // a new leader may lag, or the topic was created again
		ctx, cancel := context.WithTimeout(p.ctx, readRetry)
		defer cancel()
		if offsets, err := p.l.o.Cluster.Offsets(ctx, topic, it.Letter.Partition); err == nil && offsets.HighWatermark <= it.Letter.Offset {
			return r, false, nil
		}
	}
	if !found {
		return r, false, err
	}
	if r, err = p.decode(letter); err != nil || !isLetterOf(&r, p.queue, p.jobID(it.Offset)) {
		return r, false, err
	}
	r, found = restoreLetter(r, it.Offset, it.HasKey)
	return r, found && !p.erasure.markers.covers(r.Key, it.Offset), nil
}

// isLetterOf is false for the record at a letter's offset if the queue's dead-letter topic was replaced.
func isLetterOf(r *record.Record, q *Queue, id JobID) bool {
	headers := originHeaders(q.Name, id)
	if q.Subscriptions[id.Topic].Copied {
		headers = slices.DeleteFunc(headers, func(h record.HeaderKV) bool { return h.Key == DeadQueueHeader })
	}
	for _, want := range headers {
		same := func(h record.HeaderKV) bool {
			return h.Key == want.Key && deadHeaders.Text(r.Headers, h.Value) == string(want.Value)
		}
		if !slices.ContainsFunc(r.Headers, same) {
			return false
		}
	}
	return true
}

// restoreLetter turns a dead letter back into its record. It returns false if the letter has no copy of the record.
func restoreLetter(r record.Record, offset int64, hasKey bool) (_ record.Record, copied bool) {
	r.Offset, copied = offset, true
	added := false // the record's own headers come first
	r.Headers = slices.DeleteFunc(r.Headers, func(h record.HeaderKV) bool {
		own := strings.HasPrefix(h.Key, deadHeaderPrefix)
		added, copied = added || own, copied && h.Key != deadOmittedHeader
		return own || added && strings.HasPrefix(h.Key, kafkaHeaderPrefix)
	})
	if !hasKey {
		r.Key = nil
	}
	return r, copied
}

func letterLogGone(err error) bool {
	return errors.Is(err, server.ErrUnknownTopic) || errors.Is(err, server.ErrUnknownPartition)
}

// forgetDead forgets the dead and redriven records that retention has deleted from both topics.
func (p *ledPartition) forgetDead(ctx context.Context) {
	if p.enter() != nil {
		return
	}
	partitions, found := p.state.TrimmedDead()
	topic := p.queue.Settings.DeadLetterTopic
	p.leave()
	if !found {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, readRetry)
	defer cancel()
	starts := map[int32]int64{}
	for _, i := range partitions {
		if offsets, err := p.l.o.Cluster.Offsets(ctx, topic, i); err == nil {
			starts[i] = offsets.LogStart
		} else if letterLogGone(err) {
			starts[i] = math.MaxInt64
		}
	}
	if p.enter() == nil {
		p.state.ForgetDead(starts)
		p.leave()
	}
}
