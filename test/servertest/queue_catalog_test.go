package servertest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
)

// catalogPut creates or changes a queue.
func catalogPut(t testing.TB, n *Node, name string, change func(*queue.Settings)) (*queue.Queue, bool, error) {
	return n.Node().Queues().Configure(t.Context(), name, func(current *queue.Settings) (queue.Settings, error) {
		if current == nil {
			current = new(queue.Defaults(name))
		}
		change(current)
		return *current, nil
	})
}

func catalogMustPut(t testing.TB, n *Node, name string, change func(*queue.Settings)) *queue.Queue {
	t.Helper()
	q, _, err := catalogPut(t, n, name, change)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func catalogTopics(topics ...string) func(*queue.Settings) {
	return func(s *queue.Settings) { s.Topics = topics }
}

func TestQueueCatalog(t *testing.T) {
	parallel(t)
	n := Start(t)
	queues := n.Node().Queues()
	fill(t, n, 2, 3)
	create(t, n, `{"name":"keys","configs":{"cleanup.policy":"compact"}}`)

	q := catalogMustPut(t, n, "q", func(s *queue.Settings) { s.Topics, s.From.Latest = []string{"t", "later", "t"}, true })
	topic, _ := n.Broker.Topic("t")
	if origin, _ := q.Origin(topic, 1); origin.Offset != 3 || !slices.Equal(q.Settings.Topics, []string{"later", "t"}) {
		t.Errorf("topics %v, origin %+v", q.Settings.Topics, origin)
	}
	if _, err := n.Broker.Topic("q.dead"); err != nil {
		t.Error(err)
	}
	if same := catalogMustPut(t, n, "q", catalogTopics("t", "later")); same != q {
		t.Error("equal settings replaced the definition")
	}
	changed := catalogMustPut(t, n, "q", func(s *queue.Settings) { s.From = queue.Start{} })
	if !reflect.DeepEqual(changed.Subscriptions, q.Subscriptions) {
		t.Error("changing from moved a topic that the queue already reads")
	}

	topics, _ := n.Broker.Topics("", "", 100)
	for want, change := range map[string]func(*queue.Settings){
		"internal topic":  catalogTopics("__consumer_offsets"),
		"is compacted":    func(s *queue.Settings) { s.DeadLetterTopic = "keys" },
		"would return":    func(s *queue.Settings) { s.Topics, s.DeadLetterTopic = []string{"q.dead"}, "later" },
		"max_deliveries":  func(s *queue.Settings) { s.MaxDeliveries = 0 },
		"limit is 65536;": func(s *queue.Settings) { s.KafkaConfigs = map[string]string{"a": strings.Repeat("a", 1<<16)} },
	} {
		if _, _, err := catalogPut(t, n, "rejected", change); !errors.Is(err, queue.ErrInvalidSettings) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
	after, _ := n.Broker.Topics("", "", 100)
	if after = slices.DeleteFunc(after, func(t server.Topic) bool { return t.Internal }); len(after) > len(topics) || len(queues.List()) != 1 {
		t.Errorf("rejected requests left topics %v and queues %v", after, queues.List())
	}

	if _, err := n.Broker.QueueEntries().Set(t.Context(), "damaged", []byte("{"), 0, 0); err != nil {
		t.Fatal(err)
	}
	n.Restart()
	queues = n.Node().Queues()
	if list := queues.List(); len(list) != 1 || !reflect.DeepEqual(list[0], changed) || !queues.Unreadable() {
		t.Errorf("after a restart: %+v", list)
	}
	if err := queues.Delete(t.Context(), "damaged"); err != nil || queues.Unreadable() {
		t.Errorf("delete an unreadable queue: %v", err)
	}
	if err := queues.Delete(t.Context(), "damaged"); !errors.Is(err, queue.ErrUnknownQueue) {
		t.Errorf("delete it again: %v", err)
	}
}

func TestQueueChangesAtSeveralNodes(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	var requests sync.WaitGroup
	var creations, cycles atomic.Int32
	for i := range 9 {
		requests.Go(func() {
			_, created, err := catalogPut(t, c.Nodes[i%3], "shared", func(s *queue.Settings) { s.Topics = append(s.Topics, fmt.Sprint("t", i)) })
			if err != nil {
				t.Error(err)
			} else if created {
				creations.Add(1)
			}
		})
	}
	for i, n := range c.Nodes { // together, these would form a cycle
		requests.Go(func() {
			_, _, err := catalogPut(t, n, fmt.Sprint("ring", i), func(s *queue.Settings) {
				s.Topics, s.DeadLetterTopic = []string{fmt.Sprint("ring", i)}, fmt.Sprint("ring", (i+1)%3)
			})
			if errors.Is(err, queue.ErrInvalidSettings) {
				cycles.Add(1)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
	requests.Wait()
	if creations.Load() != 1 || cycles.Load() != 1 {
		t.Errorf("%d creations and %d rejected cycles, want one of each", creations.Load(), cycles.Load())
	}
	for _, n := range c.Nodes {
		if q, ok := n.Node().Queues().Lookup("shared"); !ok || len(q.Settings.Topics) != 9 {
			t.Errorf("a change was lost: %+v", q)
		}
	}

	for _, n := range c.Nodes { // the coordinator is another node for two of them
		if p := call(t, n, "POST /v1/groups/shared/poll", `{"topics":["ring0"]}`, jsonType).want(t, 409).problem(t); p.Code != "name_in_use" {
			t.Errorf("poll: %+v", p)
		}
	}
}

func TestQueuesAndGroupsHaveDistinctNames(t *testing.T) {
	parallel(t)
	n := Start(t)
	fill(t, n, 1, 1)
	call(t, n, "POST /v1/groups/g/poll", `{"topics":["t"]}`, jsonType).want(t, 200)
	if _, _, err := catalogPut(t, n, "g", catalogTopics("t")); !errors.Is(err, queue.ErrNameInUse) {
		t.Errorf("a queue with a group's name: %v", err)
	}
	if _, err := n.Broker.Topic("g.dead"); err == nil {
		t.Error("the rejected queue has a dead-letter topic")
	}

	catalogMustPut(t, n, "q", catalogTopics("t"))
	call(t, n, "POST /v1/groups/q/poll", `{"topics":["new"]}`, jsonType).want(t, 409)
	if _, err := n.Broker.Topic("new"); err == nil {
		t.Error("the rejected poll has created its topic")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	send := func(req kmsg.Request) kmsg.Response {
		t.Helper()
		resp, err := client.Broker(1).Request(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	topic, _ := n.Broker.Topic("t")
	join := send(&kmsg.JoinGroupRequest{
		Group: "q", SessionTimeoutMillis: 10_000, ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}).(*kmsg.JoinGroupResponse)
	heartbeat := send(&kmsg.ConsumerGroupHeartbeatRequest{
		Group: "q", MemberID: "m", RebalanceTimeoutMillis: 10_000, SubscribedTopicNames: []string{"t"},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}).(*kmsg.ConsumerGroupHeartbeatResponse)
	commit := send(&kmsg.OffsetCommitRequest{Group: "q", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", TopicID: topic.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}},
	}}).(*kmsg.OffsetCommitResponse)
	producer := send(&kmsg.InitProducerIDRequest{
		TransactionalID: new("x"), TransactionTimeoutMillis: 10_000, ProducerID: -1, ProducerEpoch: -1,
	}).(*kmsg.InitProducerIDResponse)
	txnCommit := send(&kmsg.TxnOffsetCommitRequest{
		TransactionalID: "x", Group: "q", ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}},
	}).(*kmsg.TxnOffsetCommitResponse)
	got := []int16{join.ErrorCode, heartbeat.ErrorCode, commit.Topics[0].Partitions[0].ErrorCode, txnCommit.Topics[0].Partitions[0].ErrorCode}
	notFound := kerr.GroupIDNotFound.Code
	if want := []int16{kerr.InconsistentGroupProtocol.Code, notFound, notFound, notFound}; !slices.Equal(got, want) {
		t.Errorf("codes %v, want %v", got, want)
	}

	if err := n.Node().Queues().Delete(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	call(t, n, "POST /v1/groups/q/poll", `{"topics":["t"]}`, jsonType).want(t, 200)
}

func TestQueueYieldsToAGroupCreatedMeanwhile(t *testing.T) {
	parallel(t)
	n := Start(t)
	queues := queue.New(queue.Options{
		Broker: n.Broker, Node: 1, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		GroupExists: func(_ context.Context, name string) (bool, error) { // the group appears just as the queue is stored
			_, stored := n.Broker.QueueEntries().Get(name)
			return stored, nil
		},
	})
	defer queues.Close()
	_, _, err := queues.Configure(t.Context(), "q", func(*queue.Settings) (queue.Settings, error) { return queue.KafkaDefaults(), nil })
	if _, exists := queues.Lookup("q"); exists || !errors.Is(err, queue.ErrNameInUse) {
		t.Errorf("the queue exists: %t, error: %v", exists, err)
	}
}
