package plog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
)

// A state snapshot file consists of a header and the owner's opaque state; see FORMAT.md.
const (
	stateMagic   = "CHRNSTAT"
	stateVersion = 1
	stateHeader  = 56
	statesKept   = 2
	maxState     = 1 << 30
)

// stateRef identifies a snapshot file.
type stateRef struct {
	offset int64
	number uint64
}

func encodeState(f fileName, state []byte) []byte {
	b := make([]byte, stateHeader, stateHeader+len(state))
	copy(b, stateMagic)
	binary.LittleEndian.PutUint32(b[8:], stateVersion)
	copy(b[16:], f.id.Topic[:])
	binary.LittleEndian.PutUint32(b[32:], uint32(f.id.Partition))
	binary.LittleEndian.PutUint32(b[36:], f.incarnation)
	binary.LittleEndian.PutUint64(b[40:], uint64(f.base))
	b = append(b, state...)
	binary.LittleEndian.PutUint32(b[48:], crc32.Checksum(state, castagnoli))
	binary.LittleEndian.PutUint32(b[52:], crc32.Checksum(b[:52], castagnoli))
	return b
}

// decodeState validates the snapshot file content b and returns the state in it, as a subslice of b.
func decodeState(f fileName, b []byte) ([]byte, error) {
	if len(b) < stateHeader || string(b[:8]) != stateMagic ||
		crc32.Checksum(b[:52], castagnoli) != binary.LittleEndian.Uint32(b[52:]) {
		return nil, errors.New("bad header")
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v != stateVersion {
		return nil, fmt.Errorf("version %d is unknown", v)
	}
	state := b[stateHeader:]
	switch {
	case [16]byte(b[16:32]) != f.id.Topic, binary.LittleEndian.Uint32(b[32:]) != uint32(f.id.Partition),
		binary.LittleEndian.Uint32(b[36:]) != f.incarnation, binary.LittleEndian.Uint64(b[40:]) != uint64(f.base):
		return nil, errors.New("the file belongs to another log or offset")
	case crc32.Checksum(state, castagnoli) != binary.LittleEndian.Uint32(b[48:]):
		return nil, errors.New("bad checksum")
	}
	return state, nil
}

// SaveState durably stores a snapshot of the state that the owner derived from the batches
// below offset. It replaces a snapshot at the same offset, and only the two most recent
// snapshots are kept. Truncate and Reset remove those that they invalidate. The state must
// not exceed 1 GiB. SaveState returns ErrBeyondEnd if offset is above the log's end.
func (l *Log) SaveState(offset int64, state []byte) error {
	if len(state) > maxState {
		return l.wrap("save state of", fmt.Errorf("%d bytes exceed the limit of %d", len(state), maxState))
	}
	l.stateMu.Lock()
	defer l.stateMu.Unlock()
	if err := l.checkState(offset); err != nil {
		return l.wrap("save state of", err)
	}
	f := l.newName(offset, stateExt)
	if err := l.s.writeFile(l.s.path(f), encodeState(f, state)); err != nil {
		return l.wrap("save state of", err)
	}
	l.mu.Lock()
	drop := []stateRef{{offset: offset, number: f.number}}
	err := l.unusable
	if err == nil {
		kept := slices.DeleteFunc(slices.Clone(l.states), func(r stateRef) bool { return r.offset == offset })
		kept = kept[max(0, len(kept)-statesKept+1):]
		kept = append(kept, drop[0])
		drop = slices.DeleteFunc(slices.Clone(l.states), func(r stateRef) bool { return slices.Contains(kept, r) })
		l.states = kept
	}
	l.mu.Unlock()
	for _, ref := range drop {
		l.s.discard(l.s.path(l.stateName(ref)))
		l.stateDirDirty = true
	}
	return l.wrap("save state of", err)
}

func (l *Log) checkState(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.unusable != nil:
		return l.unusable
	case offset < 0 || offset > l.end.Load():
		return fmt.Errorf("%w: %d, the end is %d", ErrBeyondEnd, offset, l.end.Load())
	}
	return nil
}

// LoadState returns the newest readable snapshot at or below atMost. Unreadable snapshots are logged
// and skipped. Finding none is not an error, because the owner can rebuild its state from the log.
func (l *Log) LoadState(atMost int64) (offset int64, state []byte, ok bool, err error) {
	l.stateMu.Lock()
	defer l.stateMu.Unlock()
	l.mu.Lock()
	states, unusable := slices.Clone(l.states), l.unusable
	l.mu.Unlock()
	if unusable != nil {
		return 0, nil, false, l.wrap("load state of", unusable)
	}
	for _, ref := range slices.Backward(states) {
		if ref.offset > atMost {
			continue
		}
		name := l.s.path(l.stateName(ref))
		b, err := readFile(l.s.opts.FS, name, maxState+stateHeader)
		if err == nil {
			state, err = decodeState(l.stateName(ref), b)
		}
		if err != nil {
			l.s.opts.Logger.Warn("state snapshot can't be used", "log", l.id.String(), "file", name, "error", err)
			continue
		}
		return ref.offset, state, true, nil
	}
	return 0, nil, false, nil
}

func (l *Log) stateName(r stateRef) fileName {
	return fileName{id: l.id, incarnation: l.incarnation, base: r.offset, number: r.number, ext: stateExt}
}

// DropStates durably removes the snapshots that were saved at or above an offset.
func (l *Log) DropStates(from int64) error {
	l.stateMu.Lock()
	defer l.stateMu.Unlock()
	return l.wrap("drop states of", l.dropStates(from-1))
}

// dropStates durably removes the snapshots above offset. It must run before new records reuse those offsets,
// which would make the snapshots wrong. The caller holds l.stateMu.
func (l *Log) dropStates(offset int64) error {
	l.mu.Lock()
	kept, dropped := splitStates(l.states, offset)
	l.states = kept
	l.mu.Unlock()
	return l.removeStates(dropped)
}

// removeStates durably removes the files of snapshots. The caller holds l.stateMu.
func (l *Log) removeStates(dropped []stateRef) error {
	for _, ref := range dropped {
		name := l.s.path(l.stateName(ref))
		if err := l.s.opts.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(dropped) == 0 && !l.stateDirDirty {
		return nil
	}
	err := l.s.syncDir(shardOf(l.id))
	l.stateDirDirty = err != nil
	return err
}

func splitStates(states []stateRef, offset int64) (below, above []stateRef) {
	for _, ref := range states {
		if ref.offset <= offset {
			below = append(below, ref)
		} else {
			above = append(above, ref)
		}
	}
	return below, above
}

// discard removes an unneeded file. A failure only wastes space until the next Open,
// which removes unreferenced files.
func (s *Store) discard(name string) {
	if err := s.opts.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.opts.Logger.Warn("file was not removed", "file", name, "error", err)
		s.trashMu.Lock()
		s.notRemoved = append(s.notRemoved, name)
		s.trashMu.Unlock()
	}
}
