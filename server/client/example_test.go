package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// Write a record, then read it as a member of a consumer group.
func Example() {
	ctx := context.Background()
	c, err := client.New(os.Getenv("CHRONIK_SERVER")) // empty: 127.0.0.1:8080
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Partition -1 chooses by key. With an idempotency key, a retry writes no duplicate.
	options := client.ProduceOptions{Partition: -1, IdempotencyKey: "greeting-1"}
	record := client.OutRecord{Key: []byte("u1"), Value: []byte("hello from Go")}
	if _, err := c.Append(ctx, "greetings", record, "text/plain", options); err != nil {
		log.Fatal(err)
	}

	poll := client.Poll{Topics: []string{"greetings"}, Member: client.NewMember(), WaitMs: 1000}
	defer c.LeaveGroup(ctx, "greeters", poll.Member)
	for {
		page, err := c.Poll(ctx, "greeters", poll)
		if err != nil {
			log.Fatal(err)
		}
		for _, item := range page.Records {
			r, err := item.Record()
			if err != nil {
				log.Fatal(err)
			}
			fmt.Printf("%d %s: %s\n", r.Offset, r.Key, r.Value)
		}
		if page.Generation > 0 && len(page.Records) == 0 {
			break // caught up; a service would keep polling
		}
		poll.Ack = page.Ack // the next poll commits these records
	}
	// Output: 0 u1: hello from Go
}

// Upload any number of records in one request.
func ExampleClient_Stream() {
	c, err := client.New(os.Getenv("CHRONIK_SERVER"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	stream, err := c.Stream(context.Background(), "readings", client.ProduceOptions{Partition: -1})
	if err != nil {
		log.Fatal(err)
	}
	for i := range 1000 {
		if stream.Append(client.OutRecord{Value: fmt.Appendf(nil, "reading %d", i)}) != nil {
			break // Close returns the error
		}
	}
	err = stream.Close()
	fmt.Println(stream.Acknowledged(), err)
	// Output: 1000 <nil>
}

// Search a topic without a group. Add follow=true to wait for new records.
func ExampleClient_Lines() {
	ctx := context.Background()
	c, err := client.New(os.Getenv("CHRONIK_SERVER"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	orders := []client.OutRecord{{Value: []byte(`{"total":20}`)}, {Value: []byte(`{"total":150}`)}}
	if _, err := c.AppendBatch(ctx, "orders", orders, client.ProduceOptions{Partition: 0}); err != nil {
		log.Fatal(err)
	}

	query := url.Values{"from": {"earliest"}, "where": {"json.total > 100"}}
	err = c.Lines(ctx, []string{"orders"}, -1, query, func(line *client.Line) error {
		if line.Heartbeat != nil || line.End != nil {
			return nil // these have a Cursor to resume from
		}
		r, err := line.Record()
		fmt.Printf("%d %s\n", r.Offset, r.Value)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: 1 {"total":150}
}

// Call reaches any JSON operation in openapi.yaml. This one writes to two topics atomically.
func ExampleClient_Call() {
	c, err := client.New(os.Getenv("CHRONIK_SERVER"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	request := map[string]any{"id": "sale-17", "produce": []map[string]string{
		{"topic": "sales", "value": "2 apples"},
		{"topic": "receipts", "value": "thanks"},
	}}
	var response struct{ Records []client.RecordPlace }
	if err := c.Call(context.Background(), http.MethodPost, client.Path("transactions"), request, &response); err != nil {
		log.Fatal(err)
	}
	for _, r := range response.Records {
		fmt.Println(r.Topic, r.Offset)
	}
	// Output:
	// sales 0
	// receipts 0
}

func ExampleProblem() {
	c, err := client.New(os.Getenv("CHRONIK_SERVER"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	_, err = c.Topic(context.Background(), "missing")
	if p, ok := errors.AsType[*client.Problem](err); ok {
		fmt.Println(p.Status, p.Code, p.Retryable, p.Outcome)
	}
	// Output: 404 unknown_topic false not_applied
}

// Connect to a secured cluster with its CA certificate and an API token.
func ExampleConnect() {
	roots := x509.NewCertPool()
	if pem, err := os.ReadFile("ca.crt"); err != nil || !roots.AppendCertsFromPEM(pem) {
		log.Fatal("cannot read a certificate from ca.crt")
	}
	c, err := client.Connect("https://node1:8080,https://node2:8080", client.Options{
		TLS:         &tls.Config{RootCAs: roots},
		Credentials: client.Bearer(os.Getenv("CHRONIK_TOKEN")), // or client.Basic(user, password)
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	fmt.Println(c.WhoAmI(context.Background()))
}

// Process the records of a work queue. The delayed record is not delivered yet.
func ExampleClient_Receive() {
	ctx := context.Background()
	c, err := client.New(os.Getenv("CHRONIK_SERVER"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for job, delay := range map[string]time.Duration{"resize 17.png": 0, "send reminder": time.Hour} {
		options := client.ProduceOptions{Partition: -1, Delay: delay}
		if _, err := c.Append(ctx, "jobs", client.OutRecord{Value: []byte(job)}, "text/plain", options); err != nil {
			log.Fatal(err)
		}
	}

	// A service would do this in a loop. The first request creates the queue.
	got, err := c.Receive(ctx, "workers", client.Receive{Topics: []string{"jobs"}, Limit: 10, WaitMs: 20_000})
	if err != nil {
		log.Fatal(err)
	}
	var acks client.Acks
	for _, job := range got.Records {
		r, err := job.Record()
		if err != nil {
			acks.Reject = append(acks.Reject, client.Reject{Receipt: job.Receipt, Reason: err.Error()})
			continue
		}
		fmt.Printf("delivery %d: %s\n", job.Delivery, r.Value)
		acks.Accept = append(acks.Accept, job.Receipt)
	}
	results, err := c.Ack(ctx, "workers", acks)
	if err != nil {
		log.Fatal(err)
	}
	for _, result := range results {
		fmt.Println(result.Status)
	}
	// Output:
	// delivery 1: resize 17.png
	// ok
}

// Write a record every morning, and once now.
func ExampleClient_PutSchedule() {
	ctx := context.Background()
	c, err := client.New(os.Getenv("CHRONIK_SERVER"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	s, err := c.PutSchedule(ctx, "report", client.ScheduleSpec{
		Cron: "0 6 * * *", Timezone: "Europe/Berlin", Topic: "reports",
		Record: &client.ScheduleRecord{OutRecord: client.OutRecord{Value: []byte("send the daily report")}},
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("next run at", s.NextRuns[0].Format("15:04"))

	// The key makes the call safe to retry.
	run, err := c.RunSchedule(ctx, "report", "first-report")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("written to", run.Topic)
	// Output:
	// next run at 06:00
	// written to reports
}
