package kafka

import (
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/test/manual"
)

//test:quick
func TestReferenceLimits(t *testing.T) {
	l, c := Limits{}.withDefaults(), config.Default()
	manual.CheckSection(t, "../docs/reference/LIMITS.md", "kafka", manual.LimitTable([]manual.Limit{
		{Name: "Produce request", Value: manual.Size(l.FrameBytes)},
		{Name: "Any other request", Value: manual.Size(l.RequestBytes)},
		{Name: "Fetch response (as low as 16 MiB if `--max-in-flight-bytes` is small)", Value: manual.Size(l.FetchBytes)},
		{Name: "Fetch sessions per node", Value: manual.Count(l.FetchSessions)},
		{Name: "Share sessions per node", Value: manual.Count(l.ShareSessions)},
		{Name: "Partitions of a share session", Value: manual.Count(sessionParts)},
		{Name: "Time to authenticate", Value: manual.Duration(l.Login)},
		{Name: "Idle connection", Value: manual.Duration(l.Idle)},
		{Name: "Lowest `session.timeout.ms`", Value: manual.Duration(c.GroupMinSessionTimeout), Flag: "--group-min-session-timeout"},
		{Name: "Highest `session.timeout.ms`", Value: manual.Duration(c.GroupMaxSessionTimeout), Flag: "--group-max-session-timeout"},
		{Name: "Highest `transaction.timeout.ms`", Value: manual.Duration(c.TransactionMaxTimeout), Flag: "--transaction-max-timeout"},
		{Name: "`transactional.id`", Value: manual.Size(txn.MaxID)},
	}))
}

func TestFetchBytesFollowMemory(t *testing.T) {
	for inFlight, want := range map[int64]int{32 << 20: 16 << 20, 192 << 20: 24 << 20, 1 << 30: 32 << 20} {
		if got := (Limits{InFlightBytes: inFlight}).withDefaults().FetchBytes; got != want {
			t.Errorf("with %d bytes in flight, a fetch response has %d bytes, want %d", inFlight, got, want)
		}
	}
}
