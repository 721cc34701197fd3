package backup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/chroniklog/chronik/server/client"
)

// oneFile returns data for every name, and then err.
type oneFile struct {
	source
	data []byte
	err  error
}

func (f *oneFile) open(string) (io.ReadCloser, error) {
	return io.NopCloser(io.MultiReader(bytes.NewReader(f.data), iotest.ErrReader(f.err))), nil
}

//test:norace
func TestRereadReturnsOnlyVerifiedBytes(t *testing.T) {
	for _, size := range []int{10, 2 * rereadBlock, 2*rereadBlock + 10} {
		verified := bytes.Repeat([]byte{1}, size)
		flipped := slices.Clone(verified)
		flipped[size/2] = 0
		file := &oneFile{err: io.EOF}
		src := newStableSource(file)
		for i, data := range [][]byte{verified, flipped, verified[:size/2], nil, slices.Concat(verified, []byte{1}), verified} {
			file.data = data
			got, err := readSmall(src, "log")
			if same := bytes.Equal(data, verified); !bytes.HasPrefix(verified, got) || errors.Is(err, ErrChanged) == same || same && len(got) != size {
				t.Errorf("size %d, read %d: %d bytes, %v", size, i, len(got), err)
			}
		}
	}
}

//test:norace
func TestSpoolIsOnlyACache(t *testing.T) {
	verified := slices.Concat(bytes.Repeat([]byte{1}, rereadBlock), bytes.Repeat([]byte{2}, rereadBlock), []byte{3})
	for name, c := range map[string]struct {
		free, freeLater int64
		dir             string
		damaged         bool
	}{
		"kept": {free: 1 << 30, freeLater: 1 << 30}, "damaged": {1 << 30, 1 << 30, "", true},
		"small": {free: 3 << 20, freeLater: 3 << 20}, "filling": {free: 1 << 30}, "unwritable": {1 << 30, 1 << 30, "/missing", false},
	} {
		file := &oneFile{data: verified, err: io.EOF}
		src := newStableSource(file)
		src.spool = newSpool(t.TempDir()+c.dir, func(string) (free, total int64, err error) { return c.free, 0, nil })
		_, err := readSmall(src, "log")
		c.free = c.freeLater
		if c.damaged {
			_, err = src.spool.file.WriteAt([]byte{9}, rereadBlock+1)
		} else if name == "kept" {
			file.data = nil
		}
		got, again := readSmall(src, "log")
		if err != nil || again != nil || !bytes.Equal(got, verified) || (src.spool.warning() == "") != (name == "kept" || c.damaged) {
			t.Errorf("%s: %d bytes, %v, %v, %q", name, len(got), err, again, src.spool.warning())
		}
		src.spool.close()
	}
}

func TestFailedReadIsNotCorruption(t *testing.T) {
	m := &Manifest{Logs: []Log{{TopicID: "id", Bytes: 1}}}
	m.Cluster.Topics = []client.TopicBackup{{ID: "id", Name: queueStateTopic}}
	outage := errors.New("outage")
	if err := verifyQueueState(&oneFile{err: outage}, m); !errors.Is(err, outage) || errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}
