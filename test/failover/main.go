// Command failover is the application with which "make bench-failover" measures what the Go client sees when a node
// fails. The other files of this directory are the same for the other clients, and the script "build" prepares them
// all. test/bench/failover.go runs them.
//
// # Protocol
//
// Each argument is a role, KIND:ID, which runs with its own client until the process is killed. A role of a Kafka client
// can continue with :NAME=VALUE for each setting. The nodes are in CHRONIK_SERVER and KAFKA_SERVERS.
//
//	writer    writes "ID N" to partition N % 6 of the topic "written" every 50 ms, for N = 0, 1, 2 and so on
//	follower  reads the topic "read" from its start
//	group     does the same as the only member of the group ID
//	worker    runs the records of that topic as jobs of the queue ID; a job takes 5 s, and 250 can run at once
//
// A role prints "ID N" when a write is acknowledged, "ID VALUE" when it gets a record, and "ID error TEXT" when the
// client returns an error. It never retries a call. The clients' logs go to the standard error output.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

func main() {
	var roles sync.WaitGroup
	for _, role := range os.Args[1:] {
		kind, id, _ := strings.Cut(role, ":")
		roles.Go(func() { fmt.Println(id, "error", run(context.Background(), kind, id)) })
	}
	roles.Wait()
}

func run(ctx context.Context, kind, id string) error {
	app, err := client.Open(client.AppOptions{})
	if err != nil {
		return err
	}
	report := func(_ context.Context, r *client.Record) error {
		_, err := fmt.Println(id, string(r.Value))
		return err
	}
	switch kind {
	case "writer":
		for n := int32(0); ; n++ {
			message := client.Message{Value: fmt.Sprint(id, " ", n), Partition: new(n % 6)}
			if _, err := app.Topic("written").Write(ctx, message); err != nil {
				fmt.Println(id, "error", err)
			} else {
				fmt.Println(id, n)
			}
			time.Sleep(50 * time.Millisecond)
		}
	case "follower":
		for r, err := range app.Topic("read").Follow(ctx, client.ReadOptions{From: "earliest"}) {
			if err != nil {
				return err
			}
			fmt.Println(id, string(r.Value))
		}
		return nil
	case "group":
		return app.Group(id).Consume(ctx, client.ConsumeOptions{Topics: []string{"read"}}, report)
	case "worker":
		options := client.WorkOptions{Topics: []string{"read"}, Concurrency: 250}
		return app.Queue(id).Work(ctx, options, func(ctx context.Context, job *client.Delivery) error {
			defer time.Sleep(5 * time.Second)
			return report(ctx, &job.Record)
		})
	}
	return fmt.Errorf("unknown role %q", kind)
}
