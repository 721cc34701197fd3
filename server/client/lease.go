package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// A lease is renewed after a third of its TTL, and counts as lost a tenth before its end. That margin covers the
// corrections of the cluster's clock. The Python and TypeScript clients have the same rule and the same times.
const (
	renewDivisor, marginDivisor = 3, 10
	minLeaseTTL                 = time.Second
	// releaseTime limits a release, with the renewal that is in flight.
	releaseTime = 5 * time.Second
)

// ErrLeaseLost means that another client may acquire a lease, or already has.
var ErrLeaseLost = errors.New("the lease is lost")

// WithLease calls work while it holds the key as a lease, and then releases it. m is the key's value, and needs a TTL of
// at least a second. If another client holds the lease, the error is a [KeyConflict].
//
// The lease is renewed until work returns. If that fails, the context of work is canceled before the lease can expire,
// and the error is [ErrLeaseLost]. A paused process can still outlive its lease, so make the protected resource
// reject a token that is lower than the highest it has seen. [AppOptions.OnError] gets the error of a failed release.
func (k *KeyHandle) WithLease(ctx context.Context, m Message, work func(ctx context.Context, token int64) error) (err error) {
	if m.TTL < minLeaseTTL || m.IdempotencyKey != "" {
		return fmt.Errorf("%w: a lease needs a TTL of at least 1s, not %v, and no IdempotencyKey", ErrArgument, m.TTL)
	}
	l := lease{key: k, value: m, offset: NoOffset, sent: time.Now()}
	if err := l.write(ctx, min(k.topic.app.options.RetryFor, time.Until(l.deadline()))); err != nil {
		return err
	}
	token, renewed := l.offset, make(chan struct{})
	held, lose := context.WithCancelCause(ctx)
	// The renewals outlast ctx, because work may take time to stop.
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	requests, cancel := withGrace(working, releaseTime)
	var lost error
	go func() {
		defer close(renewed)
		lost = l.keep(working, requests)
		lose(lost)
	}()
	defer func() {
		defer cancel()
		stop()
		<-renewed
		if lost == nil {
			lost = l.release(requests)
		}
		if lost != nil && !errors.Is(err, ErrLeaseLost) {
			err = errors.Join(lost, err)
		}
	}()
	return work(held, token)
}

// lease is the last write of a holder.
type lease struct {
	key    *KeyHandle
	value  Message
	offset int64
	sent   time.Time // of the first attempt, because a retry does not extend the TTL
}

func (l *lease) deadline() time.Time { return l.sent.Add(l.value.TTL - l.value.TTL/marginDivisor) }

// within returns the key with retries for the given time, and with the acknowledgments that a lease needs.
func (l *lease) within(retryFor time.Duration) *KeyHandle {
	app, topic, key := *l.key.topic.app, *l.key.topic, *l.key
	app.options.RetryFor = min(retryFor, DeduplicationTime)
	topic.app, topic.options.Acks, key.topic = &app, "", &topic
	return &key
}

// write acquires or renews the lease.
func (l *lease) write(ctx context.Context, retryFor time.Duration) error {
	sent := time.Now()
	at, err := l.within(retryFor).PutIf(ctx, l.offset, l.value)
	if err == nil {
		l.offset, l.sent = at.Offset, sent
	}
	return err
}

// keep renews the lease until working is done, and returns the reason of a loss.
func (l *lease) keep(working, requests context.Context) (err error) {
	for err == nil && retry.Sleep(working, time.Until(l.sent.Add(l.value.TTL/renewDivisor))) {
		err = l.write(requests, time.Until(l.deadline()))
	}
	if left := time.Until(l.deadline()); left > 0 && (err == nil || requests.Err() != nil) {
		return nil
	}
	return fmt.Errorf("%w: key %q of topic %s: %w", ErrLeaseLost, l.key.key, l.key.topic.name, cmp.Or(err, context.DeadlineExceeded))
}

// release returns an error only if another write has replaced the lease.
func (l *lease) release(ctx context.Context) error {
	_, err := l.within(releaseTime).WriteIf(ctx, l.offset, Message{})
	if _, replaced := KeyConflict(err); replaced {
		return fmt.Errorf("%w: %w", ErrLeaseLost, err)
	}
	if err != nil {
		l.key.topic.app.options.OnError(fmt.Errorf("the lease of key %q stays until it expires: %w", l.key.key, err))
	}
	return nil
}
