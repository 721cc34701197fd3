package servertest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/test/internal/httpcall"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	streamPath   = "/v1/topics/t/streams/s"
	putStream    = "PUT " + streamPath
	postStream   = "POST " + streamPath
	getStream    = "GET " + streamPath
	closesStream = "Stream-Closed: true"
)

func nextOffset(a answer) string { return a.Header.Get("Stream-Next-Offset") }

func asProducer(id string, seq int, more ...string) []string {
	return append(more, jsonType, "Producer-Id: "+id, "Producer-Epoch: 0", fmt.Sprint("Producer-Seq: ", seq))
}

func wantStream(t *testing.T, n *Node, query, want string) answer {
	t.Helper()
	a := call(t, n, getStream+query, "").want(t, http.StatusOK)
	if string(a.body) != want {
		t.Fatalf("the stream has %.200s at %q, want %.200s", a.body, query, want)
	}
	return a
}

// followStream returns a function that waits for the end of an event stream, and returns its events.
func followStream(t *testing.T, n *Node, path string, header ...string) (rest func() string) {
	t.Helper()
	resp, err := httpcall.Get(t.Context(), http.DefaultClient, n.URL+path, header...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return func() string {
		events, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Error(err)
		}
		return string(events)
	}
}

func shortHeartbeat() Option {
	return WithAPILimits(func(l *api.Limits) { l.Heartbeat = 400 * time.Millisecond })
}

//test:quick
//test:race
func TestDurableStreamIsAKey(t *testing.T) {
	parallel(t)
	const native = "POST /v1/topics/t/records?key=s"
	c := StartCluster(t, 3)
	exchangeAll(t, c.Nodes, []exchange{
		{putStream, "[1,", jsonType, 400, "invalid_json"},
		{putStream, "", "Stream-Forked-From: /other", 501, "not_implemented"},
		{"PUT /v1/topics/t/streams/__ds%2Fsubscriptions%2Fa", "", "", 501, "not_implemented"},
		{putStream + "?dry_run=true", "", wrong, 400, "no dry run"},
		{"GET /v1/topics/t", "", "", 404, "unknown_topic"},
		{"PUT /v1/topics/t/streams/a%2Fb", "x", "Content-Type: text/html", 201, ""},
		{"GET /v1/topics/t", "", "", 200, `"retention.ms"`},
		{"PUT /v1/topics/table/keys/k", "v", "", 201, ""},
		{"PUT /v1/topics/table/streams/s", "", "", 400, "compacted"},
		{native, "0", "", 201, ""},
		{getStream, "", "", 404, "unknown_stream"},
		{putStream, `[1, {"n": 12345678901234567890}]`, jsonType + "|" + verbatim, 201, ""},
		{postStream, "2", jsonType + "|Idempotency-Key: once|Stream-Seq: 1|" + verbatim, 204, ""},
		{postStream, "2", jsonType + "|Idempotency-Key: once|Stream-Seq: 1|" + verbatim, 204, ""},
		{postStream, "3", jsonType + "|Idempotency-Key: once", 422, "idempotency_mismatch"},
		{"GET /v1/topics/t/records?key=s&format=value", "", "", 200, "0\n1\n{\"n\": 12345678901234567890}\n2\n"},
	})
	n := c.Nodes[0]
	before, events := nextOffset(call(t, n, "HEAD "+streamPath, "")), followStream(t, c.Nodes[1], streamPath+"?offset=now&live=sse")
	// No other writer can forge a state, and a long run of its records does not hide the real state.
	forged := []kgo.RecordHeader{{Key: "chronik-stream", Value: []byte("AQIAAQEAAAAA")}}
	if err := kafkaClient(t, c.Nodes).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("s"), Value: []byte(`a "b"`), Headers: forged}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	call(t, n, "POST /v1/topics/t/batches", strings.Repeat(`{"key":"s","value":null}`+"\n", 500), "Content-Type: application/x-ndjson").want(t, http.StatusOK)
	exchangeAll(t, c.Nodes, []exchange{
		{postStream, "3", jsonType + "|Stream-Seq: 1", 409, "stream_mismatch"},
		{postStream, "3", jsonType + "|Stream-Seq: 2", 204, ""},
		{native + "&close=true&header=chronik-stream:AQIAAQEAAAAA", "4", "", 201, ""},
		{postStream, "5", jsonType, 409, "stream_closed"},
	})
	for _, n := range c.Nodes {
		wantStream(t, n, "", `[0,1,{"n": 12345678901234567890},2,"a \"b\"",3,4]`)
		if a := wantStream(t, n, "?offset="+before, `["a \"b\"",3,4]`); a.Header.Get("Stream-Closed") != "true" || a.Header.Get("Cache-Control") != "private, no-cache" {
			t.Errorf("the headers are %v", a.Header)
		}
	}
	if got := events(); !strings.Contains(got, `["a \"b\""`) || !strings.Contains(got, `4]`) || !strings.Contains(got, `"streamClosed":true`) {
		t.Errorf("the events are %s", got)
	}
	// The official producer would otherwise retry forever.
	if a := call(t, n, postStream, "5", asProducer("p", 3)...).want(t, http.StatusConflict); a.Header.Get("Producer-Expected-Seq") != "3" {
		t.Errorf("the headers are %v", a.Header)
	}
	resp, page, err := httpcall.Do(http.DefaultClient, httpcall.New(t.Context(), "GET "+n.URL+"/v1/topics/t/streams/a/b", nil))
	if err != nil || string(page) != "x" || !strings.Contains(resp.Header.Get("Content-Security-Policy"), "sandbox") {
		t.Errorf("a page is missing or can run scripts: %v, %v", resp, err)
	}
}

func TestDurableStreamOffsetsAreNeverMisread(t *testing.T) {
	parallel(t)
	old := Start(t, shortHeartbeat())
	kept, dir := nextOffset(call(t, old, putStream, "1", jsonType)), takeForRewind(t, old)
	lost := nextOffset(call(t, old, postStream, "2", jsonType))
	n := restoreForRewind(t, dir)
	for _, value := range []string{"3", "4", "5"} { // The log is shorter than the offset, then as long, and then longer.
		wantText(t, call(t, n, getStream+"?offset="+lost, ""), http.StatusGone, "stream_replaced")
		call(t, n, postStream, value, jsonType).want(t, http.StatusNoContent)
	}
	wantStream(t, n, "?offset="+kept, "[3,4,5]")

	end := nextOffset(wantStream(t, n, "", "[1,3,4,5]"))
	trimSource(t, n, "t", 2)
	wantText(t, call(t, n, getStream, ""), http.StatusGone, "offset_trimmed")
	wantText(t, call(t, n, getStream+"?live=sse&offset="+kept, ""), http.StatusGone, "offset_trimmed")
	if _, err := n.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 7, Force: true}); err != nil {
		t.Fatal(err)
	}
	produce(t, n, "t?key=s", "stray") // It goes to the key's new partition.
	call(t, n, postStream, "6", jsonType).want(t, http.StatusNoContent)
	wantStream(t, n, "?offset="+end, "[6]")

	for _, recreate := range []bool{true, false} {
		events := followStream(t, old, streamPath+"?live=sse&offset=now")
		call(t, old, "DELETE "+streamPath, "").want(t, http.StatusNoContent)
		if recreate {
			call(t, old, putStream, `["other","other"]`, jsonType).want(t, http.StatusCreated)
			wantText(t, call(t, old, getStream+"?offset="+lost, ""), http.StatusGone, "stream_replaced")
		}
		if got := events(); strings.Contains(got, "other") || strings.Contains(got, "streamClosed") {
			t.Errorf("the events of a deleted stream are %s", got)
		}
	}
	wantHistory(t, old, "t", "s", "")
}

//test:race
func TestDurableStreamReadsExtendTheTTL(t *testing.T) {
	parallel(t)
	clock, advance := movableClock()
	n := Start(t, clock, shortHeartbeat())
	create(t, n, `{"name":"t","partitions":1}`)
	wantText(t, call(t, n, putStream, "", "Stream-TTL: 99999999"), http.StatusBadRequest, "retention.ms")
	if a := call(t, n, putStream+"2", "").want(t, http.StatusCreated); !strings.Contains(a.Header.Get("Log-Warning"), "7 days") {
		t.Errorf("no warning of the retention: %v", a.Header)
	}
	end := nextOffset(call(t, n, putStream, "1", jsonType, "Stream-TTL: 3600", closesStream).want(t, http.StatusCreated))
	call(t, n, putStream+"3", "", "Stream-TTL: 3600").want(t, http.StatusCreated)
	followStream(t, n, streamPath+"3?live=sse&offset=now")
	records := func(key string) int {
		return strings.Count(string(call(t, n, "GET /v1/topics/t/records?key="+key, "").body), `"chronik-stream"`)
	}
	for round := range 3 {
		advance(50 * time.Minute)
		for range 3 {
			if a := wantStream(t, n, "", "[1]"); nextOffset(a) != end || a.Header.Get("Stream-Closed") != "true" {
				t.Fatalf("a renewal has changed the stream: %v", a.Header)
			}
		}
		wait.Until(t, "a live reader renews its stream", func() bool { return records("s3") == round+2 })
	}
	if got := records("s"); got != 4 {
		t.Errorf("the stream has %d records after three renewals", got)
	}
	advance(59 * time.Minute)
	call(t, n, "HEAD "+streamPath, "").want(t, http.StatusOK)
	advance(8 * time.Minute)
	wantText(t, call(t, n, getStream, ""), http.StatusNotFound, "unknown_stream")
}

// The official producer fills a request to over 1 MiB, and the official reader may send only one request.
func TestDurableStreamTakesLargeRequests(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 2)
	batch, text := strings.Repeat(`{"token":"a few words"},`, 50_000)+"0", strings.Repeat("€", 1<<20)
	call(t, c.Nodes[0], putStream, "", jsonType).want(t, http.StatusCreated)
	for i, n := range c.Nodes {
		call(t, n, postStream, "["+batch+"]", asProducer("p", i)...).want(t, http.StatusOK)
		wantText(t, call(t, n, postStream, `[1,"`+text+`"]`, jsonType), http.StatusRequestEntityTooLarge, "max.message.bytes")
	}
	wantStream(t, c.Nodes[1], "", "["+batch+","+batch+"]")
	call(t, c.Nodes[0], putStream+"2", text, "Content-Type: text/plain").want(t, http.StatusCreated)
	wantStream(t, c.Nodes[1], "2", text)
}

// lossyPeers loses every other response of the node that has executed a write.
type lossyPeers struct {
	api.StreamPeers
	calls atomic.Int64
}

func (p *lossyPeers) Send(ctx context.Context, node server.NodeID, request []byte) ([]byte, error) {
	response, err := p.StreamPeers.Send(ctx, node, request)
	if p.calls.Add(1)%2 == 1 {
		return nil, errors.New("the connection was lost")
	}
	return response, err
}

//test:race
func TestDurableStreamResolvesUnknownOutcomes(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithAPIDeps(func(d *api.Deps) { d.StreamPeers = &lossyPeers{StreamPeers: d.StreamPeers} }))
	call(t, c.Nodes[0], putStream, "", jsonType)
	const each = 30
	var writers sync.WaitGroup
	for w := range 2 * len(c.Nodes) { // No writer may starve, although the leader's writers never pause.
		writers.Go(func() {
			for i := range each {
				headers := []string{jsonType}
				if w%2 == 0 {
					headers = asProducer(fmt.Sprint(w), i)
				}
				n := c.Nodes[w%len(c.Nodes)]
				if _, err := httpcall.Send(t.Context(), n.Client, "POST "+n.URL+streamPath, strings.NewReader(fmt.Sprintf("[[%d,%d]]", w, i)), headers...); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
	var messages [][2]int
	call(t, c.Nodes[1], getStream, "").decode(t, &messages)
	next := map[int]int{}
	for _, m := range messages {
		if m[1] != next[m[0]] {
			t.Fatalf("writer %d has the message %d instead of %d", m[0], m[1], next[m[0]])
		}
		next[m[0]]++
	}
	if len(messages) != 2*len(c.Nodes)*each {
		t.Errorf("the stream has %d messages", len(messages))
	}
	for i, n := range c.Nodes { // The retry finds a closed stream and a used Stream-Seq, but is no conflict.
		call(t, n, fmt.Sprint(putStream, i), "", jsonType)
		a := call(t, n, fmt.Sprint(postStream, i), "[1,2]", jsonType, closesStream, "Stream-Seq: a").want(t, http.StatusNoContent)
		if end := nextOffset(wantStream(t, n, fmt.Sprint(i), "[1,2]")); nextOffset(a) != end {
			t.Errorf("the append ends at %s, and the stream at %s", nextOffset(a), end)
		}
	}
}

func TestDurableStreamAccess(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t), WithEnforced())
	admin, writer, reader := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("writer"), "Authorization: "+n.Login("reader")
	acl := func(user, operation string) string {
		return fmt.Sprintf(`{"principal":"User:%s","operation":%q,"type":"topic","name":"t"}`, user, operation)
	}
	sign := func(operation, as string) string {
		var signed struct{ Path string }
		call(t, n, "POST /v1/signed-urls", fmt.Sprintf(`{"topic":"t","key":"s","operation":%q}`, operation), jsonType, as).want(t, http.StatusCreated).decode(t, &signed)
		return signed.Path
	}
	call(t, n, "POST /v1/acls", acl("writer", "write"), jsonType, admin).want(t, http.StatusCreated)
	call(t, n, "POST /v1/acls", acl("reader", "read"), jsonType, admin).want(t, http.StatusCreated)
	read, write := sign("read_stream", reader), sign("write_stream", writer)
	first := strings.Join(asProducer("p", 0), "|")
	exchangeAll(t, []*Node{n}, []exchange{
		{putStream, "", writer, 403, "Create"},
		{"GET " + read + "&live=sse&offset=-1", "", wrong + "|Accept: text/event-stream", 404, "unknown_topic"},
		{putStream + "2", "", admin, 201, ""},
		{putStream, "", writer + "|Stream-TTL: 60", 403, "chronik.key.ttl.writers"},
		{putStream, "", writer + "|" + jsonType, 201, ""},
		// Users and the holders of URLs have separate producers.
		{postStream, "1", writer + "|" + first, 200, ""},
		{postStream, "2", admin + "|" + first, 200, ""},
		{"POST " + write, "3", wrong + "|" + first, 200, ""},
		{"POST " + write, "3", wrong + "|" + first, 204, ""},
		{"GET " + read + "&offset=-1", "", wrong + "|Origin: https://example.com", 200, "[1,2,3]"},
		{getStream, "", "", 401, ""},
		{getStream, "", writer, 403, ""},
		{postStream, "4", reader + "|" + jsonType, 403, ""},
		{"DELETE " + streamPath, "", writer, 403, ""},
		{"GET " + write, "", wrong, 403, ""},
		{"PUT " + write, "", wrong, 403, ""},
		{"DELETE " + write, "", wrong, 403, ""},
		{"POST " + read, "4", wrong + "|" + jsonType, 403, ""},
		{"GET " + strings.Replace(read, "/s?", "/s2?", 1), "", wrong, 403, ""},
	})
	events := followStream(t, n, read+"&live=sse&offset=now")
	call(t, n, "DELETE /v1/acls?principal=User:reader", "", admin).want(t, http.StatusOK)
	call(t, n, postStream, `"secret"`, jsonType, writer).want(t, http.StatusNoContent)
	if got := events(); strings.Contains(got, "secret") {
		t.Errorf("the events after a revocation are %s", got)
	}

	// A producer waits for its quota, and any other writer gets 429.
	quota := fmt.Sprintf(`{"user":"writer","limits":{%q:1000}}`, auth.ProducerByteRate)
	call(t, n, "PATCH /v1/quotas", quota, jsonType, admin).want(t, http.StatusOK)
	call(t, n, postStream, `"`+strings.Repeat("x", 3000)+`"`, jsonType, writer).want(t, http.StatusNoContent)
	wantText(t, call(t, n, postStream, "5", jsonType, writer), http.StatusTooManyRequests, "quota_exceeded")
	call(t, n, postStream, "5", asProducer("p", 1, writer)...).want(t, http.StatusOK)
}

func TestDurableStreamIdempotencyKeyEndsWithItsStream(t *testing.T) {
	parallel(t)
	const once = jsonType + "|Idempotency-Key: once|" + verbatim
	exchangeAll(t, []*Node{Start(t)}, []exchange{
		{putStream, "", jsonType, 201, ""},
		{putStream + "2", "", jsonType, 201, ""},
		{postStream, "1", once, 204, ""},
		{postStream + "2", "2", once, 204, ""},
		{"DELETE " + streamPath, "", "", 204, ""},
		{postStream, "1", once, 404, "unknown_stream"},
		{putStream, "", jsonType, 201, ""},
		{postStream, "1", once, 204, ""},
		{postStream, "1", once, 204, ""},
		{getStream, "", "", 200, "[1]"},
	})
}

// staleBroker does not know any topic until its node has caught up.
type staleBroker struct {
	*server.Broker
	stale atomic.Bool
}

func (b *staleBroker) Topic(name string) (server.Topic, error) {
	if b.stale.Load() {
		return server.Topic{}, server.ErrUnknownTopic
	}
	return b.Broker.Topic(name)
}

func TestDurableStreamIsFoundByANodeThatLags(t *testing.T) {
	parallel(t)
	b := new(staleBroker)
	n := Start(t, Unchecked(), WithAPIDeps(func(d *api.Deps) {
		b.Broker, d.Broker = d.Broker.(*server.Broker), b
		d.AwaitMetadata = func(context.Context) error {
			b.stale.Store(false)
			return nil
		}
	}))
	call(t, n, putStream, "", jsonType).want(t, http.StatusCreated)
	for _, e := range []exchange{{postStream, "1", jsonType, 204, ""}, {getStream, "", "", 200, "[1]"}, {"HEAD " + streamPath, "", "", 200, ""}, {"DELETE " + streamPath, "", "", 204, ""}} {
		b.stale.Store(true)
		exchangeAll(t, []*Node{n}, []exchange{e})
	}
}

// damagedBroker reports that the record at offset 1 was lost.
type damagedBroker struct{ *server.Broker }

func (b damagedBroker) TopicLimits(t server.Topic) server.TopicLimits {
	limits := b.Broker.TopicLimits(t)
	limits.Losses = server.Losses{{From: 1, To: 2}}
	return limits
}

func TestDurableStreamReportsLostRecords(t *testing.T) {
	parallel(t)
	n := Start(t, Unchecked(), WithAPIDeps(func(d *api.Deps) { d.Broker = damagedBroker{d.Broker.(*server.Broker)} }))
	call(t, n, putStream, "[0,1]", jsonType).want(t, http.StatusCreated)
	after := nextOffset(call(t, n, postStream, "2", jsonType))
	call(t, n, postStream, "3", jsonType).want(t, http.StatusNoContent)
	wantText(t, call(t, n, getStream, ""), http.StatusGone, "lost to damage")
	wantStream(t, n, "?offset="+after, "[3]")
}

func TestDurableStreamIsTraced(t *testing.T) {
	c, receiver, _, front := tracedCluster(t)
	call(t, front, putStream, "", jsonType).want(t, http.StatusCreated)
	call(t, front, postStream, "[1,2]", jsonType, "traceparent: "+traceparent(traceOne), "baggage: user=7").want(t, http.StatusNoContent)
	records := string(call(t, front, "GET /v1/topics/t/records?key=s", "").body)
	if strings.Count(records, traceOne) < 2 || strings.Count(records, "user=7") != 2 {
		t.Errorf("a record lacks the request's trace context or baggage: %s", records)
	}
	exportSpans(c)
	for _, name := range []string{"POST /v1/topics/{topic}/streams/{name}", "forward", "append"} {
		spanNamed(t, receiver.Spans(), name, traceOne)
	}
}

func TestDurableStreamProducersWaitForRoom(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), Unchecked(), WithAPILimits(func(l *api.Limits) { l.MaxInFlightBytes = 300_000 }))
	call(t, n, putStream, "", jsonType).want(t, http.StatusCreated)
	var producers sync.WaitGroup
	for id := range 8 {
		producers.Go(func() {
			body := strings.NewReader("[" + strings.Repeat(`"a message",`, 20_000) + "0]")
			if _, err := httpcall.Send(t.Context(), n.Client, "POST "+n.URL+streamPath, body, asProducer(fmt.Sprint(id), 0)...); err != nil {
				t.Error(err)
			}
		})
	}
	producers.Wait()
}

func TestDurableStreamOutlastsAResponseThatIsNotRead(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), Unchecked())
	call(t, n, putStream, strings.Repeat("x", 10<<20), "Stream-TTL: 4").want(t, http.StatusCreated) // more than the sockets hold
	rest := followStream(t, n, streamPath)
	wait.Until(t, "two renewals", func() bool {
		call(t, n, "HEAD "+streamPath, "").want(t, http.StatusOK)
		return len(call(t, n, "GET /v1/topics/t/records?key=s&tail=2&format=value", "").body) <= 2
	})
	if got := len(rest()); got != 10<<20 {
		t.Errorf("the response has %d bytes", got)
	}
}

func TestDurableStreamBesideAnOpenTransaction(t *testing.T) {
	parallel(t)
	n := Start(t, WithAPILimits(func(l *api.Limits) { l.AppendTimeout = 2 * time.Second }))
	call(t, n, putStream, "1", jsonType).want(t, http.StatusCreated)
	cl := kafkaClient(t, []*Node{n}, kgo.TransactionalID("open"))
	err := cl.BeginTransaction()
	if err == nil {
		err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("other"), Value: []byte("0")}).FirstErr()
	}
	if err != nil {
		t.Fatal(err)
	}
	produce(t, n, "t?key=s", "2")
	call(t, n, postStream, "3", jsonType).want(t, http.StatusNoContent)
	wantText(t, call(t, n, getStream, ""), http.StatusServiceUnavailable, "open transaction")
	if err := cl.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	wantStream(t, n, "", "[1,2,3]")
}

func TestDurableStreamEventsKeepCharactersWhole(t *testing.T) {
	parallel(t)
	const text = "Content-Type: text/plain"
	n := Start(t)
	call(t, n, putStream, "1 \xe2\x82", text).want(t, http.StatusCreated)
	events := followStream(t, n, streamPath+"?offset=-1&live=sse")
	call(t, n, postStream, "\xac", text, closesStream).want(t, http.StatusNoContent)
	if got := events(); !strings.Contains(got, "data:1 \n\nevent: control") || !strings.Contains(got, "data:€\n") {
		t.Errorf("the events are %q", got)
	}
}

// firstEvents returns the text of the events up to the stream's end, and the offset at which a client reconnects.
func firstEvents(t *testing.T, n *Node, offset string) (text, next string) {
	t.Helper()
	resp, err := httpcall.Get(t.Context(), http.DefaultClient, n.URL+streamPath+"?live=sse&offset="+offset)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	var lines []string
	for scanner := bufio.NewScanner(resp.Body); scanner.Scan(); {
		data, isData := strings.CutPrefix(scanner.Text(), "data:")
		if control, isControl := strings.CutPrefix(data, `{"streamNextOffset":"`); isControl {
			next, _, _ = strings.Cut(control, `"`)
			return strings.Join(lines, "\n"), next
		} else if isData {
			lines = append(lines, data)
		}
	}
	t.Fatalf("the response has status %d and no control event", resp.StatusCode)
	return "", ""
}

func TestDurableStreamReaderReconnectsWithinACharacter(t *testing.T) {
	parallel(t)
	const contentType, written = "Content-Type: text/plain", "é€😀\r\n.\r.\xe2"
	n := Start(t)
	offset, got := nextOffset(call(t, n, putStream, "", contentType)), ""
	rests := make(map[string]string) // by offset
	for i := range len(written) {
		call(t, n, postStream, written[i:i+1], contentType).want(t, http.StatusNoContent)
		text, next := firstEvents(t, n, offset)
		if !utf8.ValidString(text) || next <= offset {
			t.Errorf("the offset %s leads to the text %q and the offset %s", offset, text, next)
		}
		offset, got = next, got+text
		rests[offset] = written[len(strings.Replace(got, "\n", "\r\n", 1)):]
	}
	if want := "é€😀\n.\n."; got != want {
		t.Errorf("the events have %q, want %q", got, want)
	}
	for from, rest := range rests {
		wantStream(t, n, "?offset="+from, rest)
		wantStream(t, n, "?live=long-poll&offset="+from, rest)
	}
	tail := nextOffset(wantStream(t, n, "?offset="+offset, "\xe2"))
	if tail <= offset {
		t.Errorf("the offset %s follows %s", tail, offset)
	}
	emptyTag := wantStream(t, n, "?offset="+tail, "").Header.Get("ETag")
	call(t, n, getStream+"?offset="+offset, "", "If-None-Match: "+emptyTag).want(t, http.StatusOK)
	call(t, n, postStream, "", closesStream).want(t, http.StatusNoContent)
	if text, _ := firstEvents(t, n, offset); text != "\xe2" {
		t.Errorf("the last event of the closed stream has %q", text)
	}
}

func TestDurableStreamContinuesInAPromotedMirror(t *testing.T) {
	parallel(t)
	source, n := startMirrorPair(t)
	at := nextOffset(call(t, source, putStream, "1", jsonType, "Stream-TTL: 3600"))
	call(t, source, postStream, "2", asProducer("p", 0)...).want(t, http.StatusOK)
	call(t, n, "PUT /v1/mirrors/m", fmt.Sprintf(`{"source":[%q],"topics":["t"]}`, source.Kafka), jsonType).want(t, http.StatusCreated)
	awaitCopied(t, source, n, "t")
	wantStream(t, n, "?offset="+at, "[2]")
	wantText(t, call(t, n, postStream, "3", jsonType), http.StatusConflict, "mirrored_topic")
	call(t, n, "POST /v1/mirrors/m/promote", "{}", jsonType)
	awaitPromotion(t, n, "complete")
	call(t, n, postStream, "2", asProducer("p", 0)...).want(t, http.StatusNoContent)
	call(t, n, postStream, "3", asProducer("p", 1)...).want(t, http.StatusOK)
	wantStream(t, n, "", "[1,2,3]")
}
