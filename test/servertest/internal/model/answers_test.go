package model

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
)

const (
	// answers has one Durable Stream, which all workers share.
	answers    = "answers"
	answerPath = "/v1/topics/" + answers + "/streams/answer"
	// retriesWithoutKey is the mutation of keylessRetries.
	retriesWithoutKey = "retries-without-key"
)

// answerModel has the appends to the stream, and the longest prefix of it that was read.
type answerModel struct {
	mu      sync.Mutex
	appends []*answerAppend
	read    []string
}

type answerAppend struct {
	worker   string
	messages []string
	outcome  outcome
	sent     time.Time
	ended    time.Time // zero while the request runs
}

// answerClients are a producer, which retries, two plain writers, which do not, and a reader that keeps its offset.
func answerClients(w *worker) {
	for !w.cluster.send(w.ctx, w.anyNode(), "PUT "+answerPath, "", jsonType).ok() {
		if !w.next(50) {
			return
		}
	}
	offset, position := "-1", 0
	for seq := 0; w.next(w.paced(30)); seq++ {
		switch w.index {
		case 0:
			w.appendToAnswer("Producer-Id: p", "Producer-Epoch: 0", fmt.Sprint("Producer-Seq: ", seq))
		case 1:
			query := "?offset=" + offset + pick(w.rng, "", "&live=long-poll")
			if res, messages, err := w.readAnswer(w.active, w.cluster.client, query, position, time.Now()); err == nil {
				offset, position = res.header.Get("Stream-Next-Offset"), position+len(messages)
			}
		default:
			w.appendToAnswer()
		}
	}
}

func (w *worker) appendToAnswer(producer ...string) {
	a, m := &answerAppend{worker: w.name, outcome: unknown, sent: time.Now()}, &w.answers
	for range 1 + w.rng.IntN(3) {
		a.messages = append(a.messages, w.newValue())
	}
	m.mu.Lock()
	m.appends = append(m.appends, a)
	m.mu.Unlock()
	for attempt := 0; attempt == 0 || producer != nil && w.next(50); attempt++ {
		res := w.cluster.send(w.ctx, w.anyNode(), "POST "+answerPath, toJSON(a.messages), append(producer, jsonType)...)
		w.checkAnswerStatus(res)
		if res.ok() || producer == nil {
			m.mu.Lock()
			a.outcome, a.ended = res.outcome(), time.Now()
			m.mu.Unlock()
			return
		}
	}
}

func (w *worker) checkAnswerStatus(res *response) {
	if res.status/100 == 4 && res.status != 429 && res.problem.Code != "conflict" {
		w.violate("false response: %v", res.err())
	}
}

// readAnswer reads from a position on. A response without "live" must have what was acknowledged before a time.
func (w *worker) readAnswer(ctx context.Context, from *client, query string, position int, known time.Time) (res *response, messages []string, err error) {
	res = from.send(ctx, 1+w.rng.Int32N(int32(len(from.httpAddrs))), "GET "+answerPath+query, "")
	w.checkAnswerStatus(res)
	if res.status == 204 {
		return res, nil, nil
	} else if err := res.decode(&messages); err != nil {
		return res, nil, err
	}
	m := &w.answers
	m.mu.Lock()
	defer m.mu.Unlock()
	all := slices.Concat(m.read[:position], messages)
	if n := min(len(all), len(m.read)); !slices.Equal(all[:n], m.read[:n]) {
		w.violate("a stream has changed: %s finds %q from message %d on, but earlier reads have found %q", res.request, messages, position, m.read[position:])
	} else if len(all) > n {
		m.read = all
	}
	if res.header.Get("Stream-Cursor") != "" {
		known = time.Time{}
	}
	if err := m.check(all, known); err != nil {
		w.violate("%v, according to %s at node %d", err, res.request, res.node)
	}
	return res, messages, nil
}

func (m *answerModel) check(all []string, known time.Time) error {
	index := map[string]int{}
	for i, message := range all {
		if _, repeated := index[message]; repeated {
			return fmt.Errorf("applied twice in a stream: %s", message)
		}
		index[message] = i
	}
	acknowledgedTo := map[string]int{} // by worker
	for _, a := range m.appends {
		i, found := index[a.messages[0]]
		switch required := a.outcome == acknowledged && a.ended.Before(known); {
		case !found && required:
			return fmt.Errorf("lost from a stream: %q", a.messages)
		case !found:
		case a.outcome == notApplied:
			return fmt.Errorf("rejected, but in a stream: %q", a.messages)
		case i < acknowledgedTo[a.worker]:
			return fmt.Errorf("out of order in a stream: %q", a.messages)
		case !known.IsZero() && !slices.Equal(all[i:min(i+len(a.messages), len(all))], a.messages):
			return fmt.Errorf("only a part of an append is in a stream: %q", a.messages)
		case a.outcome == acknowledged:
			acknowledgedTo[a.worker] = i + len(a.messages)
		}
	}
	return nil
}

// verifyAnswer checks a cluster that has all writes from before a time.
func (r *run) verifyAnswer(where string, from *client, copied time.Time) {
	if slices.ContainsFunc(r.answers.appends, func(a *answerAppend) bool { return a.sent.Before(copied) }) {
		w := r.newWorker("the stream of "+where, 0)
		r.await("the stream is read at "+where, func() error {
			_, _, err := w.readAnswer(r.ctx, from, "", 0, copied)
			return err
		})
	}
}

// keylessRetries makes the leader forget which writes it has executed, and loses some of its responses.
type keylessRetries struct{ api.StreamPeers }

func (p keylessRetries) Send(ctx context.Context, node server.NodeID, request []byte) ([]byte, error) {
	response, err := p.StreamPeers.Send(ctx, node, regexp.MustCompile(`"IdempotencyKey":"\w+",`).ReplaceAll(request, nil))
	if time.Now().UnixMicro()%4 == 0 {
		return nil, errors.New("the connection was lost")
	}
	return response, err
}
