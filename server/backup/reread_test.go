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

func TestFailedReadIsNotCorruption(t *testing.T) {
	m := &Manifest{Logs: []Log{{TopicID: "id", Bytes: 1}}}
	m.Cluster.Topics = []client.TopicBackup{{ID: "id", Name: queueStateTopic}}
	outage := errors.New("outage")
	if err := verifyQueueState(&oneFile{err: outage}, m); !errors.Is(err, outage) || errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}
