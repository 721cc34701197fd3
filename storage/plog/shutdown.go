package plog

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/chroniklog/chronik/storage/vfs"
)

const (
	shutdownName = "shutdown.json"
	// maxShutdownBytes is enough for a million logs of different topics.
	maxShutdownBytes = 64 << 20
)

// shutdownRecord holds the end offsets of logs at a clean shutdown. It names the process that wrote it.
// So an old record cannot be mistaken for that of a later process, and its file never has to be removed.
type shutdownRecord struct {
	Process string `json:"process"`
	// Ends has the end offsets by topic id and partition.
	Ends map[string]map[int32]int64 `json:"ends"`
}

// RecordShutdown stores the end offsets of logs that the process will not write again.
// A log that does not exist counts as empty.
func (s *Store) RecordShutdown(process [16]byte, ids []ID) error {
	r := shutdownRecord{Process: hex.EncodeToString(process[:]), Ends: map[string]map[int32]int64{}}
	for _, id := range ids {
		topic := hex.EncodeToString(id.Topic[:])
		if r.Ends[topic] == nil {
			r.Ends[topic] = map[int32]int64{}
		}
		r.Ends[topic][id.Partition] = s.endOf(id)
	}
	data, err := json.Marshal(r)
	if err == nil {
		err = vfs.WriteFile(s.opts.FS, path.Join(s.opts.Dir, shutdownName), data)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", shutdownName, err)
	}
	return nil
}

// UnchangedSinceShutdown returns the logs whose end offsets match those that the given process recorded at
// shutdown. There are none if that process crashed, or if the directory is a copy from before its shutdown.
func (s *Store) UnchangedSinceShutdown(process [16]byte) (map[ID]bool, error) {
	data, err := vfs.ReadFile(s.opts.FS, path.Join(s.opts.Dir, shutdownName), maxShutdownBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var r shutdownRecord
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", shutdownName, err)
	}
	if r.Process != hex.EncodeToString(process[:]) {
		return nil, nil
	}
	unchanged := map[ID]bool{}
	for topic, ends := range r.Ends {
		var id ID
		raw, err := hex.DecodeString(topic)
		if err != nil || len(raw) != len(id.Topic) {
			return nil, fmt.Errorf("read %s: %q is not a topic id", shutdownName, topic)
		}
		copy(id.Topic[:], raw)
		for partition, end := range ends {
			if id.Partition = partition; s.endOf(id) == end {
				unchanged[id] = true
			}
		}
	}
	return unchanged, nil
}

func (s *Store) endOf(id ID) int64 {
	if log, ok := s.Log(id); ok {
		return log.EndOffset()
	}
	return 0
}
