package servertest

import (
	"net/http"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

func TestIdempotencyKeyDoesNotDelayRetentionOrCompaction(t *testing.T) {
	parallel(t)
	n := Start(t, WithFS(vfs.NewMem()), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = 20 * time.Millisecond }))
	create(t, n, `{"name":"expiring","partitions":1,"configs":{"retention.ms":"100"}}`)
	create(t, n, `{"name":"compacted","partitions":1,"configs":{"cleanup.policy":"compact","max.compaction.lag.ms":"100"}}`)
	write := func(topic, value string) answer {
		return call(t, n, "POST /v1/topics/"+topic+"/records?key=k", value, "Idempotency-Key: "+value)
	}
	topics := []string{"expiring", "compacted"}
	for _, topic := range topics {
		write(topic, "old").want(t, http.StatusCreated)
		write(topic, "new").want(t, http.StatusCreated)
		wait.Until(t, "the first record of "+topic+" is removed", func() bool {
			return call(t, n, "GET /v1/topics/"+topic+"/partitions/0/records/0", "").StatusCode != http.StatusOK
		})
	}
	n.PowerLoss(1)
	for _, topic := range topics {
		write(topic, "old").want(t, http.StatusOK)
	}
}
