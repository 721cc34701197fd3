package servertest

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/config"
)

// The flags limit the session timeouts of Kafka consumers. HTTP members keep their documented range.
func TestGroupSessionTimeoutLimits(t *testing.T) {
	parallel(t)
	n := Start(t, WithConfig(func(c *config.Config) {
		c.GroupInitialDelay, c.GroupMinSessionTimeout, c.GroupMaxSessionTimeout = 0, time.Second, 10*time.Second
	}))
	cl := kafkaClient(t, []*Node{n})
	for millis, want := range map[int32]error{
		999: kerr.InvalidSessionTimeout, 1000: kerr.MemberIDRequired, 10_000: kerr.MemberIDRequired, 10_001: kerr.InvalidSessionTimeout,
	} {
		req := kmsg.NewPtrJoinGroupRequest()
		req.Group, req.ProtocolType, req.SessionTimeoutMillis = "kafka", "consumer", millis
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		resp, err := req.RequestWith(t.Context(), cl)
		if err != nil {
			t.Fatal(err)
		}
		if got := kerr.ErrorForCode(resp.ErrorCode); got != want {
			t.Errorf("session timeout of %d ms: %v, want %v", millis, got, want)
		}
	}
	call(t, n, "POST /v1/topics", `{"name":"t"}`, jsonType).want(t, 201)
	call(t, n, "POST /v1/groups/http/poll", `{"topics":["t"],"wait_ms":0,"session_ms":30000}`, jsonType).want(t, 200)
}
