package node

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
)

// trio is an image of three nodes with two partitions.
func trio(t *testing.T) (img *meta.Image, apply func(meta.Command)) {
	img = meta.NewImage()
	index := uint64(0)
	apply = func(c meta.Command) {
		t.Helper()
		index++
		r, _, _, err := img.Apply(index, meta.Encode(meta.Request{TimeMs: 1}, c))
		if err != nil || r.Code != 0 {
			t.Fatalf("%T: %v %v", c, err, r.Err())
		}
	}
	for id := range meta.NodeID(3) {
		apply(&meta.RegisterBroker{ID: id + 1, Incarnation: meta.ID{byte(id + 1)}, Directory: meta.ID{byte(id + 1)}})
	}
	apply(&meta.CreateTopic{ID: meta.ID{1}, Name: "t", RFExplicit: true, Assignments: [][]meta.NodeID{{1, 2, 3}, {2}}})
	return img, apply
}

// A node is not ready, and others don't go, while its copies lack records that
// somebody has.
func TestWhoIsInSync(t *testing.T) {
	img, apply := trio(t)
	notWaiting := func(server.TopicID, int32, int32) []meta.NodeID { return nil }
	want := func(why string, behind int, others bool) {
		t.Helper()
		if n, ok := lacking(img, 2, notWaiting), whole(img, 1); n != behind || ok != others {
			t.Errorf("%s: node 2 lacks %d, the others are whole: %v", why, n, ok)
		}
	}
	want("all is well", 0, true)
	apply(&meta.FenceBroker{ID: 2})
	want("node 2 left", 1, false)
	apply(&meta.UnfenceBroker{ID: 2})
	want("node 2 is back", 1, false)
	p := func() meta.Partition { topic, _ := img.Topic("t"); return topic.Partitions[0] }
	leader, _ := img.Broker(1)
	apply(&meta.AlterPartition{
		TopicID: meta.ID{1}, Leader: 1, BrokerEpoch: leader.Epoch, LeaderEpoch: p().LeaderEpoch,
		PartitionEpoch: p().PartitionEpoch, ISR: []meta.NodeID{1, 2, 3},
	})
	want("node 2 has caught up", 0, true)
}

func TestHolding(t *testing.T) {
	const limit = 10 * time.Minute
	begin := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		led, whole func(second int) bool
		want       int // seconds
	}{
		"nobody is away":           {yes, yes, 20},
		"one after the other":      {yes, func(s int) bool { return s > 300 || s%30 > 15 }, 320},
		"one never comes back":     {yes, no, 600},
		"an election":              {func(s int) bool { return s%10 > 5 }, no, 600},
		"the others stop, as well": {func(s int) bool { return s < 5 }, no, 24},
	} {
		h := holding{quietTime, begin, begin, begin}
		s := 0
		for ; h.on(begin.Add(time.Duration(s)*time.Second), limit, c.led(s), c.whole(s)); s++ {
		}
		if s != c.want {
			t.Errorf("%s: it goes after %d s, want %d", name, s, c.want)
		}
	}
}

func yes(int) bool { return true }
func no(int) bool  { return false }

// A node that was told to stop serves for a while, says that it is not ready,
// and has its clients connect elsewhere.
func TestServesWhileItLeaves(t *testing.T) {
	cfg := config.Default()
	cfg.HTTP, cfg.Kafka, cfg.Peer, cfg.DataDir = "127.0.0.1:0", "", "127.0.0.1:0", t.TempDir()+"/data"
	cfg.JournalBytes = 1 << 20 // written full of zeros at the start
	n, err := Start(t.Context(), cfg, Options{Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	ask := func(method, path string) (resp *http.Response, text string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, n.URL()+path, strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "text/plain")
		if resp, err = http.DefaultClient.Do(req); err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp, string(body)
	}
	if resp, text := ask(http.MethodGet, "/readyz"); resp.StatusCode != http.StatusOK || resp.Close {
		t.Errorf("before: %s, closes: %v: %s", resp.Status, resp.Close, text)
	}
	if d := n.shutdownDelay(time.Now()); d != 0 {
		t.Errorf("without a proxy, the shutdown is delayed by %s", d)
	}
	asked := time.Now()
	ask(http.MethodGet, "/readyz?exclude=metadata")
	if recent, old := n.shutdownDelay(asked), n.shutdownDelay(time.Now().Add(proxyDelay)); recent != proxyDelay || old != 0 {
		t.Errorf("the shutdown is delayed by %s after a proxy's check, and by %s once the checks have ended", recent, old)
	}
	n.linger(0)
	if resp, text := ask(http.MethodGet, "/readyz"); resp.StatusCode != http.StatusServiceUnavailable ||
		!strings.Contains(text, errLeaving.Error()) {
		t.Errorf("%s: %s", resp.Status, text)
	}
	if resp, text := ask(http.MethodPost, "/v1/topics/t/records"); resp.StatusCode != http.StatusCreated || !resp.Close {
		t.Errorf("%s, closes: %v: %s", resp.Status, resp.Close, text)
	}
	http.DefaultClient.CloseIdleConnections()
	if err := n.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
