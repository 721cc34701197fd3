package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// mover is a member of the group that has one page of orders at a time.
type mover struct {
	*Orders
	id     int
	random *rand.Rand
	asked  int // requests, which go to one node after the other
	begun  int // transactions
}

// transaction is a request, and the mark in its records' values.
type transaction struct {
	ID      string              `json:"id"`
	Produce []transactionRecord `json:"produce"`
	Commit  struct {
		Ack string `json:"ack"`
	} `json:"commit"`

	mark string
}

type transactionRecord struct {
	Topic string `json:"topic"`
	Key   string `json:"key"`
	Value string `json:"value"`
}

// ordersPage is the answer to a poll.
type ordersPage struct {
	Ack     string
	Records []struct{ Value string }
}

// run polls until ctx ends. Its last request is answered all the same.
func (m *mover) run(ctx context.Context) {
	finish := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		page, ok := m.poll(ctx)
		if !ok {
			pause(ctx)
		}
		if len(page.Records) == 0 {
			continue
		}
		m.begun++
		id := fmt.Sprintf("move-%d-%d", m.id, m.begun)
		switch m.random.IntN(8) {
		case 0: // refused as a whole; its id is free for what is mended
			bad := newTransaction(id, id+"-bad", page)
			bad.Produce = append(bad.Produce, transactionRecord{Topic: scrapsTopic, Value: strings.Repeat("x", 2*scrapsMost)})
			m.send(finish, m.next(), bad)
		case 1: // two at once with one ack, of which one wins
			rival, first := newTransaction(id+"-rival", id+"-rival", page), m.next()
			var wg sync.WaitGroup
			wg.Go(func() { m.send(finish, first, rival) })
			m.send(finish, m.next(), newTransaction(id, id, page))
			wg.Wait()
			continue
		case 2: // somebody who goes away, and is not sure of anything
			short, cancel := context.WithTimeout(finish, time.Duration(m.random.IntN(30))*time.Millisecond)
			m.send(short, m.next(), newTransaction(id, id, page))
			cancel()
			continue
		}
		m.send(finish, m.next(), newTransaction(id, id, page))
	}
}

func (m *mover) next() int {
	m.asked++
	return m.id + m.asked
}

// poll asks for orders, without an ack: transactions have that.
func (m *mover) poll(ctx context.Context) (page ordersPage, ok bool) {
	body := fmt.Sprintf(`{"topics":[%q],"member":"http.00000000-0000-4000-8000-%012d","limit":%d,"wait_ms":500}`,
		ordersTopic, m.id, moversLimit)
	return page, m.post(ctx, m.next(), "/v1/groups/"+ordersGroup+"/poll", []byte(body), &page, http.StatusOK).acked
}

func newTransaction(id, mark string, page ordersPage) *transaction {
	t := &transaction{ID: id, mark: mark}
	t.Commit.Ack = page.Ack
	for _, r := range page.Records {
		for _, topic := range []string{paidTopic, mailTopic} {
			t.Produce = append(t.Produce, transactionRecord{Topic: topic, Key: topic + r.Value, Value: r.Value + " " + mark})
		}
	}
	return t
}

// send repeats a request, at one node after the other, until it is answered for good,
// ctx ends or patience is over, and notes the answer.
func (o *Orders) send(ctx context.Context, attempt int, t *transaction) {
	body, err := json.Marshal(t)
	if err != nil {
		panic(err) // strings
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for began := time.Now(); ctx.Err() == nil; attempt++ {
		var answer struct {
			Code    string
			Records []placed
		}
		a := o.post(ctx, attempt, "/v1/transactions", body, &answer,
			http.StatusOK, http.StatusConflict, http.StatusRequestEntityTooLarge)
		if a.acked && answer.Code != "in_progress" {
			o.note(t, time.Since(began), a.status, answer.Code, answer.Records)
			return
		}
		pause(ctx)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.books.left++
}

func (o *Orders) note(t *transaction, took time.Duration, status int, code string, records []placed) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.books.slowest = max(o.books.slowest, took)
	switch {
	case status == http.StatusOK && len(records) == len(t.Produce):
		o.books.committed[t.mark] = records
	case code == "acknowledged" || code == "fenced_generation" || code == "record_too_large":
		o.books.refused[t.mark] = code
	default:
		o.source.History.fault("transaction %s of %d records: %d %s %v", t.ID, len(t.Produce), status, code, records)
	}
}

// post sends JSON to a node.
func (o *Orders) post(ctx context.Context, attempt int, path string, body []byte, answer any, statuses ...int) answered {
	req := httpcall.New(ctx, "POST "+o.source.node(attempt)+path, bytes.NewReader(body), httpcall.JSON)
	return o.source.exchange(req, answer, statuses...)
}
