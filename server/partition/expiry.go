package partition

import (
	"hash/crc32"
	"math"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	// ExpiresAtHeader is the record header with the time at which a key of a compacted topic loses the record's
	// value, in decimal Unix milliseconds. The tombstone that follows has it too.
	ExpiresAtHeader = "chronik-expires-at"
	// ExpiresForHeader restricts ExpiresAtHeader to one key and value, by their CRC-32 in decimal. Stream
	// processors copy headers to the records that they derive, which must not expire.
	ExpiresForHeader = "chronik-expires-for"
	// Never is the expiry time of a record without a valid ExpiresAtHeader.
	Never int64 = math.MaxInt64
)

// ExpiryOf returns the expiry time of a record.
func ExpiryOf(r *record.Record) int64 {
	expiry := Never
	for _, h := range r.Headers {
		if !isExpiry(h) {
			continue
		}
		switch n, err := strconv.ParseUint(string(h.Value), 10, 63); {
		case err != nil, h.Key == ExpiresForHeader && n != contentSum(r.Key, r.Value):
			return Never
		case h.Key == ExpiresAtHeader:
			expiry = int64(n)
		}
	}
	return expiry
}

// WithExpiry returns a copy of a record's headers with an expiry time, which replaces any other.
func WithExpiry(headers []record.HeaderKV, key, value []byte, expiry int64) []record.HeaderKV {
	return append(slices.DeleteFunc(slices.Clone(headers), isExpiry),
		record.HeaderKV{Key: ExpiresAtHeader, Value: strconv.AppendInt(nil, expiry, 10)},
		record.HeaderKV{Key: ExpiresForHeader, Value: strconv.AppendUint(nil, contentSum(key, value), 10)})
}

func isExpiry(h record.HeaderKV) bool { return h.Key == ExpiresAtHeader || h.Key == ExpiresForHeader }

func contentSum(key, value []byte) uint64 {
	return uint64(crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value))
}
