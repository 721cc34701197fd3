package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"
)

const streamsPath = keyTopic + "/streams/"

func durableStreamGoals() []goal {
	return []goal{
		rateGoal("keys/durable-append", "Durable Streams: appends to 10,000 streams (short: 500), over conditional appends", "stream", "conditional", 0.8),
		cpuGoal("keys/durable-append", "… CPU, until all is indexed", "stream", "conditional", 0),
		rateGoal("keys/durable-cold", "… to 100,000 streams (short: 5,000), whose state is not cached", "stream", "conditional", 0),
		rateGoal("keys/durable-reference", "… appends to 64 streams, over the reference server", "append", "reference append", 3),
		rateGoal("keys/durable-reference", "… reads of 1,000 messages, over the reference server", "read", "reference read", 3),
		cpuGoal("keys/durable-idle", "… CPU per append at 1,000/s with 10,000 idle readers (short: 500), over none", "idle", "none", 1.3),
	}
}

// streamMessage is a JSON message of smallValue bytes, with one sseMarker.
func streamMessage() []byte {
	return fmt.Appendf(nil, "%*q", smallValue, sseMarker+strings.Repeat(".", smallValue-3))
}

// createStreams creates JSON streams, whose names are a prefix and a number.
func createStreams(ctx context.Context, node *process, prefix string, count int64) error {
	return forEachStream(ctx, node, http.MethodPut, prefix, count, nil)
}

func forEachStream(ctx context.Context, node *process, method, prefix string, count int64, body []byte) error {
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(createClients)
	for i := int64(0); i < count && ctx.Err() == nil; i++ {
		requests.Go(func() error {
			_, err := send(ctx, method, fmt.Sprint("http://", node.address, streamsPath, prefix, i), "application/json", body)
			return err
		})
	}
	return requests.Wait()
}

func streamAppender(metric string, node *process, streams int64) contender {
	plan := loadPlan{
		Address: node.address, Connections: connections, Path: streamsPath + "order-{}", Modulo: int(streams), Type: "application/json", Verify: succeeded,
	}
	return httpContender(metric, node, plan, requestMaker(plan, streamMessage()))
}

// streamAppends compares both kinds of append, each of which writes the key that has waited longest.
func (b *bench) streamAppends(ctx context.Context, id string, streams int64) error {
	node, err := b.startKeySet(ctx, fmt.Sprint("durable-", streams), keySet{})
	if err == nil {
		err = createStreams(ctx, node, "order-", streams)
	}
	if err != nil {
		return err
	}
	native, err := b.startKeyAppender(ctx, id+" conditional", fmt.Sprint("native-", streams), streams, true)
	if err != nil {
		return err
	}
	return b.inTurns(ctx, settling(ctx, streamAppender(id+" stream", node, streams)), native)
}

func (b *bench) startReferenceServer(ctx context.Context) (*process, error) {
	install := exec.CommandContext(ctx, "../durablestreams/install")
	install.Stderr = os.Stderr
	dir, err := install.Output()
	if err != nil {
		return nil, fmt.Errorf("install the reference server: %w", err)
	}
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(address)
	p, err := b.start("reference", address, "node", filepath.Join(strings.TrimSpace(string(dir)), "reference.mjs"), host, port, b.file("data-reference"))
	if err != nil {
		return nil, err
	}
	return p, p.listening(ctx, address)
}

// referenceStreams reads streams whose messages were appended one at a time, and in turns with those of the other streams.
func (b *bench) referenceStreams(ctx context.Context) error {
	const readStreams, messages = 16, 1000
	node, err := b.startKeySet(ctx, "durable", keySet{})
	if err != nil {
		return err
	}
	reference, err := b.startReferenceServer(ctx)
	if err != nil {
		return err
	}
	var readers, appenders []contender
	for side, server := range map[string]*process{"": node, "reference ": reference} {
		err := createStreams(ctx, server, "order-", connections)
		if err == nil {
			err = createStreams(ctx, server, "read-", readStreams)
		}
		for i := 0; i < messages && err == nil; i++ {
			err = forEachStream(ctx, server, http.MethodPost, "read-", readStreams, streamMessage())
		}
		if err != nil {
			return err
		}
		plan := loadPlan{Address: server.address, Connections: readStreams, Path: streamsPath + "read-{}?offset=-1", Modulo: readStreams}
		plan.Verify = func(i int64, response []byte) bool {
			return succeeded(i, response) && bytes.Count(response, []byte(sseMarker)) == messages
		}
		readers = append(readers, httpContender("keys/durable-reference "+side+"read", server, plan, requestMaker(plan, nil)))
		appenders = append(appenders, streamAppender("keys/durable-reference "+side+"append", server, connections))
	}
	if err := b.inTurns(ctx, readers...); err != nil {
		return err
	}
	return b.inTurns(ctx, appenders...)
}

func (b *bench) idleDurableStreams(ctx context.Context) error {
	const written = 1000
	count := b.scaled(10_000)
	var nodes [2]*process
	for i := range nodes {
		node, err := b.startKeySet(ctx, fmt.Sprint("durable-idle-", i), keySet{})
		if err == nil {
			err = createStreams(ctx, node, "order-", written)
		}
		if err == nil {
			err = createStreams(ctx, node, "c", count)
		}
		if err != nil {
			return err
		}
		nodes[i] = node
	}
	readers, err := openReaders(nodes[0].address, streamsPath+"c{}?offset=now&live=sse", int(count))
	if err != nil {
		return err
	}
	defer readers.close()
	plan := loadPlan{Path: streamsPath + "order-{}", Modulo: written}
	if err := b.compareWrites("durable-idle", nodes[0], nodes[1], plan); err != nil {
		return err
	}
	if err := forEachStream(ctx, nodes[0], http.MethodPost, "c", count, streamMessage()); err != nil {
		return err
	}
	return readers.await(1)
}
