package raft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/chroniklog/chronik/storage/vfs"
)

// The fence file records the last synced log position, so that lost writes are detected at startup. It has two
// 4 KiB slots that are written alternately, so that a torn write leaves the other slot intact. Each slot holds:
//
//	magic u32, version u32, count u64, seq u64, term u64, vote u64,
//	last index u64, last term u64, applied u64, CRC-32C u32 of all before
//
// Numbers are little endian; the rest of a slot is zero.
const (
	fenceName    = "fence"
	fenceSlot    = 4096
	fenceMagic   = 0x4b46_4843
	fenceVersion = 1
)

// fenceFile implements Fence with a file.
type fenceFile struct {
	f     vfs.File
	name  string
	count uint64
	buf   [fenceSlot]byte
}

// createFence creates an empty fence file, and syncs it and its directory.
func createFence(files vfs.FS, dir string) error {
	name := path.Join(dir, fenceName)
	f, err := files.Create(name)
	if err != nil {
		return fmt.Errorf("create fence: %w", err)
	}
	_, err = f.WriteAt(make([]byte, 2*fenceSlot), 0)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("create fence %s: %w", name, err)
	}
	return files.SyncDir(dir)
}

// openFence opens the fence file and returns the newest log position (Mark) in it, or the zero Mark if there is
// none. It returns fs.ErrNotExist if the file is missing, and ErrCorrupt if neither of its two slots is valid.
//
// It also rewrites and syncs the newest Mark, in case the previous process failed to sync it. Otherwise a
// crash during the next Write, which overwrites the other slot, could leave no valid Mark.
func openFence(files vfs.FS, dir string) (*fenceFile, Mark, error) {
	name := path.Join(dir, fenceName)
	f, err := files.Open(name)
	if err != nil {
		return nil, Mark{}, err
	}
	c := &fenceFile{f: f, name: name}
	m, err := c.read()
	if err != nil {
		return nil, Mark{}, errors.Join(err, f.Close())
	}
	return c, m, nil
}

func fenceExists(files vfs.FS, dir string) (bool, error) {
	_, err := files.Stat(path.Join(dir, fenceName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (c *fenceFile) read() (best Mark, err error) {
	var slots [2 * fenceSlot]byte
	if size, err := c.f.Size(); err != nil || size != int64(len(slots)) {
		return best, errors.Join(fmt.Errorf("%w: %s has %d bytes, not %d", ErrCorrupt, c.name, size, len(slots)), err)
	}
	if _, err := c.f.ReadAt(slots[:], 0); err != nil {
		return best, fmt.Errorf("read fence %s: %w", c.name, err)
	}
	found, at := false, 0
	for i, slot := range [][]byte{slots[:fenceSlot], slots[fenceSlot:]} {
		count, m, ok := parseMark(slot)
		if ok && (!found || count > c.count) {
			best, c.count, found, at = m, count, true, i*fenceSlot
		}
	}
	if !found && !bytes.Equal(slots[:], make([]byte, len(slots))) {
		return best, fmt.Errorf("%w: %s: both slots have a bad checksum", ErrCorrupt, c.name)
	}
	if found {
		if err := vfs.Renew(c.f, c.name, slots[at:at+fenceSlot], int64(at)); err != nil {
			return best, fmt.Errorf("rewrite fence %s: %w", c.name, err)
		}
	}
	return best, nil
}

// Write implements Fence. It overwrites the older of the file's two slots, and syncs the file.
func (c *fenceFile) Write(m Mark) error {
	c.count++
	b := c.buf[:0]
	b = binary.LittleEndian.AppendUint32(b, fenceMagic)
	b = binary.LittleEndian.AppendUint32(b, fenceVersion)
	for _, v := range []uint64{c.count, m.Seq, m.Term, m.Vote, m.LastIndex, m.LastTerm, m.Applied} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	if _, err := c.f.WriteAt(c.buf[:], int64(c.count%2)*fenceSlot); err != nil {
		return fmt.Errorf("write fence %s: %w", c.name, err)
	}
	return vfs.SyncFailed(c.name, c.f.Sync())
}

func (c *fenceFile) close() error { return c.f.Close() }

func parseMark(b []byte) (count uint64, m Mark, ok bool) {
	const size = 8 + 7*8
	if binary.LittleEndian.Uint32(b) != fenceMagic || binary.LittleEndian.Uint32(b[4:]) != fenceVersion ||
		binary.LittleEndian.Uint32(b[size:]) != crc32.Checksum(b[:size], castagnoli) {
		return 0, m, false
	}
	var v [7]uint64
	for i := range v {
		v[i] = binary.LittleEndian.Uint64(b[8+8*i:])
	}
	return v[0], Mark{Seq: v[1], Term: v[2], Vote: v[3], LastIndex: v[4], LastTerm: v[5], Applied: v[6]}, true
}

// check returns an error if m, the position found in the store, is behind or contradicts the one in the fence file.
func (m Mark) check(fence Mark) error {
	switch {
	case m.Seq < fence.Seq || m.Applied < fence.Applied:
		return fmt.Errorf("log is at transaction %d, applied %d; the fence file records %d and %d",
			m.Seq, m.Applied, fence.Seq, fence.Applied)
	case m.Seq == fence.Seq && (m.Term != fence.Term || m.Vote != fence.Vote ||
		m.LastIndex != fence.LastIndex || m.LastTerm != fence.LastTerm):
		return fmt.Errorf("term %d, vote %x, last %d/%d; the fence file records %d, %x, %d/%d for the same transaction",
			m.Term, m.Vote, m.LastIndex, m.LastTerm, fence.Term, fence.Vote, fence.LastIndex, fence.LastTerm)
	case m.Term < fence.Term:
		return fmt.Errorf("term %d; the fence file records %d", m.Term, fence.Term)
	}
	return nil
}
