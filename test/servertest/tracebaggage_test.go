package servertest

import (
	"net/http"
	"strings"
	"testing"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

func TestBaggageReachesRecordsAndWebhooks(t *testing.T) {
	e := newPushEndpoint(t).listen()
	_, _, leader, front := tracedCluster(t, pushAllow(e.addr))
	pushCreate(t, leader, e, "", "")
	const baggage = "tenant=a%2Bb,plan=pro"
	for _, n := range []*Node{leader, front} {
		produce(t, n, "t", "single", "baggage: "+baggage)
		call(t, n, "POST /v1/topics/t/batches", `{"records":[{"value":"batch"}]}`, jsonType, "baggage: "+baggage, "traceparent: "+traceparent(traceOne))
		call(t, n, "POST /v1/transactions", `{"produce":[{"topic":"t","value":"v"}]}`, jsonType, "baggage: "+baggage).want(t, http.StatusOK)
	}
	for i, got := range e.await(6) {
		if got.Get("Baggage") != baggage {
			t.Errorf("webhook %d has the baggage %q", i, got.Get("Baggage"))
		}
	}

	// A write that fits only without its baggage succeeds.
	create(t, front, `{"name":"small","partitions":1,"configs":{"max.message.bytes":"1000"}}`)
	large := "baggage: k=" + strings.Repeat("v", 600)
	produce(t, front, "small", strings.Repeat("x", 500), large)
	call(t, front, "POST /v1/transactions", `{"produce":[{"topic":"small","value":"1"},{"topic":"small","value":"2"}]}`, jsonType, large).want(t, http.StatusOK)
}

func TestFailedConditionMarksNoSpanAsAnError(t *testing.T) {
	c, receiver, leader, front := tracedCluster(t)
	for _, n := range []*Node{leader, front} {
		call(t, n, "POST /v1/topics/t/records?partition=0&expect_offset=5", "v", "Content-Type: text/plain",
			"traceparent: "+traceparent(traceOne)).want(t, http.StatusPreconditionFailed)
	}
	exportSpans(c)
	rejected := map[string]bool{}
	for _, s := range receiver.Spans() {
		for _, event := range s.GetEvents() {
			if rejected[s.GetName()] = true; event.GetName() != "rejected" {
				t.Errorf("span %s has the event %v", s.GetName(), event)
			}
		}
		if s.GetStatus().GetCode() == tracepb.Status_STATUS_CODE_ERROR {
			t.Errorf("span %s: %v", s.GetName(), s.GetStatus())
		}
	}
	if !rejected["append"] || !rejected["forward"] || !rejected["POST /v1/topics/{topic}/records"] {
		t.Errorf("the spans with the reason are %v", rejected)
	}
}
