package source

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// writePiece is how much of a request must be sent to count as progress.
const writePiece = 16 << 10

var errSilent = fmt.Errorf("nothing was received for %v", RequestTimeout)

// progressConn treats a deadline as a limit on the time without progress, so that a slow link can carry any response.
type progressConn struct {
	net.Conn
	read, write slidingDeadline
	received    *atomic.Int64
}

func newProgressConn(conn net.Conn, received *atomic.Int64) *progressConn {
	return &progressConn{
		Conn: conn, read: slidingDeadline{apply: conn.SetReadDeadline}, write: slidingDeadline{apply: conn.SetWriteDeadline}, received: received,
	}
}

func (c *progressConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.received.Add(int64(n))
		c.read.renew()
	}
	return n, err
}

func (c *progressConn) Write(b []byte) (written int, _ error) {
	for piece := range slices.Chunk(b, writePiece) {
		n, err := c.Conn.Write(piece)
		written += n
		if err != nil {
			return written, err
		}
		c.write.renew()
	}
	return written, nil
}

func (c *progressConn) SetDeadline(t time.Time) error {
	return errors.Join(c.read.set(t), c.write.set(t))
}
func (c *progressConn) SetReadDeadline(t time.Time) error  { return c.read.set(t) }
func (c *progressConn) SetWriteDeadline(t time.Time) error { return c.write.set(t) }

type slidingDeadline struct {
	apply func(time.Time) error

	mu      sync.Mutex
	timeout time.Duration
}

func (d *slidingDeadline) set(t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timeout = time.Until(t)
	return d.apply(t)
}

// renew keeps a deadline that was set in the past, because that is how a request is canceled.
func (d *slidingDeadline) renew() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timeout > 0 {
		_ = d.apply(time.Now().Add(d.timeout)) // The next call reports a closed connection.
	}
}

// requestUntilSilent ends a request and its retries when the client has received nothing for RequestTimeout.
func (c *Client) requestUntilSilent(ctx context.Context, to kmsg.Requestor, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() {
		for seen, seenAt := c.received.Load(), time.Now(); time.Since(seenAt) < RequestTimeout; {
			if !retry.Sleep(ctx, time.Second) {
				return
			}
			if n := c.received.Load(); n != seen {
				seen, seenAt = n, time.Now()
			}
		}
		cancel(errSilent)
	})
	resp, err := to.Request(ctx, req)
	if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), errSilent) {
		return nil, errSilent
	}
	return resp, err
}
