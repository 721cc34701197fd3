package client_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/servertest"
)

// The node that dies leads the job's partition, and is the first address of the waiter and of the worker.
func TestResultArrivesThroughAFailover(t *testing.T) {
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	cluster := servertest.StartCluster(t, 3)
	open := func(first int) *client.App {
		var addresses []string
		for i := range cluster.Nodes {
			addresses = append(addresses, cluster.Nodes[(first+i)%len(cluster.Nodes)].URL)
		}
		c, err := client.New(strings.Join(addresses, ","))
		must(c, err)
		t.Cleanup(c.Close)
		return client.NewApp(c, client.AppOptions{OnError: func(err error) { t.Log(err) }})
	}
	admin := open(0)
	must(admin.Topic("jobs").Ensure(ctx, client.TopicSpec{Partitions: 1}))
	must(admin.Queue("q").Ensure(ctx, client.QueueSpec{Topics: []string{"jobs"}, ResultTTLMs: 600_000, LockMs: 2000}))
	partitions, err := admin.Client().Partitions(ctx, "jobs")
	must(partitions, err)
	leader := int(partitions[0].Leader) - 1

	app := open(leader)
	job, err := app.Queue("q").Enqueue(ctx, app.Topic("jobs"), client.Message{Value: 1})
	must(job, err)
	var worker sync.WaitGroup
	kill := sync.OnceFunc(cluster.Nodes[leader].Kill)
	worker.Go(func() {
		if err := app.Queue("q").Work(ctx, client.WorkOptions{}, func(_ context.Context, job *client.Delivery) error {
			kill()
			job.SetResult("done")
			return nil
		}); err != nil {
			t.Error(err)
		}
	})
	var result string
	err = job.Result(ctx, &result)
	stop()
	worker.Wait()
	if err != nil || result != "done" {
		t.Errorf("%q, %v", result, err)
	}
}
