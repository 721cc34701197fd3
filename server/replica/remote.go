package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// The records of a tiered partition below the start of its local log are in the object store. Only readers see
// them. Recovery, replication and partition.State know just the local log, so they never depend on the store.

// RemoteReader reads from the object store. If ctx is done, its methods fail with remotelog.ErrDownloading
// instead of waiting.
type RemoteReader interface {
	// Read is like plog.Log.Read. If q.Committed is set, aborted includes the transactions that overlap the batches.
	Read(ctx context.Context, q RemoteRead) (batches []byte, aborted []plog.AbortedTransaction, err error)
	// FindTime is like plog.Log.FindTime for the offsets from q.From to q.LocalStart.
	FindTime(ctx context.Context, q RemoteRead, ts int64) (m plog.TimeMatch, ok bool, err error)
}

// RemoteRead is a request to a RemoteReader. From is in Range and below LocalStart.
type RemoteRead struct {
	Topic                   string
	ID                      plog.ID
	Range                   remotelog.Range
	From, Limit, LocalStart int64
	MaxBytes                int // 0 reads one batch, and downloads nothing in advance
	Committed               bool
	// Downloaded, unless nil, is called when a download ends that the read did not wait for.
	Downloaded func()
	// Loan, unless nil, lets Read return batches that are valid only until its Release.
	Loan *Loan
}

// Loan lets a reader use downloaded batches without a copy. Its zero value is ready for use, by one goroutine at a time.
type Loan struct{ releases []func() }

type loanKey struct{}

// WithLoan returns a context for reads whose batches are not used after l.Release.
func WithLoan(ctx context.Context, l *Loan) context.Context {
	return context.WithValue(ctx, loanKey{}, l)
}

// OnRelease adds a function for the next Release to call.
func (l *Loan) OnRelease(release func()) { l.releases = append(l.releases, release) }

// Release invalidates the batches that were read with the loan. It can then be used again.
func (l *Loan) Release() {
	for _, release := range l.releases {
		release()
	}
	l.releases = nil
}

// noStore is the RemoteReader of a node without an object store.
type noStore struct{}

func (noStore) Read(_ context.Context, q RemoteRead) ([]byte, []plog.AbortedTransaction, error) {
	return nil, nil, fmt.Errorf("%w: offsets %d to %d are in tiered storage: start the node with the cluster's --object-store",
		storestatus.ErrUnavailable, q.From, q.LocalStart-1)
}

func (s noStore) FindTime(ctx context.Context, q RemoteRead, _ int64) (plog.TimeMatch, bool, error) {
	_, _, err := s.Read(ctx, q)
	return plog.TimeMatch{}, false, err
}

// SetRemote applies the range from the metadata. It must precede the Apply of any later election, and the
// deletion of local records in the range.
func (r *Replica) SetRemote(remote remotelog.Range) {
	r.mu.Lock()
	before := r.offsets().LogStart
	r.remote = remote
	moved := r.offsets().LogStart != before
	r.mu.Unlock()
	if moved {
		r.notifyAll()
	}
}

// Remote returns the part of the log that is in tiered storage, and the first offset on this node's disk.
func (r *Replica) Remote() (remote remotelog.Range, localStart int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	localStart = r.localOffsets().LogStart
	if localStart > r.remote.End() {
		return remotelog.Range{Start: localStart}, localStart
	}
	return r.remote, localStart
}

// logStart returns the first offset that readers see. The caller holds mu.
func (r *Replica) logStart(localStart int64) int64 {
	return min(r.remote.LogStart(localStart), localStart) // a replica may not have repeated a trim yet
}

// checkStart validates a read at offset from with check, which knows only the local log. The caller holds mu.
func (r *Replica) checkStart(from int64, check func(from int64) (limit int64, err error)) (limit int64, offs partition.Offsets, err error) {
	offs = r.localOffsets()
	limit, err = check(max(from, offs.LogStart))
	if offs.LogStart = r.logStart(offs.LogStart); err == nil && from < offs.LogStart {
		return 0, offs, &partition.OffsetTrimmedError{Offset: from, LogStart: offs.LogStart}
	}
	return limit, offs, err
}

// readMode selects how a read treats aborted transactions.
type readMode int8

const (
	keepAborted readMode = iota
	hideAborted
	listAborted
)

func modeOf(iso partition.Isolation, list bool) readMode {
	switch {
	case iso != partition.ReadCommitted:
		return keepAborted
	case list:
		return listAborted
	}
	return hideAborted
}

// readLog reads from the disk or, if that no longer has the offset, from the object store.
func (r *Replica) readLog(ctx context.Context, from, limit int64, maxBytes int, mode readMode) (batches []byte, aborted []plog.AbortedTransaction, err error) {
	switch admit, _ := ctx.Value(admissionKey{}).(func(int) bool); {
	case mode == listAborted:
		batches, aborted, err = r.log.ReadWithAborted(from, limit, maxBytes)
	case admit != nil:
		batches, err = r.log.ReadAdmitted(from, limit, maxBytes, mode == hideAborted, admit)
	case mode == hideAborted:
		batches, err = r.log.ReadCommitted(from, limit, maxBytes)
	default:
		batches, err = r.log.Read(from, limit, maxBytes)
	}
	if !errors.Is(err, plog.ErrTrimmed) {
		return batches, aborted, err
	}
	q := r.remoteRead(limit)
	if from < q.From || from >= q.LocalStart {
		return nil, nil, err
	}
	q.From, q.MaxBytes, q.Committed, q.Downloaded = from, maxBytes, mode != keepAborted, r.subs.notify
	q.Loan, _ = ctx.Value(loanKey{}).(*Loan)
	switch batches, aborted, err = r.opts.Remote.Read(ctx, q); {
	case err != nil || mode == keepAborted:
		return batches, nil, err
	case mode == hideAborted:
		batches, err = plog.HideAborted(batches, aborted)
		return batches, nil, err
	}
	aborted, err = plog.ListAborted(batches, aborted)
	return batches, aborted, err
}

// remoteRead selects all records that only the object store has.
func (r *Replica) remoteRead(limit int64) RemoteRead {
	remote, localStart := r.Remote()
	return RemoteRead{Topic: r.opts.Topic, ID: r.opts.ID, Range: remote, From: remote.Start, Limit: limit, LocalStart: localStart}
}

// findTime searches the object store, and then the disk.
func (r *Replica) findTime(ctx context.Context, ts, limit int64) (m plog.TimeMatch, ok bool, err error) {
	for searched := int64(0); ; {
		q := r.remoteRead(limit)
		if q.From = max(q.From, searched); q.From < q.LocalStart {
			m, ok, err = r.opts.Remote.FindTime(ctx, q, ts)
			if err != nil && r.Offsets().LogStart > q.From { // the object may have expired
				continue
			} else if ok || err != nil {
				return m, ok, err
			}
		}
		m, ok, err = r.log.FindTime(ts, limit)
		// Local retention may have deleted records between the two searches.
		if now := r.remoteRead(limit); err != nil || now.LocalStart <= max(q.LocalStart, now.From) {
			return m, ok, err
		}
		searched = q.LocalStart
	}
}

// lacksRemote reports whether the log does not continue the remote range. Only an unclean election or the loss of
// all disks can give such a replica the lead. The caller holds mu.
func (r *Replica) lacksRemote() bool {
	end := r.remote.End()
	if r.log.EndOffset() < end {
		return true
	}
	comparable := !r.remote.Empty() && r.remote.LastEpoch >= 0 && r.log.StartOffset() < end && r.log.PurgedOffset() < end
	return comparable && r.log.EpochAt(end-1) != r.remote.LastEpoch
}

// resumeAtRemoteEnd empties the log of a new leader, and restarts it where the remote range ends. That keeps
// more committed records than the log has. Until then, the replica is a follower. The caller holds mu.
func (r *Replica) resumeAtRemoteEnd(l partition.Leadership) (woken wakeups) {
	end := r.remote.End()
	r.opts.Logger.Warn("the new leader lacks records that are in tiered storage; its log continues after them",
		"topic", r.opts.Topic, "partition", r.opts.ID.Partition, "log_end", r.log.EndOffset(), "remote_end", end)
	r.deferred = &l
	woken = r.beginRepair()
	r.opts.Go(func() {
		if err := r.finishRepair(func(ctx context.Context) error { return r.log.Reset(ctx, end) }); err != nil && r.ctx.Err() == nil {
			r.opts.Logger.Error("the log was not restarted", "topic", r.opts.Topic, "partition", r.opts.ID.Partition, "error", err)
		}
	})
	return woken
}
