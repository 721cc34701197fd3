package api

import (
	"bytes"
	"context"
	"errors"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

var keysParamNames = []string{
	"prefix", "where", "cursor", "limit", "max_bytes", "format", "value", "strict", linearizable,
}

// getKeys lists the keys of a compacted topic, each with its latest record.
func (s *Server) getKeys(w http.ResponseWriter, r *http.Request) {
	if err := s.listKeys(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

// listKeys reads the log as a search does, partition by partition, and gives the
// records that nothing has overwritten yet. keySweep describes how it reaches the keys
// that are overwritten meanwhile.
func (s *Server) listKeys(w http.ResponseWriter, r *http.Request) error {
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	p, err := s.readReadParams(r, keysParamNames)
	if err != nil {
		return err
	}
	if p.format != response.JSON && p.format != response.NDJSON {
		return problem.New(problem.CodeNotAcceptable, "keys are listed as %s or %s, not %s", response.TypeJSON, response.TypeNDJSON, p.format)
	}
	t, err := p.topic(s, name)
	if err != nil {
		return err
	}
	if err := s.directTopic(r, t); err != nil {
		return err
	}
	if !s.broker.TopicLimits(t).Compacted {
		return problem.New(problem.CodeNotCompacted,
			"topic %s is not compacted, so it has no key index; search by key with /v1/topics/%s/records?key=…", t.Name, t.Name)
	}
	f, err := s.topicFeed(r.Context(), p, t)
	if err != nil {
		return err
	}
	defer f.close()
	setReadHeaders(w.Header())
	return s.answerRead(w, r, p, f)
}

// beginKeys puts the list where it begins, or goes on.
func (f *feed) beginKeys(at *cursor) {
	for i := range f.spans {
		sp := &f.spans[i]
		// The changes start at the last stable offset, so they include what commits later.
		sp.next, sp.began = max(sp.next, sp.offsets.LogStart), sp.offsets.LastStable
	}
	switch {
	case at == nil:
	case at.mark != nil:
		f.turn = int(at.mark.partition)
		f.spans[f.turn].next = at.mark.offset
		if at.mark.began > 0 { // earlier releases leave it out
			f.spans[f.turn].began = at.mark.began
		}
	case at.keys:
		f.spans[f.turn].began = at.began
	default: // of records: what was written since
		f.turn = 0
	}
	if at != nil {
		f.sweep, _ = keySweepOf(at.extra) // parseCursor has checked them
	}
}

// nextKeys is a round of the list. A partition that is done goes back to where it ended
// when its turn came: a key that was listed, and is deleted by now, is among the changes
// from there on. So the last cursor leads from the table to all of them.
func (f *feed) nextKeys(ctx context.Context, maxBytes int, to emitter) (index, n int, err error) {
	for f.turn < len(f.spans) {
		sp := &f.spans[f.turn]
		sp.floating = true // what retention has deleted is no key any more
		if n, err = f.sweepKeys(ctx, sp, maxBytes, to); n > 0 || err != nil || f.moved {
			return f.turn, n, err
		}
		f.endPartition()
	}
	return 0, 0, nil
}

// endPartition moves the list on to the next partition.
func (f *feed) endPartition() {
	sp := &f.spans[f.turn]
	sp.next, f.sweep = sp.began, keySweep{}
	f.turn++
}

// liveKeys finds the records of a look that are the latest of their keys.
type liveKeys struct {
	prefix []byte
	plain  bool // each is wanted
	most   int  // keys that one look is to judge
	reader record.Reader
	last   map[string]int64 // of each key with a value in the look, its last offset there
	at     map[int64]bool   // offsets of those that nothing has overwritten
}

// find judges what a look has found, and ends the span behind that.
func (k *liveKeys) find(ctx context.Context, f *feed, sp *span, batches []byte) error {
	clear(k.last)
	clear(k.at)
	if _, err := f.bounded(ctx, func() (_ int, err error) {
		sp.end, err = k.read(sp, batches)
		return 0, problem.CorruptLog(err)
	}); err != nil {
		return err
	}
	keys := make([][]byte, 0, len(k.last))
	for key := range k.last {
		keys = append(keys, []byte(key))
	}
	if len(keys) == 0 {
		return nil
	}
	found, err := f.s.keyOffsets(ctx, sp.topic.Name, sp.partition, sp.next, keys)
	for i := range found {
		// The committed record may be before the key's last one, which can be open or aborted.
		if at := found[i].Offset; found[i].Live && sp.next <= at && at <= k.last[string(keys[i])] {
			k.at[at] = true
		}
	}
	return err
}

// read notes the last record of each key that is looked for, up to an offset.
func (k *liveKeys) read(sp *span, batches []byte) (upTo int64, err error) {
	var rec record.Record
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			return 0, err // the log returns whole batches
		}
		batches = rest
		h, err := k.reader.Reset(batch, sp.limits.MaxDecompressed)
		if err != nil {
			return 0, err
		}
		for !h.Control() && k.reader.Next(&rec) {
			switch {
			case len(k.last) >= k.most:
				return rec.Offset, nil
			case rec.Key == nil || rec.Offset < sp.next || !bytes.HasPrefix(rec.Key, k.prefix):
			case rec.Value == nil && h.Transactional(): // it may not be committed
			case rec.Value == nil:
				delete(k.last, string(rec.Key))
			default:
				k.last[string(rec.Key)] = rec.Offset
			}
		}
		if err := k.reader.Err(); err != nil {
			return 0, err
		}
	}
	return noEnd, nil
}

const (
	// maxPassed bounds the looks for what comes after a full page.
	maxPassed = 8
	// keysAhead is how many keys are judged beyond those that a page has room for.
	keysAhead = 250
)

// pass goes on to the next key, so that a page knows whether it is the last one: what
// is overwritten or deleted may stand at the end of the log.
func (f *feed) pass(ctx context.Context) error {
	if f.sweep.byHash {
		if f.sweep.exhausted() {
			f.endPartition()
		}
		return nil
	}
	sp, next := &f.spans[f.turn], int64(noEnd)
	for at := range f.scan.live.at {
		if at >= sp.next {
			next = min(next, at)
		}
	}
	if f.scan.live.plain && next < noEnd {
		sp.next = next
		return nil
	}
	var ahead unread
	for range maxPassed {
		if _, _, err := f.round(ctx, readChunk, &ahead); err != nil || ahead.found || !f.moved || f.sweep.byHash {
			return err
		}
	}
	return nil
}

// unread leaves the record that it is given to be read again.
type unread struct{ found bool }

func (u *unread) emit(sp *span, r *record.Record) bool {
	sp.next, u.found = r.Offset, true
	return false
}

// keysFinder is a Broker that can look for many keys at once.
type keysFinder interface {
	KeyOffsets(ctx context.Context, topic string, p int32, from int64, keys [][]byte) ([]partition.KeyState, error)
}

// keyOffsets is where keys were last written that were found at or after an offset.
func (s *Server) keyOffsets(ctx context.Context, topic string, p int32, from int64, keys [][]byte) (
	[]partition.KeyState, error,
) {
	if b, ok := s.broker.(keysFinder); ok {
		if found, err := b.KeyOffsets(ctx, topic, p, from, keys); !errors.Is(err, errors.ErrUnsupported) {
			return found, err
		}
	}
	found := make([]partition.KeyState, len(keys))
	for i, key := range keys {
		var err error
		if found[i].Offset, found[i].Live, err = s.keyOffset(ctx, topic, p, key); err != nil {
			return nil, err
		}
	}
	return found, nil
}

var _ keysFinder = (*server.Broker)(nil)
