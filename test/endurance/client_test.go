package endurance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

const (
	adminUser, adminPassword = "admin", "endurance-9f27c1d4b8"
	concurrency              = 32
)

// errFull is the rejection of a new entry by a table that is at its limit.
var errFull = errors.New("the table is full")

// client sends requests to node 1, which is never restarted.
type client struct {
	ctx   context.Context
	url   string
	http  *http.Client
	kafka *kgo.Client
	// padding lengthens transactional ids, so that fewer requests reach a limit in bytes.
	padding string
}

func newClient(t testing.TB, url, kafkaAddr string) *client {
	kafka, err := kgo.NewClient(kgo.SeedBrokers(kafkaAddr), kgo.SASL(scram.Auth{User: adminUser, Pass: adminPassword}.AsSha256Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: concurrency}, Timeout: time.Minute}
	c := &client{ctx: t.Context(), url: url, http: web, kafka: kafka}
	t.Cleanup(c.close)
	return c
}

// close also frees the Kafka client's cache, which has the coordinator of every transactional id.
func (c *client) close() {
	c.http.CloseIdleConnections()
	if c.kafka != nil {
		c.kafka.Close()
		c.kafka = nil
	}
}

// call sends a request such as "GET /v1/cluster", and returns the body of a successful response.
func (c *client) call(request, body string, headers ...string) ([]byte, error) {
	method, path, _ := strings.Cut(request, " ")
	req := httpcall.New(c.ctx, method+" "+c.url+path, strings.NewReader(body))
	req.SetBasicAuth(adminUser, adminPassword)
	req.Header.Set("Content-Type", "text/plain")
	if strings.HasPrefix(body, "{") {
		req.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, text, err := httpcall.Do(c.http, req)
	switch {
	case resp == nil:
		return nil, err
	case resp.StatusCode == http.StatusTooManyRequests && strings.Contains(string(text), "--client-state-bytes"):
		return nil, errFull
	case resp.StatusCode >= 300:
		return nil, fmt.Errorf("%s: %s: %s", request, resp.Status, text)
	}
	return text, err
}

func (c *client) do(request, body string, headers ...string) error {
	_, err := c.call(request, body, headers...)
	return err
}

func (c *client) decode(result any, request, body string, headers ...string) error {
	text, err := c.call(request, body, headers...)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, result)
}

// doAll sends pairs of a request and its body, and stops at the first failure.
func (c *client) doAll(pairs ...string) error {
	for i := 0; i < len(pairs); i += 2 {
		if err := c.do(pairs[i], pairs[i+1]); err != nil {
			return err
		}
	}
	return nil
}
