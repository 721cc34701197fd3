package api

import (
	"cmp"
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
)

// Limits bound what a client can make the node hold. GET /v1/cluster declares
// them. Zero fields take the defaults of DefaultLimits.
type Limits struct {
	// MaxRecordBytes is the largest body of POST …/records and PUT
	// …/keys/{key}, compressed or not. A topic's max.message.bytes may be
	// lower. Default 1 MiB.
	MaxRecordBytes int64
	// MaxBatchBytes is the largest body of POST …/batches and /v1/transactions, and
	// the most that a streamed NDJSON body may have in flight. Default 10 MiB.
	MaxBatchBytes int64
	// MaxBatchRecords is the most records of one JSON batch. Default 10,000.
	MaxBatchRecords int
	// MaxControlBytes is the largest body of the control plane. Default 1 MiB.
	MaxControlBytes int64
	// MaxInFlightBytes is the most bytes of request bodies that the node holds
	// at once; beyond it requests get 429. Default 256 MiB.
	MaxInFlightBytes int64
	// MaxReadRecords is the largest limit of a read. Default 1,000.
	MaxReadRecords int
	// MaxReadBytes is the largest max_bytes of a read. Default 10 MiB.
	MaxReadBytes int64
	// MaxWait is the longest long-poll. Default 60 s.
	MaxWait time.Duration
	// MaxHeaders is the most record headers of one record. Default 100.
	MaxHeaders int
	// MaxHeaderBytes is the most bytes of one record's headers, names and
	// values. Default 32 KiB.
	MaxHeaderBytes int
	// MaxKeyBytes is the largest record key. Default 32 KiB.
	MaxKeyBytes int
	// MaxRatio is the most times a compressed body may grow once it has passed
	// 1 MiB decompressed. Default 250.
	MaxRatio int64
	// Heartbeat is the longest silence of a live stream. Default 15 s.
	Heartbeat time.Duration
	// AppendTimeout is how long an append may wait for its answer before it is
	// 504 outcome_unknown. Default 30 s.
	AppendTimeout time.Duration
	// BodyTimeout is how long nothing may come of a body that is not all there.
	// Default 30 s.
	BodyTimeout time.Duration
	// LinesTimeout is the same for a body of lines, which may have no end.
	// Default 1 h.
	LinesTimeout time.Duration
	// MaxScans is how many searches may read through the log at once, and
	// ScanWait how long one more waits for its turn. Defaults 4, 5 s.
	// Four times MaxScans may be open, including those that wait for their client.
	MaxScans int
	ScanWait time.Duration
	// ScanTime is how long a page of a search goes on without a match. Default
	// 30 s.
	ScanTime time.Duration
	// MaxPage is the largest page of a list. Default 1,000.
	MaxPage int
	// BatchWait is how long after its first byte a body of unknown length must end to be validated as one
	// batch. A slower one may be an endless pipe, or may wait for the results of its earlier lines. Default 1 s.
	BatchWait time.Duration
}

// DefaultLimits are the limits that openapi.yaml declares.
func DefaultLimits() Limits {
	return Limits{
		MaxRecordBytes: 1 << 20, MaxBatchBytes: 10 << 20, MaxBatchRecords: 10_000,
		MaxControlBytes: 1 << 20, MaxInFlightBytes: 256 << 20,
		MaxReadRecords: 1_000, MaxReadBytes: 10 << 20, MaxWait: time.Minute,
		MaxHeaders: 100, MaxHeaderBytes: 32 << 10, MaxKeyBytes: 32 << 10, MaxRatio: 250,
		Heartbeat: 15 * time.Second, AppendTimeout: 30 * time.Second, BodyTimeout: 30 * time.Second,
		LinesTimeout: time.Hour, MaxPage: 1_000, MaxScans: 4, ScanWait: 5 * time.Second, ScanTime: 30 * time.Second, BatchWait: time.Second,
	}
}

func (l Limits) withDefaults() Limits {
	d := DefaultLimits()
	l.MaxRecordBytes = cmp.Or(l.MaxRecordBytes, d.MaxRecordBytes)
	l.MaxBatchBytes = cmp.Or(l.MaxBatchBytes, d.MaxBatchBytes)
	l.MaxBatchRecords = cmp.Or(l.MaxBatchRecords, d.MaxBatchRecords)
	l.MaxControlBytes = cmp.Or(l.MaxControlBytes, d.MaxControlBytes)
	l.MaxInFlightBytes = cmp.Or(l.MaxInFlightBytes, d.MaxInFlightBytes)
	l.MaxReadRecords = cmp.Or(l.MaxReadRecords, d.MaxReadRecords)
	l.MaxReadBytes = cmp.Or(l.MaxReadBytes, d.MaxReadBytes)
	l.MaxWait = cmp.Or(l.MaxWait, d.MaxWait)
	l.MaxHeaders = cmp.Or(l.MaxHeaders, d.MaxHeaders)
	l.MaxHeaderBytes = cmp.Or(l.MaxHeaderBytes, d.MaxHeaderBytes)
	l.MaxKeyBytes = cmp.Or(l.MaxKeyBytes, d.MaxKeyBytes)
	l.MaxRatio = cmp.Or(l.MaxRatio, d.MaxRatio)
	l.Heartbeat = cmp.Or(l.Heartbeat, d.Heartbeat)
	l.AppendTimeout = cmp.Or(l.AppendTimeout, d.AppendTimeout)
	l.BodyTimeout = cmp.Or(l.BodyTimeout, d.BodyTimeout)
	l.LinesTimeout = cmp.Or(l.LinesTimeout, d.LinesTimeout)
	l.MaxPage = cmp.Or(l.MaxPage, d.MaxPage)
	l.MaxScans = cmp.Or(l.MaxScans, d.MaxScans)
	l.ScanWait = cmp.Or(l.ScanWait, d.ScanWait)
	l.ScanTime = cmp.Or(l.ScanTime, d.ScanTime)
	l.BatchWait = cmp.Or(l.BatchWait, d.BatchWait)
	return l
}

// record returns the limits of a record's key and headers.
func (l *Limits) record() recordjson.Limits {
	return recordjson.Limits{
		MaxKeyBytes: l.MaxKeyBytes, MaxHeaders: l.MaxHeaders, MaxHeaderBytes: l.MaxHeaderBytes, MaxRecords: l.MaxBatchRecords,
	}
}
