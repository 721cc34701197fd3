package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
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

// docs/reference/ERRORS.md lists every code of problem.Table with its title, and its description from openapi.yaml.
//
//test:quick
func TestReferenceErrors(t *testing.T) {
	t.Parallel()
	described := readDescription(t).Parts.Problems
	rows := slices.SortedFunc(slices.Values(problem.Table[:]), func(a, b problem.Row) int {
		return cmp.Or(cmp.Compare(a.Status, b.Status), cmp.Compare(a.Code, b.Code))
	})
	var table strings.Builder
	table.WriteString("| Code | Status | Retryable | Meaning | Cause and remedy |\n|-|-|-|-|-|\n")
	for _, r := range rows {
		remedy := described[r.Code].Description
		if remedy == "" || strings.ContainsAny(remedy, "|\n") {
			t.Errorf("openapi.yaml: components.x-problems.%s needs a description that fits a table cell, has %q", r.Code, remedy)
		}
		retryable := "no"
		if r.Retryable {
			retryable = "yes"
		}
		if r.Outcome == problem.Unknown {
			retryable += ", outcome `unknown`"
		}
		fmt.Fprintf(&table, "| `%s` | %d | %s | %s | %s |\n", r.Code, r.Status, retryable, r.Title, remedy)
	}
	manual.CheckSection(t, "../docs/reference/ERRORS.md", "codes", table.String())
}

// needs describes the permissions that a route requires.
func needs(a authz.Access) string {
	text := "authentication"
	switch {
	case a.Public:
		text = "nothing"
	case a.Admin:
		text = "the `admin` role"
	case a.Op != 0:
		text = a.Op.String() + " on the " + strings.ToLower(a.On.String())
	}
	if a.Note != "" {
		text += "; " + a.Note
	}
	return text
}

// docs/reference/PERMISSIONS.md lists every route with the permissions that it requires.
//
//test:quick
func TestReferenceRoutePermissions(t *testing.T) {
	t.Parallel()
	type row struct{ method, pattern, needs string }
	var rows []row
	for route, a := range routeAccess(t) {
		if method, pattern, _ := strings.Cut(route, " "); method != http.MethodHead { // the same as GET
			rows = append(rows, row{method, pattern, needs(a)})
		}
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Or(cmp.Compare(a.pattern, b.pattern), cmp.Compare(a.method, b.method)) })
	// Routes of one resource that need the same permissions share a row.
	type group struct{ resource, needs string }
	var groups []group
	routes := map[group][]string{}
	for _, r := range rows {
		resource, _, _ := strings.Cut(strings.TrimPrefix(r.pattern, "/v1/"), "/")
		g := group{resource, r.needs}
		if routes[g] == nil {
			groups = append(groups, g)
		}
		routes[g] = append(routes[g], "`"+r.method+" "+r.pattern+"`")
	}
	var b strings.Builder
	b.WriteString("| Routes | Require |\n|-|-|\n")
	for _, g := range groups {
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(routes[g], ", "), g.needs)
	}
	manual.CheckSection(t, "../docs/reference/PERMISSIONS.md", "routes", b.String())
}

//test:quick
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
		{Name: "Pause of the client while it sends a request body", Value: manual.Duration(c.BodyTimeout), Flag: "--body-timeout"},
		{Name: "Pause of the client while it streams a body of lines", Value: manual.Duration(c.LinesTimeout), Flag: "--lines-timeout"},
		{Name: "Wait for a write to be acknowledged", Value: manual.Duration(l.AppendTimeout)},
		{Name: "`Idempotency-Key`", Value: manual.Size(partition.MaxIdempotencyKey)},
		{Name: "Producer name", Value: manual.Size(meta.MaxProducerName)},
		{Name: "Fence token (locks out a partition's previous writer)", Value: manual.Size(partition.MaxFenceToken)},
		{Name: "Records per JSON page", Value: manual.Count(l.MaxReadRecords)},
		{Name: "`max_bytes` of a read", Value: manual.Size(l.MaxReadBytes)},
		{Name: "`wait` of a long poll", Value: manual.Duration(l.MaxWait)},
		{Name: "Topics per read or group poll", Value: manual.Count(read.MaxTopics)},
		{Name: "Partitions in which one read can wait for new records", Value: manual.Count(read.MaxPartitions)},
		{Name: "`where` expression", Value: manual.Size(search.MaxExpression)},
		{Name: "Concurrent searches per node", Value: manual.Count(l.MaxScans)},
		{Name: "Open searches per node, including searches that wait for their client", Value: manual.Count(l.MaxScans * read.OpenScansPerSlot)},
		{Name: "Items per page of a list", Value: manual.Count(l.MaxPage)},
		{Name: "Group id", Value: manual.Size(maxGroupID)},
		{Name: "Records per group poll", Value: manual.Count(min(l.MaxReadRecords, group.MaxAckPartitions))},
		{Name: "Session timeout of a group member", Value: manual.Duration(minSession) + " to " + manual.Duration(maxSession)},
		{Name: "Metadata of a committed offset", Value: manual.Size(maxCommitMetadata)},
		{Name: "Records per receive from a queue", Value: manual.Count(min(l.MaxReadRecords, recordjson.MaxReceipts))},
		{Name: "Receipts (handles of received jobs) per request to a queue", Value: manual.Count(recordjson.MaxReceipts)},
		{Name: "Lifetime of a signed URL", Value: manual.Count(maxSignedSeconds/(24*3600)) + " days"},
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
