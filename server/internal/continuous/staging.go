package continuous

import (
	"errors"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/restorepoint"
)

const (
	// maxUnstableBytes limits the records behind a partition's open transaction, which every point stores
	// again. A transaction stays open for as long as its coordinator is offline.
	maxUnstableBytes = 1 << 30
	// fewUnstableBytes are allowed even when other partitions have used up their half of the space.
	fewUnstableBytes = 4 << 20
)

var errStagingFull = errors.New("its temporary files would take more than half of the controller's free disk space: add space")

// staging limits the temporary files of one attempt.
type staging struct {
	limit int64

	mu              sync.Mutex
	total, unstable int64
	byPartition     map[client.TopicPartition]int64
}

func (s *staging) add(bytes int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total += int64(bytes); s.total > s.limit {
		return errStagingFull
	}
	return nil
}

// addUnstable is add for the records of a topic that is not internal. Too many of them fail only their partition.
func (s *staging) addUnstable(p client.TopicPartition, bytes int) error {
	s.mu.Lock()
	s.byPartition[p] += int64(bytes)
	s.unstable += int64(bytes)
	own, all := s.byPartition[p], s.unstable
	s.mu.Unlock()
	if own > maxUnstableBytes || own > fewUnstableBytes && all > s.limit/2 {
		return restorepoint.PartitionError{Err: fmt.Errorf("more than %d MiB of records follow an open transaction: commit or abort it", own>>20)}
	}
	return s.add(bytes)
}
