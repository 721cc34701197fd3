package servertest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	gappedStart = 100_000_000_000 // a copy's first hole fills many segments
	gappedJump  = 5_000_000_000   // more than a segment's index can span
)

// gappedSource is a cluster whose topic t begins at gappedStart, has a jump after its first record, and
// continues with transactions. Record number n has the key k(n mod 5), and a timestamp n seconds after began.
type gappedSource struct {
	*Node
	t         *testing.T
	writer    *kgo.Client
	began     time.Time
	pad       string
	written   int
	end       int64
	committed []gappedRecord
}

type gappedRecord struct {
	Offset int64
	Value  string
}

func (r gappedRecord) number() (n int) {
	fmt.Sscanf(r.Value, `{"n":%d`, &n)
	return n
}

func (r gappedRecord) String() string { return fmt.Sprint(r.number(), "@", r.Offset) }

func startGappedSource(t *testing.T, pad int, configs map[string]string) *gappedSource {
	t.Helper()
	s := &gappedSource{Node: Start(t, NoSync()), t: t, began: time.Now().Add(-time.Hour).Truncate(time.Second), pad: strings.Repeat(".", pad)}
	var batches []byte
	for _, offset := range []int64{gappedStart, gappedStart + gappedJump} {
		r, b := s.next(), record.NewBuilder(record.CodecNone)
		b.Reset(offset, 0)
		b.Append(r.Timestamp.UnixMilli(), r.Key, r.Value, nil)
		batches = b.Build(record.AppendHole(batches, max(s.end, gappedStart), offset, 0))
		s.committed, s.end = append(s.committed, gappedRecord{offset, string(r.Value)}), offset+1
	}
	// Only a restore can create such offsets.
	api, ctx := checked(t, s.Node), t.Context()
	_, err := api.BeginRestore(ctx, "b", client.ClusterBackup{Configs: map[string]string{}, Entries: []client.EntryBackup{}, Producers: []client.ProducerBackup{}})
	err = errors.Join(err, api.RestoreTopic(ctx, client.TopicBackup{
		ID: uuid.NewString(), Name: "t", Partitions: 1, Born: 1, Configs: configs, CreatedAt: s.began, LeaderEpochs: []int32{1},
	}))
	_, begun := api.BeginPartitionRestore(ctx, "t", 0, gappedStart, nil)
	_, filled := api.RestoreBatches(ctx, "t", 0, batches)
	if err := errors.Join(err, begun, filled, api.EndPartitionRestore(ctx, "t", 0, s.end), api.EndRestore(ctx)); err != nil {
		t.Fatal(err)
	}
	s.writer = tieredClient(t, s.Node, kgo.TransactionalID("writer"), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.ConcurrentTransactionsBackoff(time.Millisecond))
	return s
}

func (s *gappedSource) next() *kgo.Record {
	n := s.written
	s.written++
	return &kgo.Record{Key: fmt.Append(nil, "k", n%5), Value: fmt.Appendf(nil, `{"n":%d,"pad":%q}`, n, s.pad), Timestamp: s.timeOf(n)}
}

func (s *gappedSource) timeOf(n int) time.Time { return s.began.Add(time.Duration(n) * time.Second) }

// transact writes transactions of two records, and aborts every third, beginning with the second.
func (s *gappedSource) transact(count int) {
	s.t.Helper()
	for i := range count {
		err, commit := s.writer.BeginTransaction(), i%3 != 1
		for range 2 {
			r := s.next()
			if err = errors.Join(err, s.writer.ProduceSync(s.t.Context(), r).FirstErr()); commit {
				s.committed = append(s.committed, gappedRecord{r.Offset, string(r.Value)})
			}
		}
		if err = errors.Join(err, s.writer.EndTransaction(s.t.Context(), kgo.TransactionEndTry(commit))); err != nil {
			s.t.Fatal(err)
		}
		s.end += 3
	}
}

// awaitCopy waits until n has the source's last marker.
func (s *gappedSource) awaitCopy(n *Node) {
	s.t.Helper()
	wait.UntilState(s.t, fmt.Sprint("the copy up to offset ", s.end), func() (bool, any) {
		o, err := n.Broker.Offsets(s.t.Context(), "t", 0)
		m, _ := checked(s.t, n).Mirror(s.t.Context(), "m")
		return err == nil && o.HighWatermark == s.end && o.LogStart == gappedStart, fmt.Sprintf("%+v %v %+v", o, err, m)
	})
}

func (s *gappedSource) settings() client.MirrorSettings { return mirrorSettings([]*Node{s.Node}, "t") }

// readGapped follows the cursors of a read of a topic.
func readGapped(t *testing.T, n *Node, topic, query string) (all []gappedRecord) {
	t.Helper()
	for next := query; len(all) < 1000; {
		var page struct {
			Records []gappedRecord
			Cursor  string
		}
		call(t, n, "GET /v1/topics/"+topic+"/records?limit=4&"+next, "").want(t, http.StatusOK).decode(t, &page)
		if len(page.Records) == 0 {
			break
		}
		values, _ := url.ParseQuery(query)
		values.Del("from")
		values.Set("cursor", page.Cursor)
		all, next = append(all, page.Records...), values.Encode()
	}
	return all
}

// wantCopy reads a copy in every way that HTTP has, and with a Kafka client.
func (s *gappedSource) wantCopy(n *Node, topic string) {
	t := s.t
	t.Helper()
	want := func(what string, got, want []gappedRecord) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("%s: %s:\n got %v\nwant %v", topic, what, got, want)
		}
	}
	where := func(keep func(n int) bool) []gappedRecord {
		return slices.DeleteFunc(slices.Clone(s.committed), func(r gappedRecord) bool { return !keep(r.number()) })
	}
	newest := slices.Clone(s.committed)
	slices.Reverse(newest)
	for query, records := range map[string][]gappedRecord{
		"from=earliest":            s.committed,
		"from=earliest&order=time": s.committed,
		"order=newest":             newest,
		"from=earliest&key=k1":     where(func(n int) bool { return n%5 == 1 }),
		"from=earliest&where=" + url.QueryEscape("json.n != 2"): where(func(n int) bool { return n != 2 }),
		"order=newest&where=" + url.QueryEscape("json.n == 0"):  s.committed[:1],
		"from=" + s.timeOf(4).UTC().Format(time.RFC3339):        where(func(n int) bool { return n > 4 }), // 4 and 5 are aborted
	} {
		want(query, readGapped(t, n, topic, query), records)
	}
	if page := read(t, n, topic, 0, fmt.Sprint("offset=", gappedStart+12345)); page.LogStartOffset != gappedStart ||
		len(page.Records) == 0 || page.Records[0].Offset != gappedStart+gappedJump {
		t.Errorf("%s: a read within the jump: %.300v", topic, page)
	}

	var streamed []gappedRecord
	body := call(t, n, "GET /v1/topics/"+topic+"/partitions/0/records?from=earliest&format=ndjson&follow=false", "").want(t, http.StatusOK).body
	for line := range bytes.Lines(body) {
		if r := (gappedRecord{}); json.Unmarshal(line, &r) == nil && r.Value != "" {
			streamed = append(streamed, r)
		}
	}
	want("a stream", streamed, s.committed)

	var consumed []gappedRecord
	consumer := tieredClient(t, n, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(shortest))
	defer consumer.Close()
	wait.UntilState(t, "a Kafka consumer", func() (bool, any) {
		//lint:ignore SA1012 with a nil context, the call does not block
		for _, r := range consumer.PollFetches(nil).Records() {
			consumed = append(consumed, gappedRecord{r.Offset, string(r.Value)})
		}
		return len(consumed) >= len(s.committed), consumed
	})
	want("a Kafka consumer", consumed, s.committed)
}

func TestMirroredTopicServesReadsGroupsAndQueues(t *testing.T) {
	parallel(t)
	s := startGappedSource(t, 0, map[string]string{"cleanup.policy": "compact"})
	s.transact(6)
	n := Start(t, withMirrors(t), NoSync())
	createMirror(t, n, s.settings())
	call(t, n, "PUT /v1/queues/work", `{"topics":["t"],"from":"earliest"}`, jsonType).want(t, http.StatusCreated)
	s.awaitCopy(n)
	s.wantCopy(n, "t")

	latest := map[string]string{}
	for _, r := range s.committed {
		latest[fmt.Sprint("k", r.number()%5)] = r.Value
	}
	for key, want := range latest {
		if got := call(t, n, "GET /v1/topics/t/keys/"+key, "").want(t, http.StatusOK).body; string(got) != want {
			t.Errorf("key %s has %s, want %s", key, got, want)
		}
	}
	var keys struct{ Records []gappedRecord }
	if call(t, n, "GET /v1/topics/t/keys", "").want(t, http.StatusOK).decode(t, &keys); len(keys.Records) != len(latest) {
		t.Errorf("the keys have %v", keys.Records)
	}

	w := newWorker(t, "from", "earliest", "limit", 3)
	var polled []gappedRecord
	wait.UntilState(t, "the group reaches the end", func() (bool, any) {
		for _, r := range w.done(n, shortest).Records {
			polled = append(polled, gappedRecord{r.Offset, r.Value})
		}
		g := seeGroup(t, n)
		for _, p := range g.Partitions {
			if p.Lag > s.end-gappedStart {
				t.Errorf("the lag includes the first hole: %+v", p)
			}
		}
		return len(polled) > 0 && len(g.Partitions) == 1 && g.Partitions[0].Lag == 0, g
	})
	if !slices.Equal(polled, s.committed) {
		t.Errorf("the group got %v, want %v", polled, s.committed)
	}

	wantQueue := func(waiting int) {
		t.Helper()
		var q struct{ Waiting, Locked, Expired int }
		if call(t, n, "GET /v1/queues/work", "").want(t, http.StatusOK).decode(t, &q); q.Waiting != waiting || q.Locked+q.Expired != 0 {
			t.Errorf("the queue has %+v, want %d waiting", q, waiting)
		}
	}
	wantQueue(len(s.committed))
	jobs := storedReceive(t, n, len(s.committed))
	for _, r := range s.committed[1:] {
		storedAck(t, n, `{"accept":[%q]}`, jobs[r.Value].Receipt)
	}
	storedAck(t, n, `{"release":[{"receipt":%q,"delay_ms":0}]}`, jobs[s.committed[0].Value].Receipt)
	n.Restart() // the queue's stored state spans the jump
	if _, ok := storedReceive(t, n, 1)[s.committed[0].Value]; !ok {
		t.Error("the queue has lost its first record")
	}
}

func TestMirrorContinuesAfterARestore(t *testing.T) {
	parallel(t)
	s, store := startGappedSource(t, 0, map[string]string{}), s3test.Start(t)
	s.transact(3)
	n := Start(t, withMirrors(t), NoSync(), withStore(store.URL("points"), 0, time.Hour))
	createMirror(t, n, s.settings())
	s.awaitCopy(n)
	createPoint(t, n)
	s.transact(3)
	s.awaitCopy(n)
	createPoint(t, n)
	if objects := objectKeys(store, "/logs/"); len(objects) != 2 {
		t.Errorf("the second point does not continue the first: %q", objects)
	}

	restoreTopic(t, n, "plain", `{"source":"t"}`)
	s.wantCopy(n, "plain")
	if r := produce(t, n, "plain", "written here"); r.Offset != s.end {
		t.Errorf("the restored topic continues at %d, want %d", r.Offset, s.end)
	}

	dir := TempDir(t)
	if m, err := backup.Take(t.Context(), checked(t, n), dir, backupOptions()); err != nil || m.Mirrors() != 1 {
		t.Fatal(err, m)
	}
	s.transact(2)

	for _, from := range []string{dir, store.URL("points")} {
		restored := Start(t, withMirrors(t), NoSync())
		if warnings := storedRestore(t, from, restored); !strings.Contains(warnings, "chronik mirror resume m") {
			t.Errorf("%s: the warnings are %q", from, warnings)
		}
		if m, err := checked(t, restored).Mirror(t.Context(), "m"); err != nil || m.State != "paused" {
			t.Errorf("%s: the restored mirror is %+v: %v", from, m, err)
		}
		wantProblem(t, call(t, restored, "POST /v1/topics/t/records", "x"), http.StatusConflict, "mirrored_topic")
		call(t, restored, "POST /v1/mirrors/m/resume", "{}", jsonType).want(t, http.StatusOK)
		s.awaitCopy(restored)
		s.wantCopy(restored, "t")
	}
}

// A backup that took a mirror's gaps for compaction would read a log again, or never reach the end of a compacted one.
func TestBackupOfABusyMirror(t *testing.T) {
	parallel(t)
	for _, policy := range []string{"delete", "compact"} {
		s := startGappedSource(t, 0, map[string]string{"cleanup.policy": policy})
		s.transact(3)
		n := Start(t, withMirrors(t), NoSync())
		createMirror(t, n, s.settings())
		s.awaitCopy(n)
		var mu sync.Mutex
		var offsets []string
		m, err := backup.Take(t.Context(), intercepted(t, n, func(r *http.Request, _ *http.Response) {
			if strings.HasSuffix(r.URL.Path, "/topics/t/partitions/0/records") {
				mu.Lock()
				defer mu.Unlock()
				offsets = append(offsets, r.URL.Query().Get("offset"))
				s.transact(1)
				s.awaitCopy(n)
			}
		}), TempDir(t), backupOptions())
		if err != nil || len(offsets) == 0 || len(slices.Compact(slices.Sorted(slices.Values(offsets)))) != len(offsets) || m.Logs[0].Records < 6 {
			t.Errorf("%s: %v after reads from the offsets %v: %+v", policy, err, offsets, m)
		}
	}
}

func TestMirroredTopicIsTiered(t *testing.T) {
	parallel(t)
	s, store := startGappedSource(t, 20_000, map[string]string{}), s3test.Start(t)
	s.transact(6)
	c := StartCluster(t, 3, append([]Option{withMirrors(t), NoSync()}, withTiering(store)...)...)
	settings := s.settings()
	settings.ReplicationFactor = 3
	settings.Configs = map[string]string{"remote.storage.enable": "true", "local.retention.ms": "0", "segment.bytes": "65536"}
	createMirror(t, c.Nodes[0], settings)
	s.awaitCopy(c.Nodes[0])
	evicted := func(v tieredView) bool {
		return v.LocalStart != nil && v.RemoteEnd == s.end && *v.LocalStart >= s.end-12
	}
	awaitTiered(t, c.Nodes[0], "t", "local retention", evicted)

	leader := partitions(t, c.Nodes[0], "t")[0].Leader
	c.Stop(c.Nodes[leader-1])
	n := c.Nodes[leader%3]
	s.transact(6)
	s.awaitCopy(n)
	if v := awaitTiered(t, n, "t", "local retention after a leader change", evicted); v.LogStart != gappedStart {
		t.Errorf("%+v", v)
	}
	s.wantCopy(n, "t")
}

func TestMirrorCredentialsInBackups(t *testing.T) {
	parallel(t)
	const password = "the source's password"
	source, store, same := Start(t, WithSecret(t), NoSync()), s3test.Start(t), WithSecret(t)
	produce(t, source, "t", "before")
	if _, err := adminClient(t, source).CreateUser(t.Context(), "copier", client.UserSpec{Password: password, Roles: []string{"admin"}}); err != nil {
		t.Fatal(err)
	}
	settings := mirrorSettings([]*Node{source}, "t")
	settings.SourceUser, settings.SourcePassword, settings.AllowPlaintext = "copier", password, true
	n := Start(t, same, withMirrors(t), NoSync(), withStore(store.URL("points"), 0, time.Hour))
	authorization := n.Administrator()
	owner := checked(t, n).Through(authorized{n.Client.Transport, authorization})
	if _, err := owner.CreateMirror(t.Context(), "m", settings); err != nil {
		t.Fatal(err)
	}
	awaitCopied(t, source, n, "t")
	createPoint(t, n, "Authorization: "+authorization)
	anonymous := TempDir(t)
	for to, api := range map[string]*client.Client{store.URL("full"): owner, anonymous: checked(t, n)} {
		if _, err := backup.Take(t.Context(), api, to, backupOptions()); err != nil {
			t.Fatal(err)
		}
	}
	produce(t, source, "t", "after")

	for name, c := range map[string]struct {
		from    string
		nodes   Option
		warning string // about missing credentials
	}{
		"a backup":            {store.URL("full"), same, ""},
		"a restore point":     {store.URL("points"), same, ""},
		"another secret file": {store.URL("points"), WithSecret(t), "were not restored by this run"},
		"by no administrator": {anonymous, same, "the backup does not have its passwords"},
	} {
		stored, err := backup.Verify(t.Context(), c.from, backup.Options{})
		if err != nil || stored.Mirrors() != 1 || strings.Contains(fmt.Sprintf("%s", stored.Cluster.Entries), password) {
			t.Fatalf("%s: %v: %+v", name, err, stored)
		}
		restored, warnings := Start(t, c.nodes, withMirrors(t), NoSync()), ""
		admin := adminClient(t, restored)
		if _, err := backup.Restore(t.Context(), admin, c.from, backup.Options{Warn: func(w string) { warnings += w }}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if !strings.Contains(warnings, c.warning) || strings.Contains(warnings, "--replace") != (c.warning != "") {
			t.Errorf("%s: the warnings are %q", name, warnings)
		}
		if c.warning != "" {
			_, err = admin.PutMirror(t.Context(), "m", settings)
		}
		if _, resumed := admin.ResumeMirror(t.Context(), "m", nil, false); errors.Join(err, resumed) != nil {
			t.Fatalf("%s: %v", name, errors.Join(err, resumed))
		}
		awaitCopied(t, source, restored, "t")
		wantRecords(t, restored, "t", 0, "before", "after")
	}
}

// The directory of testdata/make-mirrordir has checkpoint 5, and the entries of a paused mirror with a promoted topic.
func TestOpensStoredMirror(t *testing.T) {
	parallel(t)
	dir := TempDir(t)
	unpack(t, "testdata/mirrordir-v1.tar.gz", dir)
	data := filepath.Join(dir, "data")
	n := Start(t, WithConfig(func(c *config.Config) { c.DataDir = data }))
	m := awaitMirror(t, n, "the mirror is paused", func(m client.Mirror) bool { return m.State == "paused" })
	if mirroredTopic(m, "orders").State != "paused" || mirroredTopic(m, "done").State != "promoted" || m.Promotion == nil || m.Promotion.State != "complete" {
		t.Errorf("%+v", m)
	}
	if got, want := readGapped(t, n, "orders", "from=earliest"), []gappedRecord{{2, "2"}, {4, "3"}, {6, "4"}}; !slices.Equal(got, want) {
		t.Errorf("orders has %#v, want %#v", got, want)
	}
	wantProblem(t, call(t, n, "POST /v1/topics/orders/records", "x"), http.StatusConflict, "mirrored_topic")
	if r := produce(t, n, "done", "x"); r.Offset != 1 {
		t.Errorf("the promoted topic continues at offset %d", r.Offset)
	}
	if got := committed(t, n, "billing"); got != "[4]" {
		t.Errorf("the group is at %s", got)
	}
	n.stop()

	store, err := plog.Open(t.Context(), plog.Options{Dir: filepath.Join(data, "logs"), JournalFileBytes: 1 << 20, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Abort()
	for _, id := range store.IDs() {
		if log, _ := store.Log(id); log.PurgedOffset() != 0 {
			t.Errorf("log %s has the purged offset %d", id, log.PurgedOffset())
		}
	}
}
