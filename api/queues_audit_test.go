package api

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/queue"
)

func TestAuditOfDeliveryControls(t *testing.T) {
	before := queue.Settings{Push: &queue.Push{Headers: &queue.PushHeaders{"X-Key": "old"}}}
	after := queue.Settings{
		Where: "key == \"a\"\n|| true", RateLimit: &queue.RateLimit{Deliveries: 5, Period: time.Minute},
		Push: &queue.Push{Headers: &queue.PushHeaders{"X-Key": "new"}},
	}
	const want = `alter queue "q": push.headers=X-Key rate_limit=5/1m0s where="key == \"a\"\n|| true"`
	if got := describeChange("queue", "q", &before, &after, auditedSettings); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
