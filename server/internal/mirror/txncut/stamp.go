// Package txncut finds the records of possibly incomplete transactions, which a forced promotion must move to separate
// topics so that a standby has only whole transactions. The package is pure.
//
// As in a backup, a transaction is included if its decision is below the cut in the transaction log. A standby stores
// that cut as a Decision for each producer, once it has all records of the included transactions. Its logs have no open
// transactions and no markers, so stamps tell which transaction wrote a batch. A promotion cannot ask the source for
// more records, so it removes those of all other transactions.
package txncut

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/chroniklog/chronik/storage/record"
)

// These are positions in the header of a batch.
const (
	atCRC           = 17
	atAttributes    = 21
	atBaseTimestamp = 27
	atProducerID    = 43
)

// Stamp gives a detached batch the id of the producer whose transaction wrote it. It gets no sequence, so no partition tracks the id.
func Stamp(batch []byte, producer int64) {
	binary.BigEndian.PutUint64(batch[atProducerID:], uint64(producer))
	binary.BigEndian.PutUint32(batch[atCRC:], crc32.Checksum(batch[atAttributes:], crc32.MakeTable(crc32.Castagnoli)))
}

// StampCommit makes a hole stand for a commit marker. A hole has no use for its base timestamp, which takes the number.
func StampCommit(hole []byte, m *record.Marker) {
	binary.BigEndian.PutUint64(hole[atBaseTimestamp:], uint64(m.Number.Offset))
	Stamp(hole, m.ProducerID)
}
