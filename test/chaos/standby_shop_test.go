package chaos

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/internal/relay"
	"github.com/chroniklog/chronik/test/wait"
)

const shopPartitions = 3

// shop is an application that writes numbered orders. Each goes to a worker, a webhook and a browser. The shop is
// never restarted, and keeps one address, one token and one signed URL.
type shop struct {
	t        *testing.T
	front    *relay.Relay // its address for Chronik
	endpoint *httptest.Server
	app      *client.App

	stopOrders func()        // returns after the last write
	release    chan struct{} // closing it lets slow orders finish

	mu     sync.Mutex
	orders []shopOrder // by number
}

// shopOrder is what the application has seen of an order.
type shopOrder struct {
	slow       bool
	job        client.JobID // zero until the write is acknowledged
	runs       int
	webhookIDs []string
	events     int
}

func (o shopOrder) acknowledged() bool { return o.job.Topic != "" }

func (o shopOrder) delivered() bool { return o.runs > 0 && len(o.webhookIDs) > 0 && o.events > 0 }

func newShop(t *testing.T) *shop {
	s := &shop{t: t, front: startRelay(t, 0), release: make(chan struct{})}
	s.endpoint = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var number int
		if err := json.NewDecoder(r.Body).Decode(&number); err != nil { // The sender was killed.
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.handle(number, func(o *shopOrder) { o.webhookIDs = append(o.webhookIDs, r.Header.Get("webhook-id")) })
	}))
	t.Cleanup(s.endpoint.Close)
	return s
}

// install creates the shop's resources in its first region, and returns the signed URL of the browser.
func (s *shop) install(r *region) string {
	t, ctx, admin := s.t, s.t.Context(), r.operator.Client()
	_, err := admin.CreateUser(ctx, "shop", client.UserSpec{NoPassword: true})
	succeed(t, err)
	for _, kind := range []string{"Topic", "Group"} {
		_, err = admin.AddACL(ctx, client.ACL{Principal: "User:shop", Operation: "All", Pattern: client.Pattern{Type: kind, Name: "shop.", Kind: "prefixed"}})
		succeed(t, err)
	}
	token, err := admin.CreateToken(ctx, client.TokenSpec{Owner: "shop"})
	succeed(t, err)
	s.front.Route(r.address())
	s.app = connectApp(t, s.front.Address(), client.Options{TLS: r.tls, Credentials: client.Bearer(token.Token)})

	for _, topic := range []string{"shop.orders", "shop.reports"} {
		_, err = s.app.Topic(topic).Ensure(ctx, client.TopicSpec{Partitions: shopPartitions, ReplicationFactor: 3})
		succeed(t, err)
	}
	_, err = s.app.Queue("shop.workers").Ensure(ctx, client.QueueSpec{Topics: []string{"shop.orders"}})
	succeed(t, err)
	_, err = r.operator.Queue("shop.webhooks").Ensure(ctx, client.QueueSpec{Topics: []string{"shop.orders"}, Push: &client.PushSpec{URL: s.endpoint.URL, Concurrency: 12}})
	succeed(t, err)
	_, err = s.app.EnsureSchedule(ctx, "shop.report", client.ScheduleSpec{Cron: "* * * * *", Topic: "shop.reports", Missed: "all"}, client.Message{Value: "report"})
	succeed(t, err)
	signed, err := s.app.Topic("shop.orders").Sign(ctx, client.SignOptions{Operation: "follow"})
	succeed(t, err)
	return signed.URL
}

// open runs the shop until the test ends.
func (s *shop) open(r *region) {
	ctx, signed := s.t.Context(), s.install(r)
	var readers, writers sync.WaitGroup
	s.t.Cleanup(readers.Wait)
	readers.Go(func() { s.browse(&http.Client{Transport: &http.Transport{TLSClientConfig: r.tls.Clone()}}, signed) })
	for range 2 {
		readers.Go(s.work)
	}
	ordering, stop := context.WithCancel(ctx)
	s.stopOrders = func() {
		stop()
		writers.Wait()
	}
	s.t.Cleanup(s.stopOrders)
	for range shopPartitions {
		writers.Go(func() {
			for tick := time.Tick(100 * time.Millisecond); ordering.Err() == nil; <-tick {
				s.place(shopOrder{})
			}
		})
	}
}

// report fails the test, unless the end of the test has caused the error.
func (s *shop) report(what string, err error) {
	if err != nil && s.t.Context().Err() == nil {
		s.t.Errorf("%s: %v", what, err)
	}
}

func (s *shop) place(o shopOrder) (number int) {
	s.mu.Lock()
	number, s.orders = len(s.orders), append(s.orders, o)
	s.mu.Unlock()
	at, err := s.app.Topic("shop.orders").Write(s.t.Context(), client.Message{Value: number, Partition: new(int32(number % shopPartitions))})
	s.report("order "+strconv.Itoa(number), err)
	if err == nil {
		s.update(number, func(o *shopOrder) {
			o.job = client.JobID{Topic: "shop.orders", Partition: at.Partition, Offset: at.Offset}
		})
	}
	return number
}

func (s *shop) update(number int, change func(*shopOrder)) shopOrder {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.orders[number])
	return s.orders[number]
}

func (s *shop) snapshot() []shopOrder {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.orders)
}

// handle runs a job or a webhook. It takes some time, so that every switch finds some in progress.
func (s *shop) handle(number int, count func(*shopOrder)) {
	if s.update(number, count).slow {
		select {
		case <-s.release:
		case <-s.t.Context().Done():
		}
	}
	time.Sleep(30 * time.Millisecond)
}

func (s *shop) work() {
	ctx := s.t.Context()
	s.report("a worker", s.app.Queue("shop.workers").Work(ctx, client.WorkOptions{Concurrency: 8, Abort: ctx}, func(_ context.Context, job *client.Delivery) error {
		var number int
		if err := job.JSON(&number); err != nil {
			return err
		}
		s.handle(number, func(o *shopOrder) { o.runs++ })
		return nil
	}))
}

// browse behaves like an EventSource: it reconnects with Last-Event-ID, but gives up after an error status.
func (s *shop) browse(browser *http.Client, signed string) {
	defer browser.CloseIdleConnections()
	lastID := ""
	for tick := time.Tick(100 * time.Millisecond); s.t.Context().Err() == nil; <-tick {
		if err := s.stream(browser, signed+"&from=earliest&value=json", &lastID); err != nil {
			s.report("the browser", err)
			return
		}
	}
}

// stream reads the events of one connection. A network failure is no error.
func (s *shop) stream(browser *http.Client, url string, lastID *string) error {
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "text/event-stream")
	if *lastID != "" {
		req.Header.Set("Last-Event-ID", *lastID)
	}
	resp, err := browser.Do(req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s after event %q", resp.Status, *lastID)
	}
	fields := map[string]string{}
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if lines.Text() != "" {
			name, value, _ := strings.Cut(lines.Text(), ":")
			fields[name] = strings.TrimPrefix(value, " ")
			continue
		}
		if id, ok := fields["id"]; ok {
			*lastID = id
		}
		if fields["event"] == "" && fields["data"] != "" {
			var record struct{ JSON int }
			if err := json.Unmarshal([]byte(fields["data"]), &record); err != nil {
				return err
			}
			s.update(record.JSON, func(o *shopOrder) { o.events++ })
		}
		clear(fields)
	}
	return nil
}

// finished returns nil if the browser has an order, and both queues have stored its completion.
func (s *shop) finished(ctx context.Context, number int) error {
	o := s.snapshot()[number]
	if !o.acknowledged() || !o.delivered() {
		return fmt.Errorf("order %d is not delivered: %+v", number, o)
	}
	for _, queue := range []string{"shop.workers", "shop.webhooks"} {
		job, err := s.app.Client().Job(ctx, queue, o.job)
		if err != nil {
			return err
		}
		if job.State != "accepted" && job.State != "done" {
			return fmt.Errorf("order %d is %s in %s", number, job.State, queue)
		}
	}
	return nil
}

// trade waits until the orders from first on are finished, including some new ones. It returns the next number.
func (s *shop) trade(first int) (next int) {
	s.t.Helper()
	next = len(s.snapshot()) + 5*shopPartitions
	wait.Until(s.t, "new orders", func() bool { return len(s.snapshot()) >= next })
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var checks errgroup.Group
	checks.SetLimit(8 * shopPartitions) // The checks must outpace the writers, even on a busy machine.
	for number := first; number < next; number++ {
		checks.Go(func() error { return Await(ctx, func() error { return s.finished(ctx, number) }) })
	}
	succeed(s.t, checks.Wait())
	return next
}
