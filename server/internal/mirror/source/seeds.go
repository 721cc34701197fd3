package source

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// maxKnown limits Known.Brokers, and maxAddress each of them, so that they fit beside a mirror's settings.
	maxKnown, maxAddress = 8, 262
	// probeDelay is the head start of each address over the next.
	probeDelay = 100 * time.Millisecond
)

// Known is what a mirror has learned about its source. With it, a client needs none of the listed addresses.
type Known struct {
	ClusterID string
	Brokers   []string
}

// After returns what is known after a response. Another cluster, or a broker that has just started, changes nothing.
func (k Known) After(m *Metadata) Known {
	brokers := slices.DeleteFunc(slices.Sorted(slices.Values(m.Brokers)), func(address string) bool { return len(address) > maxAddress })
	if m.ClusterID == k.ClusterID && len(brokers) > 0 {
		k.Brokers = brokers[:min(len(brokers), maxKnown)]
	}
	return k
}

// candidates returns the listed addresses, and then the other known ones.
func (k Known) candidates(listed []string) []string {
	return slices.Concat(listed, slices.DeleteFunc(slices.Clone(k.Brokers), func(address string) bool { return slices.Contains(listed, address) }))
}

// seeds chooses a client's only seed. The Kafka client would otherwise try them in turn, and wait long for a silent one.
type seeds struct {
	listed   []string
	known    atomic.Pointer[Known]
	chosen   atomic.Bool
	choosing chan struct{} // holds a value during a choice
}

// Request sends a request to any broker. After a failure, the next request chooses a new seed.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := c.chooseSeed(ctx); err != nil {
		return nil, err
	}
	resp, err := c.Client.Request(ctx, req)
	if err != nil {
		c.seeds.chosen.Store(false)
	}
	return resp, err
}

// Responded reports whether the client has received anything, even a rejection.
func (c *Client) Responded() bool { return c.received.Load() > 0 }

// chooseSeed keeps the first address that responds. One that is not listed may belong to another cluster by now.
func (c *Client) chooseSeed(ctx context.Context) error {
	select {
	case c.seeds.choosing <- struct{}{}:
		defer func() { <-c.seeds.choosing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.seeds.chosen.Load() {
		return nil
	}
	known := c.seeds.known.Load()
	addresses := known.candidates(c.seeds.listed)
	if err := c.UpdateSeedBrokers(addresses...); err != nil {
		return err
	}
	if len(addresses) == 1 {
		c.seeds.chosen.Store(true)
		return nil
	}
	probing, found := context.WithCancel(ctx)
	defer found()
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, seed := range c.SeedBrokers() {
		wg.Go(func() {
			retry.Sleep(probing, time.Duration(i)*probeDelay)
			errs[i] = probing.Err()
			if errs[i] != nil {
				return
			}
			m, err := c.describe(probing, seed, []string{})
			if err == nil && i >= len(c.seeds.listed) {
				err = m.CheckCluster(known.ClusterID)
			}
			errs[i] = err
			if err == nil {
				found()
			}
		})
	}
	wg.Wait()
	first := slices.Index(errs, nil)
	if first < 0 {
		return cmp.Or(errors.Unwrap(errs[0]), errs[0]) // the caller names the operation
	}
	c.seeds.chosen.Store(true)
	return c.UpdateSeedBrokers(addresses[first])
}
