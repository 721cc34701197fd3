package api

import (
	"testing"

	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/test/manual"
)

func TestReferenceLimits(t *testing.T) {
	const page = "../docs/reference/LIMITS.md"
	l, c := DefaultLimits(), config.Default()
	manual.CheckSection(t, page, "http", manual.LimitTable([]manual.Limit{
		{Name: "Body of a single-record write", Value: manual.Size(int64(c.MaxRecordBytes)), Flag: "--max-record-bytes"},
		{Name: "Record key", Value: manual.Size(l.MaxKeyBytes)},
		{Name: "Headers per record", Value: manual.Count(l.MaxHeaders)},
		{Name: "Total size of a record's headers", Value: manual.Size(l.MaxHeaderBytes)},
		{Name: "Body of a JSON batch or transaction", Value: manual.Size(int64(c.MaxBatchBytes)), Flag: "--max-batch-bytes"},
		{Name: "Records per JSON batch", Value: manual.Count(c.MaxBatchRecords), Flag: "--max-batch-records"},
		{Name: "Body of an administrative request", Value: manual.Size(l.MaxControlBytes)},
		{Name: "Compression ratio of a body above 1 MiB", Value: manual.Count(l.MaxRatio)},
		{Name: "Pause within a request body", Value: manual.Duration(c.BodyTimeout), Flag: "--body-timeout"},
		{Name: "Pause within a streamed upload", Value: manual.Duration(c.LinesTimeout), Flag: "--lines-timeout"},
		{Name: "Wait for a write to be acknowledged", Value: manual.Duration(l.AppendTimeout)},
		{Name: "`Idempotency-Key`", Value: manual.Size(partition.MaxIdempotencyKey)},
		{Name: "Producer name", Value: manual.Size(meta.MaxProducerName)},
		{Name: "Fence token", Value: manual.Size(partition.MaxFenceToken)},
		{Name: "Records per JSON page", Value: manual.Count(l.MaxReadRecords)},
		{Name: "`max_bytes` of a read", Value: manual.Size(l.MaxReadBytes)},
		{Name: "`wait` of a long poll", Value: manual.Duration(l.MaxWait)},
		{Name: "Topics per read or group poll", Value: manual.Count(read.MaxTopics)},
		{Name: "Partitions that one read can follow", Value: manual.Count(read.MaxPartitions)},
		{Name: "`where` expression", Value: manual.Size(search.MaxExpression)},
		{Name: "Concurrent searches per node", Value: manual.Count(l.MaxScans)},
		{Name: "Items per page of a list", Value: manual.Count(l.MaxPage)},
		{Name: "Group id", Value: manual.Size(maxGroupID)},
		{Name: "Records per group poll", Value: manual.Count(min(l.MaxReadRecords, group.MaxAckPartitions))},
		{Name: "Session timeout of a group member", Value: manual.Duration(minSession) + " to " + manual.Duration(maxSession)},
		{Name: "Metadata of a committed offset", Value: manual.Size(maxCommitMetadata)},
		{Name: "Transaction id", Value: manual.Size(recordjson.MaxTransactionID)},
		{Name: "Partitions per transaction", Value: manual.Count(write.MaxTransactionPartitions)},
	}))
	manual.CheckSection(t, page, "cluster", manual.LimitTable([]manual.Limit{
		{Name: "Partitions per cluster", Value: manual.Count(c.MaxPartitions), Flag: "--max-partitions"},
		{Name: "Partitions per topic", Value: manual.Count(meta.MaxPartitions)},
		{Name: "Replicas per partition", Value: manual.Count(meta.MaxReplicas)},
		{Name: "Topic name", Value: manual.Size(meta.MaxTopicName)},
		{Name: "Highest value of `max.message.bytes`", Value: manual.Size(topicconfig.MaxMessageBytes)},
		{Name: "Client connections per node; further ones wait", Value: manual.Count(c.MaxConnections), Flag: "--max-connections"},
	}))
}
