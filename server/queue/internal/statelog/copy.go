package statelog

import (
	"context"
	"fmt"
	"math"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/staterecord"
)

// Copy writes the stored state of one key, without its locks, to a key that has never been used. It does not disturb
// the leader of the original. After an error the copy may be partial, so its key must not be used.
func (s *Store) Copy(ctx context.Context, from, to Key) error {
	reader := Session{store: s, key: from.stored(), route: routeOf(from.stored())}
	r, err := reader.send(ctx, &request{op: opPeek, from: fromAdditions})
	switch {
	case err != nil:
		return fmt.Errorf("read the queue's state: %w", err)
	case r.more:
		return fmt.Errorf("read the queue's state: %w: it has more than %d bytes; purge its dead jobs first", server.ErrTooLarge, peekBytes)
	}
	state := staterecord.State{Pages: map[int64][]byte{}}
	for _, p := range r.pages {
		state.Pages[p.Number] = p.Data
	}
	if err := state.Truncate(math.MaxInt64); err != nil || len(state.Pages) == 0 {
		return err
	}
	writer, _, err := s.Open(ctx, to, 0) // any leader can open it again
	if err != nil {
		return err
	}
	var batch []Page
	size := 0
	for _, number := range state.Numbers() {
		data := state.Pages[number]
		if size+len(data)+pageOverhead > MaxWriteBytes/2 && len(batch) > 0 {
			if err := writer.Write(ctx, batch); err != nil {
				return err
			}
			batch, size = nil, 0
		}
		batch, size = append(batch, Page{number, data}), size+len(data)+pageOverhead
	}
	return writer.Write(ctx, batch)
}
