package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestOrders moves orders from topic to topic, exactly once, while nodes that lead are
// killed: of the topics, of the group, of the transactions. With CHAOS_TIME, which
// "make chaos" sets, it injects faults until that time is over, and each kind at least once.
func TestOrders(t *testing.T) {
	t.Parallel()
	duration, nemeses := 5*time.Second, []Nemesis{Kill(LeaderOf)}
	if s := os.Getenv("CHAOS_TIME"); s != "" {
		var err error
		if duration, err = time.ParseDuration(s); err != nil {
			t.Fatalf("CHAOS_TIME: %v", err)
		}
		if nemeses = chosen(Nemeses(), os.Getenv("CHAOS_ONLY")); len(nemeses) == 0 {
			t.Skip("CHAOS_ONLY chooses what only TestNemeses has")
		}
	}
	c, seed := startCluster(t, 3), seedFromEnv(t)
	t.Logf("CHRONIK_CHAOS_SEED=%d", seed)
	o := newOrders(t, c, seed)
	watched, moved, taken := begin(t, o.Watch), begin(t, o.Move), begin(t, o.Take)

	s := &Scene{Cluster: c, Random: rand.New(rand.NewPCG(seed, 0)), Topics: ordersTopics()}
	led := []string{ordersTopic, paidTopic, mailTopic, "__consumer_offsets", "__transaction_state"}
	d := deck{all: nemeses}
	for round, end := 0, time.Now().Add(duration); round < max(3, len(nemeses)) || time.Now().Before(end); round++ {
		if err := s.wait(t.Context(), 200*time.Millisecond, time.Second); err != nil {
			t.Fatal(err)
		}
		s.Topic = led[s.Random.IntN(len(led))]
		n := d.next(s)
		recovered, err := s.Run(t.Context(), n, patience)
		if err != nil {
			t.Fatalf("round %d: %v\n%s", round, err, c.Logs())
		}
		t.Logf("%s of %s, in sync %d ms after it ended", n.Name, s.Topic, recovered.Milliseconds())
	}
	expectMoved(t, c, o, taken, moved, watched)
}

func ordersTopics() []string { return []string{ordersTopic, paidTopic, mailTopic, scrapsTopic} }

// newOrders makes the topics and their clients, none of which runs.
func newOrders(t *testing.T, c *Cluster, seed uint64) *Orders {
	t.Helper()
	for _, topic := range ordersTopics() {
		configs := `"segment.bytes":"1048576"`
		if topic == scrapsTopic {
			configs = fmt.Sprintf(`"max.message.bytes":"%d"`, scrapsMost)
		}
		createTopic(t, c.Members[0].URL, fmt.Sprintf(`{"name":%q,"partitions":%d,"replication_factor":3,"configs":{%s}}`,
			topic, ordersPartitions, configs))
	}
	return NewOrders(seed, c.URLs()...)
}

// begin runs clients until the function that it returns is called, or the test ends.
func begin(t *testing.T, run func(context.Context)) (end func()) {
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { run(ctx) })
	end = sync.OnceFunc(func() { stop(); wg.Wait() })
	t.Cleanup(end)
	return end
}

// expectMoved ends the clients one after the other, once every order was moved, and
// judges what they were told.
func expectMoved(t *testing.T, c *Cluster, o *Orders, taken, moved, watched func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	err := Await(ctx, func() error {
		if committed, refused := o.Counts(); committed < 50 || refused < 5 {
			return fmt.Errorf("%d transactions were committed and %d refused: too few to prove anything", committed, refused)
		}
		taken()
		lag, err := o.Lag(c.Members[0].URL)
		if err == nil && lag > 0 {
			err = fmt.Errorf("%d orders wait", lag)
		}
		return err
	})
	if err != nil {
		t.Errorf("%v\n%s", err, c.Logs())
	}
	for _, end := range []func(){taken, moved, watched} {
		end()
	}
	// Coordinators complete transactions after responding, and replicas are only
	// equal if nothing is being written when the nodes stop.
	err = Await(ctx, func() error {
		var open struct{ Transactions []struct{ ID, State string } }
		err := c.Get(ctx, c.Members[0], "/v1/transactions?open=true", &open)
		if err == nil && len(open.Transactions) > 0 {
			err = fmt.Errorf("transactions are still open: %v", open.Transactions)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	report, faults := o.Check(ctx, c.Members[1].URL)
	t.Log(report)
	if len(faults) > 0 {
		t.Errorf("promises broken:\n%s\n%s", strings.Join(faults[:min(len(faults), 50)], "\n"), c.Logs())
	}
	expectEqualLogs(ctx, t, c)
}

// An audit that can't fail proves nothing.
func TestAudit(t *testing.T) {
	at := func(offset int64) Place { return Place{0, offset} }
	b := books{committed: map[string][]placed{"x": {{paidTopic, 0, 0}, {mailTopic, 0, 0}}}, refused: map[string]string{"bad": "acknowledged"}}
	whole := map[Place]string{at(0): "a x", at(2): "b y"}
	if faults := b.audit([]string{"a", "b"}, whole, whole); len(faults) > 0 {
		t.Errorf("what is whole has faults: %q", faults)
	}
	for name, tt := range map[string]struct{ paid, mail map[Place]string }{
		"an order is lost":            {map[Place]string{at(0): "a x"}, map[Place]string{at(0): "a x"}},
		"half of a transaction":       {whole, map[Place]string{at(0): "a x"}},
		"the other half":              {map[Place]string{at(0): "a x"}, whole},
		"two halves":                  {whole, map[Place]string{at(0): "a x", at(2): "b z"}},
		"paid twice":                  {map[Place]string{at(0): "a x", at(2): "b y", at(3): "b y"}, whole},
		"mailed twice":                {whole, map[Place]string{at(0): "a x", at(2): "b y", at(3): "b y"}},
		"what was refused":            {map[Place]string{at(0): "a x", at(2): "b bad"}, map[Place]string{at(0): "a x", at(2): "b bad"}},
		"not where it was said to be": {map[Place]string{at(1): "a x", at(2): "b y"}, whole},
	} {
		if len(b.audit([]string{"a", "b"}, tt.paid, tt.mail)) == 0 {
			t.Errorf("%s: no fault was found", name)
		}
	}
	if len(readAlong(paidTopic, map[Place]string{at(1): "c z"}, whole)) != 1 {
		t.Error("a reader saw what is not there, and no fault was found")
	}
}
