package servertest

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/test/wait"
)

// Metrics list the topics whose readers are blocked by an open transaction, oldest first,
// until it ends.
//
//test:quick
//test:race
func TestHeldTopics(t *testing.T) {
	parallel(t)
	n := Start(t)
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.TransactionalID("open"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	write := func(topics ...string) {
		t.Helper()
		var list []*kgo.Record
		for _, topic := range topics {
			if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: topic, Partitions: 1}); err != nil {
				t.Fatal(err)
			}
			list = append(list, &kgo.Record{Topic: topic, Value: []byte("1")}, &kgo.Record{Topic: topic, Value: []byte("2")})
		}
		if err := cl.ProduceSync(t.Context(), list...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	write("the-first")
	others := make([]string, telemetry.MostHeld)
	for i := range others {
		others[i] = fmt.Sprint("other-", i)
	}
	write(others...)
	s := n.Broker.State()
	if len(s.Held) != telemetry.MostHeld || s.Held[0].Topic != "the-first" || s.Held[0].Records != 2 || s.Held[0].Oldest != s.OldestTransaction {
		t.Errorf("%d topics, the first is %+v; the oldest transaction began %s ago", len(s.Held), s.Held[0], s.OldestTransaction)
	}
	if err := cl.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "no topic is held by the aborted transaction", func() bool { return len(n.Broker.State().Held) == 0 })
}
