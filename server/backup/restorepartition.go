package backup

import "context"

// partitionRestoring is the logTarget of a cluster restore, which uses the HTTP API.
type partitionRestoring struct {
	r     *restoring
	topic string
	log   *Log
}

// run copies the partition and elects its leader, unless an earlier attempt has done so.
func (p *partitionRestoring) run(ctx context.Context) error {
	if led, err := p.led(ctx); led || err != nil {
		return err
	}
	l := &logRestoring{
		src: p.r.src, log: p.log, hasBatches: p.log.Bytes > 0, target: p, abortedAt: p.r.m.Began, chunkBytes: restoreChunk,
		progress: func(records, bytes int64) { p.progress(0, records, bytes) },
	}
	if a := p.r.attach; a != nil {
		objects, uploaded := a.src.point.Logs[p.log.objectDir()]
		l.forks, l.boundary = uploaded, objects.Boundary
		if remote := a.remote[p.log.objectDir()]; !remote.Empty() {
			if err := again(ctx, func() error { return p.r.c.AttachPartition(ctx, p.topic, p.log.Partition, remote.Encode()) }); err != nil {
				return err
			}
		}
	}
	if err := l.begin(ctx); err != nil {
		return err
	}
	end, err := l.fill(ctx)
	if err != nil {
		return err
	}
	err = again(ctx, func() error { return p.r.c.EndPartitionRestore(ctx, p.topic, p.log.Partition, end) })
	if code(err) == "not_restoring" { // the response to an earlier attempt was lost
		if led, lerr := p.led(ctx); lerr == nil && led {
			return nil
		}
	}
	return err
}

func (p *partitionRestoring) led(ctx context.Context) (led bool, err error) {
	err = again(ctx, func() error {
		state, err := p.r.c.Partition(ctx, p.topic, p.log.Partition)
		led = state.LeaderEpoch > p.log.LeaderEpoch+1
		return err
	})
	return led, err
}

func (p *partitionRestoring) Begin(ctx context.Context, first int64, state []byte) (end int64, err error) {
	err = again(ctx, func() (err error) {
		end, err = p.r.c.BeginPartitionRestore(ctx, p.topic, p.log.Partition, first, state)
		return err
	})
	return end, err
}

func (p *partitionRestoring) Append(ctx context.Context, batches []byte) (end int64, err error) {
	err = again(ctx, func() (err error) {
		end, err = p.r.c.RestoreBatches(ctx, p.topic, p.log.Partition, batches)
		return err
	})
	return end, err
}

func (p *partitionRestoring) progress(done, records, bytes int64) {
	if !restoredInternal(p.topic) {
		p.r.meter.add(done, records, bytes)
	}
}
