package txncut

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/chroniklog/chronik/server/txn"
)

// keyPrefix is a key version of the transaction log that coordinators and backups skip.
const keyPrefix = "\x43\x10"

// Decision is how far a producer's transactions are included.
type Decision struct {
	Producer int64 `json:"producer"`
	// Number is the offset after the producer's latest record in the source's transaction log.
	Number int64 `json:"number"`
	// Committing has the partitions of the transaction with that number, if its commit markers were still being written.
	Committing []txn.Partition `json:"committing,omitempty"`
}

// Keys returns the keys of a transactional id's decisions.
func Keys(id string) [2][]byte {
	return [2][]byte{[]byte(keyPrefix + "0" + id), []byte(keyPrefix + "1" + id)}
}

// IsKey reports whether a record of the transaction log is a Decision.
func IsKey(key []byte) bool { return bytes.HasPrefix(key, []byte(keyPrefix)) }

// Encode returns the record of the Decision that follows from a transaction's record at an offset. The last epochs of a
// producer id use the second key, so that its Decision survives when the transactional id gets a new producer id.
func Encode(t *txn.Txn, offset int64) (key, value []byte) {
	d, keys := Decision{Producer: t.Producer.ID, Number: offset + 1}, Keys(t.ID)
	if t.State == txn.PrepareCommit {
		d.Committing = t.Partitions
	}
	value, _ = json.Marshal(d) // None of its types can fail.
	if t.Producer.Epoch >= txn.MaxEpoch-2 {
		return keys[1], value
	}
	return keys[0], value
}

// Decisions has the latest Decision of each producer.
type Decisions map[int64]Decision

// Add decodes a record of the transaction log, unless it is of another kind.
func (all Decisions) Add(key, value []byte) error {
	if !IsKey(key) {
		return nil
	}
	var d Decision
	if err := json.Unmarshal(value, &d); err != nil {
		return fmt.Errorf("decode the copied decision %q: %w", key, err)
	}
	if d.Number > all[d.Producer].Number {
		all[d.Producer] = d
	}
	return nil
}
