package api_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/test/jsontest"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// transacted is the answer to a transaction.
type transacted struct {
	ID                 string
	Duplicate, Visible bool
	Records            []struct {
		Topic     string
		Partition int32
		Offset    int64
	}
	Code  string
	Index *int
}

func transact(t *testing.T, n *servertest.Node, body string) (status int, a transacted) {
	t.Helper()
	status = post(t, n, "/v1/transactions", body, &a)
	return status, a
}

// get reads a document.
func get[T any](t *testing.T, n *servertest.Node, path string) (v T) {
	t.Helper()
	call(t, n, "GET "+path, nil).want(http.StatusOK).decode(&v)
	return v
}

type valuesPage struct{ Records []struct{ Key, Value string } }

func post(t *testing.T, n *servertest.Node, path, body string, v any) int {
	t.Helper()
	a := call(t, n, "POST "+path, []byte(body), asJSON)
	if v != nil {
		a.decode(v)
	}
	return a.StatusCode
}

// Records for two topics are there together, and once, however often the request is
// sent, to whichever node.
func TestTransactionOverHTTP(t *testing.T) {
	t.Parallel()
	c := servertest.StartCluster(t, 3)
	const order = `{"id":"order-4711","produce":[{"topic":"paid","key":"4711","value":"19.90"},{"topic":"mail","json":{"to":"you"}}]}`
	status, first := transact(t, c.Nodes[0], order)
	if status != 200 || first.ID != "order-4711" || first.Duplicate || !first.Visible || len(first.Records) != 2 {
		t.Fatalf("%d %+v", status, first)
	}
	for i, n := range c.Nodes {
		status, again := transact(t, n, order)
		if status != 200 || !again.Duplicate || fmt.Sprint(again.Records) != fmt.Sprint(first.Records) {
			t.Errorf("the repeat at node %d: %d %+v", i+1, status, again)
		}
		told := get[struct{ Request struct{ State, Records any } }](t, n, "/v1/transactions/order-4711").Request
		if told.State != "committed" || fmt.Sprint(told.Records) != "[map[offset:0 partition:0 topic:paid] map[offset:0 partition:0 topic:mail]]" {
			t.Errorf("node %d tells %+v", i+1, told)
		}
		paid := get[valuesPage](t, n, "/v1/topics/paid/records?from=earliest")
		mail := get[valuesPage](t, n, "/v1/topics/mail/records?from=earliest")
		if len(paid.Records) != 1 || paid.Records[0].Value != "19.90" || len(mail.Records) != 1 || mail.Records[0].Value != `{"to":"you"}` {
			t.Errorf("node %d: %+v %+v", i+1, paid, mail)
		}
	}
	if status, a := transact(t, c.Nodes[1], strings.Replace(order, "19.90", "1.00", 1)); status != 422 || a.Code != "idempotency_mismatch" {
		t.Errorf("the id with another body: %d %+v", status, a)
	}
}

// What can't be written leaves nothing behind, and the id may be used again.
func TestTransactionRefused(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	post(t, n, "/v1/topics", `{"name":"t","configs":{"max.message.bytes":"1000"}}`, nil)
	large := strings.Repeat("x", 2000)
	for name, tt := range map[string]struct {
		body   string
		status int
		code   string
		index  int
	}{
		"a record too large":  {`{"id":"a","produce":[{"topic":"t","value":"1"},{"topic":"t","value":"` + large + `"}]}`, 413, "record_too_large", 1},
		"no topic":            {`{"id":"a","produce":[{"value":"1"}]}`, 400, "invalid_field", -1},
		"nothing to do":       {`{"id":"a"}`, 400, "invalid_field", -1},
		"an unknown member":   {`{"id":"a","records":[]}`, 400, "unknown_field", -1},
		"no ack of ours":      {`{"id":"a","commit":{"ack":"x"}}`, 400, "invalid_ack", -1},
		"an unknown offset":   {`{"id":"a","commit":{"group":"g","offsets":[{"topic":"t","partition":9,"offset":1}]}}`, 404, "", -1},
		"an empty id":         {`{"id":"","produce":[{"topic":"t","value":"1"}]}`, 400, "invalid_field", -1},
		"a record with place": {`{"id":"a","produce":[{"topic":"t","value":"1","offset":3}]}`, 400, "invalid_field", -1},
	} {
		status, a := transact(t, n, tt.body)
		if status != tt.status || tt.code != "" && a.Code != tt.code || tt.index >= 0 && (a.Index == nil || *a.Index != tt.index) {
			t.Errorf("%s: %d %s %v, want %d %s", name, status, a.Code, a.Index, tt.status, tt.code)
		}
	}
	if status := post(t, n, "/v1/transactions?wait_visible=soon", `{"id":"a","produce":[{"topic":"t","value":"1"}]}`, nil); status != 400 {
		t.Errorf("an invalid wait_visible: %d", status)
	}
	if status, a := transact(t, n, `{"id":"a","produce":[{"topic":"t","value":"1"}]}`); status != 200 || a.Duplicate {
		t.Errorf("after the refusals: %d %+v", status, a)
	}
	if status, a := transact(t, n, `{"produce":[{"topic":"__transaction_state","value":"1"}]}`); status != 403 || a.Code != "reserved_topic" {
		t.Errorf("the broker's own topic: %d %+v", status, a)
	}
	if page := get[valuesPage](t, n, "/v1/topics/t/records?from=earliest"); len(page.Records) != 1 {
		t.Errorf("%+v", page)
	}
}

// An order moves from topic to topic exactly once: poll, then one request. Of two
// workers that hold it, one wins.
func TestPollThenTransact(t *testing.T) {
	n := servertest.Start(t)
	post(t, n, "/v1/topics/orders/records", `{"id":1}`, nil)
	var page struct {
		Member, Ack string
		Records     []struct{ Value string }
	}
	body := `{"topics":["orders"],"wait_ms":2000%s}`
	for len(page.Records) == 0 {
		post(t, n, "/v1/groups/shop/poll", fmt.Sprintf(body, member(page.Member)), &page)
	}
	var wg sync.WaitGroup
	codes := make([]string, 4)
	for i := range codes {
		wg.Go(func() {
			status, a := transact(t, n, fmt.Sprintf(`{"id":"worker-%d","produce":[{"topic":"paid","value":"1"}],"commit":{"ack":%q}}`, i, page.Ack))
			codes[i] = fmt.Sprint(status, a.Code)
		})
	}
	wg.Wait()
	won := 0
	for _, code := range codes {
		switch code {
		case "200":
			won++
		case "409acknowledged", "409 acknowledged":
		default:
			t.Errorf("%q", codes)
		}
	}
	wait.Until(t, "the aborts of the other workers", func() bool { // readers stop at the first open transaction
		o, err := n.Broker.Offsets(t.Context(), "paid", 0)
		if err != nil {
			t.Fatal(err)
		}
		return o.LastStable == o.HighWatermark
	})
	if got := get[valuesPage](t, n, "/v1/topics/paid/records?from=earliest"); won != 1 || len(got.Records) != 1 {
		t.Errorf("%d workers won, %d records: %q", won, len(got.Records), codes)
	}
	ack := page.Member
	page.Records = nil
	post(t, n, "/v1/groups/shop/poll", fmt.Sprintf(`{"topics":["orders"],"wait_ms":0%s}`, member(ack)), &page)
	if len(page.Records) != 0 {
		t.Errorf("what was acknowledged comes again: %+v", page.Records)
	}
}

func member(id string) string {
	if id == "" {
		return ""
	}
	return `,"member":"` + id + `"`
}

// Who may describe a transaction sees those of its topics that he may describe.
func TestTransactionHidesTopics(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin, alice := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("alice")}
	var partitions []txn.Partition
	for _, topic := range []string{"a", "b"} {
		call(t, n, "POST /v1/topics/"+topic+"/records", []byte("x"), admin).want(http.StatusCreated)
		partitions = append(partitions, txn.Partition{Topic: topic})
	}
	begun, err := n.Node().Transactions().Begin(t.Context(), transactions.Request{ID: "order", Partitions: partitions})
	if err != nil {
		t.Fatal(err)
	}
	const both = `{"id":"both","produce":[{"topic":"a","value":"1"},{"topic":"b","value":"1"}]}`
	call(t, n, "POST /v1/transactions", []byte(both), asJSON, admin).want(http.StatusOK)
	for _, of := range []string{
		`"type":"transactional_id","name":"` + begun.Name, `"type":"transactional_id","name":"both`, `"type":"topic","name":"b`,
	} {
		rule := `{"principal":"User:alice","operation":"describe",` + of + `"}`
		call(t, n, "POST /v1/acls", []byte(rule), asJSON, admin).want(http.StatusCreated)
	}
	for who, want := range map[header]int{admin: 2, alice: 1} {
		var shown struct{ Partitions []struct{ Topic string } }
		call(t, n, "GET /v1/transactions/"+begun.Name, nil, who).want(http.StatusOK).decode(&shown)
		if len(shown.Partitions) != want || shown.Partitions[want-1].Topic != "b" {
			t.Errorf("%+v, want %d", shown, want)
		}
		var told struct {
			Request struct{ Records []struct{ Topic string } }
		}
		call(t, n, "GET /v1/transactions/both", nil, who).want(http.StatusOK).decode(&told)
		if records := told.Request.Records; len(records) != want || records[want-1].Topic != "b" {
			t.Errorf("of the request %+v, want %d", records, want)
		}
	}
}

func TestReformattedRetryIsDuplicate(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const (
		record = `"headers": [{"name": "h", "value": "é"}], "json": {"to": "Zo\u00eb", "at": 1.50}}`
		order  = `{"id": "order-17", "produce": [{"topic": "mail", ` + record + `]}`
	)
	if status, a := transact(t, n, order); status != http.StatusOK || a.Duplicate {
		t.Fatalf("%d %+v", status, a)
	}
	for i := range 5 {
		retry := jsontest.Reformat(fmt.Sprint(i), []byte(order))
		if status, a := transact(t, n, string(retry)); status != http.StatusOK || !a.Duplicate {
			t.Errorf("%s: %d %+v", retry, status, a)
		}
		// The client reformats all but the nested value.
		batch := `{"records": [{` + strings.ReplaceAll(record, " ", strings.Repeat(" ", i)) + `]}`
		var got struct{ Results []produced }
		call(t, n, "POST /v1/topics/copy/batches", []byte(batch), asJSON, header{"Idempotency-Key", "k"}).want(http.StatusOK).decode(&got)
		if len(got.Results) != 1 || got.Results[0].Duplicate != (i > 0) {
			t.Errorf("batch %d: %+v", i, got)
		}
	}
	for _, topic := range []string{"mail", "copy"} {
		got := get[valuesPage](t, n, "/v1/topics/"+topic+"/records?from=earliest").Records
		if len(got) != 1 || got[0].Value != `{"to":"Zo\u00eb","at":1.50}` {
			t.Errorf("%s has %+v", topic, got)
		}
	}
	bad(t, n, "POST /v1/transactions", []byte(`{"produce":[{"topic":xmail","value":"v"}]}`), asJSON).problem(http.StatusBadRequest, "invalid_json")
}

func TestTransactionHasTheBodyLimitOfBatches(t *testing.T) {
	t.Parallel()
	const limit = 2 << 20
	n := servertest.Start(t, servertest.WithConfig(func(c *config.Config) { c.MaxBatchBytes = limit }))
	value := strings.Repeat("v", 600<<10)
	body := fmt.Sprintf(`{"produce":[{"topic":"a","value":%q},{"topic":"b","value":%q}]}`, value, value)
	body += strings.Repeat(" ", limit-len(body))
	if status, _ := transact(t, n, body); status != http.StatusOK {
		t.Errorf("a body at the limit: %d", status)
	}
	// No body is sent: writing it would race with the rejection, which closes the connection.
	conn, err := net.Dial("tcp", strings.TrimPrefix(n.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST /v1/transactions HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"+
		"Expect: 100-continue\r\nContent-Length: %d\r\n\r\n", limit+1)
	if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("a body above the limit: %+v, %v", resp, err)
	}
	for _, topic := range []string{"a", "b"} {
		if got := get[valuesPage](t, n, "/v1/topics/"+topic+"/records?from=earliest").Records; len(got) != 1 || got[0].Value != value {
			t.Errorf("%s has %d records", topic, len(got))
		}
	}
}

// Two of the three nodes hand a request's records to its coordinator, whose response must be the same.
func TestTransactionHasTheSameResultOnEveryNode(t *testing.T) {
	t.Parallel()
	c := servertest.StartCluster(t, 3)
	call(t, c.Nodes[0], "PUT /v1/topics/z", []byte(`{"partitions":2}`), asJSON).want(http.StatusCreated)
	const records = `"produce":[{"topic":"z","partition":1,"value":"1"},{"topic":"a","value":"2"},{"topic":"z","partition":1,"value":"3"}]}`
	for i, id := range []string{"AaAa", "AaBB", "BBBB"} { // these have the same coordinator
		status, a := transact(t, c.Nodes[i], `{"id":"`+id+`",`+records)
		want := fmt.Sprintf("[{z 1 %d} {a 0 %d} {z 1 %d}]", 3*i, 2*i, 3*i+1)
		if status != http.StatusOK || a.Duplicate || !a.Visible || fmt.Sprint(a.Records) != want {
			t.Errorf("node %d: %d %+v, want the records %s", i+1, status, a, want)
		}
		if got := get[valuesPage](t, c.Nodes[i], "/v1/topics/z/records?from=earliest").Records; len(got) != 2*(i+1) {
			t.Errorf("node %d reads %v", i+1, got)
		}
	}
	for i, n := range c.Nodes {
		var a transacted
		if status := post(t, n, "/v1/transactions?wait_visible=false", "{"+records, &a); status != http.StatusOK || a.Duplicate {
			t.Fatalf("node %d: %d %+v", i+1, status, a)
		}
		if !n.Node().Transactions().Coordinates(a.ID) {
			t.Errorf("node %d chose the id %s, which another node coordinates", i+1, a.ID)
		}
	}
	wait.Until(t, "the records are visible", func() bool {
		return len(get[valuesPage](t, c.Nodes[0], "/v1/topics/z/records?from=earliest").Records) == 12
	})
}
