package api_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/servertest"
)

// mixed writes plain records, and some in transactions of which two are open at
// once; half of them are aborted. It returns the values that readers may see.
func mixed(t *testing.T, n *servertest.Node) (visible []string) {
	t.Helper()
	rng := rand.New(rand.NewPCG(1, 2))
	client := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Kafka))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	plain := client()
	producers := []*kgo.Client{client(kgo.TransactionalID("a")), client(kgo.TransactionalID("b"))}
	open := make([]bool, len(producers))
	fate := map[string]bool{} // of each value
	var order []string
	write := func(cl *kgo.Client) string {
		value := fmt.Sprint(len(order))
		r := &kgo.Record{Topic: "t", Key: []byte("k" + value), Value: []byte(value)}
		if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		order = append(order, value)
		return value
	}
	written := make([][]string, len(producers))
	end := func(i int, commit bool) {
		if err := producers[i].EndTransaction(t.Context(), kgo.TransactionEndTry(commit)); err != nil {
			t.Fatal(err)
		}
		for _, value := range written[i] {
			fate[value] = commit
		}
		open[i], written[i] = false, nil
	}
	for range 80 {
		switch i := rng.IntN(len(producers)); {
		case rng.IntN(3) == 0:
			fate[write(plain)] = true
		case !open[i]:
			if err := producers[i].BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			open[i] = true
			written[i] = append(written[i], write(producers[i]))
		case rng.IntN(3) == 0:
			end(i, rng.IntN(2) == 0)
		default:
			written[i] = append(written[i], write(producers[i]))
		}
	}
	for i := range producers {
		if open[i] {
			end(i, false)
		}
	}
	fate[write(plain)] = true
	for _, value := range order {
		if fate[value] {
			visible = append(visible, value)
		}
	}
	return visible
}

// Whoever reads, and however, gets the same records: those that are committed.
//
//test:quick
func TestEveryFormIsCommitted(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":1}`)
	want := mixed(t, n)
	const path = "/v1/topics/t/records?from=earliest"
	same := func(form string, got []string) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", form, got, want)
		}
	}
	for { // the last marker may still be on its way
		if o, err := n.Broker.Offsets(t.Context(), "t", 0); err != nil || o.LastStable == o.HighWatermark {
			break
		}
	}
	var pages []string
	for cursor := ""; ; {
		pg := searched{}
		call(t, n, "GET "+path+"&limit=7"+cursor, nil).want(http.StatusOK).decode(&pg)
		if pages = append(pages, values(pg.Records)...); len(pg.Records) == 0 {
			break
		}
		cursor = "&cursor=" + pg.Cursor
	}
	same("pages", pages)
	found, _ := all(t, n, path+"&order=time&limit=9", noCheck)
	same("in the order of time", values(found))
	found, _ = all(t, n, path+"&order=newest&limit=9", noCheck)
	slices.Reverse(found)
	same("newest first", values(found))
	found, _ = all(t, n, path+"&where=offset+%3E%3D+0&limit=9", noCheck)
	same("a search", values(found))
	lines := call(t, n, "GET "+path+"&format=ndjson&limit=1000", nil).want(http.StatusOK).lines()
	lines = slices.DeleteFunc(lines, func(w wire) bool { return w.Value == nil })
	same("lines", values(lines))
	text := call(t, n, "GET "+path+"&format=value&limit=1000", nil).want(http.StatusOK)
	same("values", strings.Fields(string(text.body)))

	var events, single []string
	limit := fmt.Sprint("&limit=", len(want))
	stream := call(t, n, "GET "+path+limit+"&format=messages", nil, header{"Accept", "text/event-stream"}).want(http.StatusOK)
	for line := range strings.Lines(string(stream.body)) {
		if data, ok := strings.CutPrefix(line, "data: "); ok && strings.Contains(data, `"value"`) {
			_, data, _ = strings.Cut(data, `"value":"`)
			data, _, _ = strings.Cut(data, `"`)
			events = append(events, data)
		}
	}
	same("events", events)
	end, err := n.Broker.Offsets(t.Context(), "t", 0)
	if err != nil {
		t.Fatal(err)
	}
	for at := range end.HighWatermark {
		a := call(t, n, fmt.Sprint("GET /v1/topics/t/partitions/0/records/", at), nil)
		if a.StatusCode == http.StatusOK {
			single = append(single, string(a.body))
		}
	}
	same("one by one", single)
	for at := range end.HighWatermark {
		path := fmt.Sprint("GET /v1/topics/t/partitions/0/records/", at)
		shown, whole := call(t, n, path, nil), call(t, n, path+"?isolation=read_uncommitted", nil)
		switch { // a marker is no record, however one reads
		case shown.StatusCode == http.StatusOK || whole.StatusCode == http.StatusNotFound:
			if shown.StatusCode != whole.StatusCode || string(shown.body) != string(whole.body) && whole.StatusCode == http.StatusOK {
				t.Errorf("%s: %d %s, uncommitted %d %s", path, shown.StatusCode, shown.body, whole.StatusCode, whole.body)
			}
		default:
			shown.problem(http.StatusNotFound, "record_aborted")
		}
	}
	var byKey []string
	for i := range 80 {
		byKey = append(byKey, values(find(t, n, "/v1/topics/t/records", fmt.Sprint("key=k", i)).Records)...)
	}
	same("by key", byKey)

	var polled []string
	for member, ack := "", ""; len(polled) < len(want); {
		pg := pollAs(t, n, member, `,"limit":9`+ack)
		if len(pg.Records) == 0 && member != "" {
			break
		}
		member, ack = pg.Member, `,"ack":"`+pg.Ack+`"`
		polled = append(polled, values(pg.Records)...)
	}
	same("polls", polled)

	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	var fetched []string
	for len(fetched) < len(want) && t.Context().Err() == nil {
		cl.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { fetched = append(fetched, string(r.Value)) })
	}
	same("Kafka's clients", fetched)
}

// Before its transaction has ended, a record is not there yet, nor is what stands
// behind it.
func TestUndecidedRecord(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":1}`)
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.TransactionalID("a"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("open")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	call(t, n, "POST /v1/topics/t/records", []byte("plain")).want(http.StatusCreated)
	const path = "GET /v1/topics/t/partitions/0/records/"
	for offset, value := range []string{"open", "plain"} {
		p := call(t, n, fmt.Sprint(path, offset), nil).problem(http.StatusNotFound, "unknown_record")
		if !strings.Contains(p.Detail, "yet: the transaction that began at offset 0") {
			t.Errorf("offset %d: %s", offset, p.Detail)
		}
		got := call(t, n, fmt.Sprint(path, offset, "?isolation=read_uncommitted"), nil).want(http.StatusOK)
		if string(got.body) != value {
			t.Errorf("offset %d is %s", offset, got.body)
		}
	}
	if p := call(t, n, path+"2", nil).problem(http.StatusNotFound, "unknown_record"); strings.Contains(p.Detail, "transaction") {
		t.Errorf("the end of the log: %s", p.Detail)
	}
	bad(t, n, path+"0?isolation=none", nil).problem(http.StatusBadRequest, "invalid_parameter")
}
