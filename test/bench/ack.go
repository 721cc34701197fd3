package main

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"
)

// ackWorkers is the number of consumers that share a backlog in the ack workload.
const ackWorkers = 4

func ackGoals() []goal {
	return []goal{
		{
			id: "ack", what: "poll and acknowledge 100 records, 4 consumers, over a NATS pull consumer (not synced)",
			over: "ack chronik /s", under: "ack nats /s", want: 2, unit: "records/s",
		},
		{
			id: "ack", what: "… over Redis XREADGROUP + XACK, appendfsync always",
			over: "ack chronik /s", under: "ack redis /s", want: 1, unit: "records/s",
		},
	}
}

// worker acknowledges the records of its previous call and returns the number of new ones.
type worker func(ctx context.Context) (int, error)

// queue is a server with a backlog. join returns the workers of a new group.
type queue struct {
	name string
	join func(ctx context.Context, group string) ([]worker, error)
}

// acks consumes the same backlog from each server, once per round.
func (b *bench) acks(ctx context.Context, s servers) error {
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	records := 360_000
	if b.short {
		records = 24_000
	}
	node, err := b.startNode(ctx, "ack")
	if err != nil {
		return err
	}
	defer node.kill()
	jobs := backlog{name: "jobs", partitions: 3 * ackWorkers, batch: batchRecords, records: records, codec: "producer"}
	if err := jobs.write(ctx, []*process{node}); err != nil {
		return err
	}
	if err := fillNats(ctx, s.lazy, records); err != nil {
		return err
	}
	queues := []queue{chronikQueue(node), natsQueue(s.lazy)}
	if s.redis != nil {
		if err := fillRedis(ctx, s.redis, records); err != nil {
			return err
		}
		queues = append(queues, redisQueue(s.redis))
	}
	for round := range b.rounds {
		for _, q := range queues {
			rate, err := q.drain(ctx, fmt.Sprint("workers", round), records)
			if err != nil {
				return fmt.Errorf("%s: %w", q.name, err)
			}
			b.add("ack "+q.name+" /s", rate)
		}
	}
	return nil
}

// drain returns the records per second with which a new group consumes the backlog.
func (q queue) drain(ctx context.Context, group string, records int) (float64, error) {
	workers, err := q.join(ctx, group)
	if err != nil {
		return 0, err
	}
	var running errgroup.Group
	var total atomic.Int64
	began := time.Now()
	for _, next := range workers {
		running.Go(func() error {
			for {
				n, err := next(ctx)
				if total.Add(int64(n)); n == 0 || err != nil {
					return err
				}
			}
		})
	}
	if err = running.Wait(); err == nil && total.Load() != int64(records) {
		err = fmt.Errorf("consumed %d of %d records", total.Load(), records)
	}
	return float64(records) / time.Since(began).Seconds(), err
}

func chronikQueue(node *process) queue {
	return queue{"chronik", func(ctx context.Context, group string) (workers []worker, err error) {
		var members []*groupClient
		for range ackWorkers {
			c := newGroupClient(group, "jobs")
			members, workers = append(members, c), append(workers, func(ctx context.Context) (int, error) { return c.poll(ctx, node) })
		}
		return workers, joinGroup(ctx, node, members...)
	}}
}

// dialNats returns a connection that is closed when ctx is done.
func dialNats(ctx context.Context, server *process) (jetstream.JetStream, error) {
	conn, err := nats.Connect("nats://" + server.address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Close)
	return jetstream.New(conn)
}

func fillNats(ctx context.Context, server *process, records int) error {
	js, err := dialNats(ctx, server)
	if err != nil {
		return err
	}
	if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "jobs", Storage: jetstream.FileStorage, Replicas: max(len(server.mates), 1)}); err != nil {
		return err
	}
	c := rand.New(rand.NewPCG(1, 2))
	for range records {
		if _, err := js.PublishAsync("jobs", event(c), jetstream.WithStallWait(time.Minute)); err != nil {
			return err
		}
	}
	select {
	case <-js.PublishAsyncComplete():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// natsQueue uses a durable pull consumer. Its workers do not wait for the server to confirm their acks.
func natsQueue(server *process) queue {
	return queue{"nats", func(ctx context.Context, group string) (workers []worker, err error) {
		for range ackWorkers {
			js, err := dialNats(ctx, server)
			if err != nil {
				return nil, err
			}
			config := jetstream.ConsumerConfig{Durable: group, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: -1}
			consumer, err := js.CreateOrUpdateConsumer(ctx, "jobs", config)
			if err != nil {
				return nil, err
			}
			workers = append(workers, func(context.Context) (n int, err error) {
				batch, err := consumer.FetchNoWait(pollLimit)
				if err != nil {
					return 0, err
				}
				for message := range batch.Messages() {
					if err := message.Ack(); err != nil {
						return n, err
					}
					n++
				}
				return n, batch.Error()
			})
		}
		return workers, nil
	}}
}

// redisConn pipelines commands.
type redisConn struct {
	conn net.Conn
	in   *bufio.Reader
}

// dialRedis returns a connection that is closed when ctx is done.
func dialRedis(ctx context.Context, server *process) (*redisConn, error) {
	conn, err := net.Dial("tcp", server.address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	return &redisConn{conn, bufio.NewReaderSize(conn, 64<<10)}, nil
}

// do sends commands in one write, and returns the ids of the stream entries in their replies.
func (c *redisConn) do(commands ...[]byte) (ids []string, err error) {
	_, err = c.conn.Write(slices.Concat(commands...))
	for i := 0; i < len(commands) && err == nil; i++ {
		err = c.read(0, &ids)
	}
	return ids, err
}

// read skips one value of a reply. XREADGROUP replies with [[stream, [[id, [field, value]], …]]].
func (c *redisConn) read(depth int, ids *[]string) error {
	const idDepth = 4
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return err
	}
	kind := line[0]
	n, _ := strconv.Atoi(string(line[1 : len(line)-2])) // only arrays and strings have a length
	switch {
	case kind == '-':
		return fmt.Errorf("redis: %s", line)
	case kind == '*':
		for ; n > 0 && err == nil; n-- {
			err = c.read(depth+1, ids)
		}
	case kind == '$' && n >= 0:
		if depth == idDepth {
			id, _ := c.in.Peek(n) // Discard returns the error
			*ids = append(*ids, string(id))
		}
		_, err = c.in.Discard(n + 2)
	}
	return err
}

func fillRedis(ctx context.Context, server *process, records int) error {
	conn, err := dialRedis(ctx, server)
	c, commands := rand.New(rand.NewPCG(1, 2)), make([][]byte, 1000)
	for sent := 0; sent < records && err == nil; sent += len(commands) {
		for i := range commands {
			commands[i] = redisCommand("XADD", "jobs", "*", "value", string(event(c)))
		}
		_, err = conn.do(commands...)
	}
	return err
}

// redisQueue sends XACK together with the next XREADGROUP, so that they share a round trip and a sync as in a poll.
func redisQueue(server *process) queue {
	return queue{"redis", func(ctx context.Context, group string) (workers []worker, err error) {
		for i := range ackWorkers {
			conn, err := dialRedis(ctx, server)
			if err == nil && i == 0 {
				_, err = conn.do(redisCommand("XGROUP", "CREATE", "jobs", group, "0"))
			}
			if err != nil {
				return nil, err
			}
			read := redisCommand("XREADGROUP", "GROUP", group, fmt.Sprint(i), "COUNT", fmt.Sprint(pollLimit), "STREAMS", "jobs", ">")
			var ids []string
			workers = append(workers, func(context.Context) (n int, err error) {
				if len(ids) == 0 {
					ids, err = conn.do(read)
				} else {
					ids, err = conn.do(redisCommand(append([]string{"XACK", "jobs", group}, ids...)...), read)
				}
				return len(ids), err
			})
		}
		return workers, nil
	}}
}
