package model

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// chats has streams that are closed, expire and are erased. One worker at a time uses a key.
	chats          = "chats"
	chatsPath      = "/v1/topics/" + chats
	chatPartitions = 2
	chatValueStart = "secret-"
)

// chatModel has all keys. It is read after the operations have stopped.
type chatModel struct {
	mu  sync.Mutex
	all []*chat
}

// mayLack reports whether a cluster may have erased a record of a log. A copy that ends with a ttl expires the key, even if the original continues.
func (m *chatModel) mayLack(record copiedRecord, log []copiedRecord) bool {
	for _, c := range m.all {
		if c.key == record.Key && slices.ContainsFunc(c.records, func(r *chatRecord) bool { return r.value == record.Value && r.optional }) {
			return true
		}
	}
	return slices.ContainsFunc(log, func(later copiedRecord) bool {
		return later.Key == record.Key && later.Offset >= record.Offset && strings.Contains(later.rest, "chronik-expires-at")
	})
}

// chat is what the responses so far say about a key.
type chat struct {
	key     string
	records []*chatRecord
	closed  bool
	expiry  period
	// uncertain is set after a request with an unknown outcome, which may take effect at any later time.
	uncertain bool
	events    []string
}

type chatRecord struct {
	value string
	// stored is when the record was known to be in the log, and erased when it was known to be erased.
	stored, erased time.Time
	optional       bool // it may be aborted or erased
}

func (c *chat) note(format string, args ...any) {
	c.events = append(c.events, timestamp(time.Now())+" "+fmt.Sprintf(format, args...))
}

// mayBeErased applies an erasure that may have happened, and erase applies an erasure that has happened.
func (c *chat) mayBeErased() {
	for _, r := range c.records {
		r.optional = true
	}
}

func (c *chat) erase() {
	c.mayBeErased()
	for _, r := range c.records {
		if !r.stored.IsZero() && r.erased.IsZero() {
			r.erased = time.Now()
		}
	}
	c.closed, c.expiry = false, period{never, never}
}

// expire applies the ttl to a request that has looked up the key during a period. It reports whether the ttl may have ended.
func (c *chat) expire(at period) bool {
	switch {
	case at.from > c.expiry.to && !c.uncertain:
		c.erase()
	case at.to >= c.expiry.from:
		c.mayBeErased()
		return true
	}
	return false
}

func (c *chat) add(value string, result outcome) *chatRecord {
	r := &chatRecord{value: value, optional: c.uncertain || result != acknowledged}
	if result == acknowledged {
		r.stored = time.Now()
	}
	c.records, c.uncertain = append(c.records, r), c.uncertain || result == unknown
	return r
}

func (w *worker) violateChat(c *chat, format string, args ...any) {
	w.violate("%s; the key %s has had %q", fmt.Sprintf(format, args...), c.key, c.events)
}

func (w *worker) newChat() *chat {
	c := &chat{key: "chat-" + w.newValue(), expiry: period{never, never}}
	w.chats.mu.Lock()
	defer w.chats.mu.Unlock()
	w.chats.all = append(w.chats.all, c)
	return c
}

func (w *worker) newChatValue() string { return chatValueStart + w.newValue() + ";" }

// chatClients mostly use their newest keys. The first client also writes in transactions.
func chatClients(w *worker) {
	var own []*chat
	nextChat := func() *chat {
		if len(own) == 0 || w.chance(0.1) {
			own = append(own, w.newChat())
		}
		if w.chance(0.2) {
			return pick(w.rng, own...)
		}
		return pick(w.rng, own[max(len(own)-3, 0):]...)
	}
	step := func(c *chat) {
		switch n := w.rng.IntN(10); {
		case n < 5:
			w.appendToChat(c)
		case n < 6:
			w.eraseChat(c, w.chance(0.3))
		default:
			_ = w.checkChat(w.cluster.client, c) // Faults make reads fail.
		}
	}
	if w.index > 0 {
		for w.next(w.paced(20)) {
			step(nextChat())
		}
		return
	}
	w.withTransactions(w.paced(100), func(cl *kgo.Client) error {
		c := nextChat()
		step(c)
		return w.transactInChat(cl, c)
	})
}

func (w *worker) appendToChat(c *chat) {
	value, closes, ttl := w.newChatValue(), w.chance(0.15), pick(w.rng, 0, 0, w.anyTTL())
	query := fmt.Sprint("close=", closes)
	if ttl > 0 {
		query += "&ttl=" + ttl.String()
	}
	line, body, header := "POST "+chatsPath+"/records?key="+c.key+"&"+query, padded(value), []string(nil)
	if !closes && w.chance(0.3) {
		line, body, header = "POST "+chatsPath+"/batches?"+query[len("close=false"):], toJSON(object{"records": []object{{"key": c.key, "value": body}}}), []string{jsonType}
	}
	var res *response
	at := w.clock.during(func() { res = w.cluster.send(w.ctx, w.anyNode(), line, body, header...) })
	c.note("%s of %s gets %v during %v", line, value, res, at)
	rejected := res.problem.Code == "stream_closed"
	if !res.ok() && !rejected {
		if res.status/100 == 4 && res.status != 429 {
			w.violateChat(c, "false response: %v", res.err())
		}
		if res.outcome() == unknown {
			c.add(value, unknown)
			c.mayBeErased() // Its ttl may end at any time.
		}
		return
	}
	if mayHaveExpired := c.expire(at); !c.uncertain && rejected != c.closed && (rejected || !mayHaveExpired) {
		w.violateChat(c, "wrong stream state: closed is %v, but %s gets %v", c.closed, line, res)
	}
	if res.ok() {
		c.add(value, acknowledged)
		c.closed, c.expiry = closes, period{never, never}
		if ttl > 0 {
			c.expiry = period{at.from + ttl.Milliseconds(), at.to + ttl.Milliseconds() + 1}
		}
	}
}

func (w *worker) eraseChat(c *chat, purge bool) *response {
	res := w.cluster.send(w.ctx, w.anyNode(), fmt.Sprintf("DELETE %s/records?key=%s&purge=%v", chatsPath, c.key, purge), "")
	c.note("%s gets %v", res.request, res)
	switch res.outcome() {
	case acknowledged:
		c.erase()
	case unknown:
		c.mayBeErased()
		c.uncertain = true
	}
	return res
}

// transactInChat writes over Kafka, which reopens the stream and ends its ttl. It may erase the key before the commit.
func (w *worker) transactInChat(cl *kgo.Client, c *chat) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	e := effect{partitionID: partitionID{chats, partitionOf(c.key, chatPartitions)}, key: c.key, value: w.newChatValue()}
	var err error
	at := w.clock.during(func() { _, err = w.produce(cl, []effect{e}, bulky) })
	c.note("a transaction writes %s during %v: error %v", e.value, at, err)
	if at.to >= c.expiry.from { // Kafka's writes do not look up the key.
		c.mayBeErased()
		c.uncertain = true
	}
	if err != nil {
		c.add(e.value, unknown)
		return err
	}
	r := c.add(e.value, acknowledged)
	if sleep(w.active, millis(w.rng, 0, pick(w.rng, 30, 300))) && w.chance(0.4) {
		w.eraseChat(c, w.chance(0.5))
	}
	commit := w.chance(0.6)
	err = cl.EndTransaction(w.active, kgo.TransactionEndTry(commit))
	c.note("the transaction ends with commit=%v: error %v", commit, err)
	r.optional, c.uncertain = r.optional || err != nil || !commit, c.uncertain || err != nil
	if commit && err == nil {
		c.closed, c.expiry = false, period{never, never}
	} else if c.expiry.from != never { // The ttl waits for the transaction's marker, which follows the response.
		c.uncertain = true
	}
	return err
}

// readChat includes uncommitted records, because the open transactions of other keys would hide later records.
func (w *worker) readChat(from *client, c *chat) (values []string, at period, err error) {
	var read keyRead
	at = w.clock.during(func() { read, err = w.readKey(from, chatsPath, c.key, "&linearizable=true&isolation=read_uncommitted") })
	for _, r := range read.records {
		values = append(values, r.Value)
	}
	c.note("%s finds %v during %v: error %v", read.by, values, at, err)
	return values, at, err
}

// checkChat compares a key's history with the model. A record that a read has missed must never return.
func (w *worker) checkChat(from *client, c *chat) error {
	values, at, err := w.readChat(from, c)
	if err != nil {
		return err
	}
	c.expire(at)
	w.compareChat(c, values, time.Now())
	for _, r := range c.records {
		switch found := slices.Contains(values, r.value); {
		case found && r.stored.IsZero():
			r.stored = time.Now()
		case !found && !r.stored.IsZero() && r.erased.IsZero():
			r.erased = time.Now()
		}
	}
	return nil
}

// compareChat requires what was known about a key before a time.
func (w *worker) compareChat(c *chat, values []string, known time.Time) {
	for _, r := range c.records {
		switch found := slices.Contains(values, r.value); {
		case found && !r.erased.IsZero() && r.erased.Before(known):
			w.violateChat(c, "an erased record has returned: %s", r.value)
		case !found && !r.optional && r.stored.Before(known):
			w.violateChat(c, "lost from a stream: %s", r.value)
		}
	}
}

// someChats returns the keys that a final check reads.
func (w *worker) someChats() []*chat {
	all := slices.Clone(w.chats.all)
	w.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(len(all), 4*w.comparedKeys())]
}

func (r *run) verifyChats(where string) {
	w := r.newWorker("chats of "+where, 0)
	for _, c := range w.someChats() {
		r.await(c.key+" is read at "+where, func() error { return w.checkChat(r.cluster.client, c) })
		var page struct{ Closed bool }
		at := r.clock.during(func() {
			r.await(c.key+" has a last page", func() error {
				return r.cluster.get(w.anyNode(), chatsPath+"/records?linearizable=true&order=newest&key="+c.key, &page)
			})
		})
		if !c.expire(at) && !c.uncertain && page.Closed != c.closed {
			w.violateChat(c, "wrong stream state: closed is %v, but not in a page of %s", c.closed, where)
		}
	}
}

// verifyCopiedChats checks a cluster that has all writes from before a time.
func (r *run) verifyCopiedChats(where string, from *client, copied time.Time) {
	w := r.newWorker("chats of "+where, 0)
	for _, c := range w.someChats() {
		r.await(c.key+" is read at "+where, func() error {
			values, _, err := w.readChat(from, c)
			// The copy may end with an earlier record than the model, and so with another ttl.
			if err == nil && len(values) > 0 {
				w.compareChat(c, values, copied)
			}
			return err
		})
	}
}

// verifyPurge requires that no file has an erased record when the progress of an erasure says so.
func (r *run) verifyPurge() {
	if !r.uses("erase") {
		return
	}
	type holder struct{ Kind, Detail string }
	w, points := r.newWorker("purge", 0), false
	for purged := map[int32]bool{}; len(purged) < chatPartitions; {
		c := w.newChat()
		if purged[partitionOf(c.key, chatPartitions)] {
			continue
		}
		purged[partitionOf(c.key, chatPartitions)] = true
		var erasure struct {
			URL       string
			Remaining []holder
		}
		r.await(c.key+" is erased", func() error { return w.eraseChat(c, true).decode(&erasure) })
		r.await("the erased records have left the files", func() error {
			if err := r.cluster.get(w.anyNode(), erasure.URL, &erasure); err != nil {
				return err
			}
			// A restore point keeps the tiered objects too, and a standby may be slow or already promoted.
			points = points || slices.ContainsFunc(erasure.Remaining, func(h holder) bool { return h.Kind == "restore_points" })
			standbyLags := r.standby != nil && (r.standby.plan.throttled || r.standby.plan.forced)
			for _, h := range erasure.Remaining {
				if h.Kind == "replica" || h.Kind == "standby" && !standbyLags || h.Kind != "standby" && !points {
					return fmt.Errorf("%+v", erasure.Remaining)
				}
			}
			return nil
		})
	}
	places, values := map[string]string{}, regexp.MustCompile(chatValueStart+`[\w-]+;`)
	search := func(place string, data []byte) {
		if bytes.Contains(data, []byte(chatValueStart)) {
			for _, value := range values.FindAll(data, -1) {
				places[string(value)] = place
			}
		}
	}
	for i, n := range r.cluster.Nodes {
		if err := n.VisitSynced(func(name string, data []byte) { search(fmt.Sprintf("%s of node %d", name, i+1), data) }); err != nil {
			r.t.Fatal(err)
		}
	}
	if r.bucket != nil && !points {
		for name, object := range r.bucket.Objects() {
			search("the object "+name, object)
		}
	}
	erased := 0
	for _, c := range r.chats.all {
		for _, record := range c.records {
			if place := places[record.value]; !record.erased.IsZero() && place != "" {
				w.violateChat(c, "erased, but stored: %s is in %s", record.value, place)
			} else if !record.erased.IsZero() {
				erased++
			}
		}
	}
	r.note("%d erased records have left the files, and %d other records remain", erased, len(places))
}
