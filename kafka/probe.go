package kafka

import (
	"fmt"
	"net"
	"time"
)

// This file keeps throttling from duplicating records. While a connection is throttled, pipelined Produce requests wait
// unread in its socket. A client that ignores throttle_time_ms may time out, close the connection and resend them on a
// new one. The node must then drop the old requests.
//
// Reading does not reveal the close in time, because the client's FIN is queued behind the requests. Writing does,
// because a closed socket replies with a TCP reset. So the node probes the connection by sending the response's first
// byte early. That byte is the high byte of the response's length, so it is zero for any response below 16 MiB.

const (
	// maxProbedEntries is the most topics and partitions in a Produce request that conn.probe is used for. The probe
	// sends a zero as the first byte of the response's length, so the response must stay below 16 MiB.
	maxProbedEntries = 10_000
	// conn.probe waits two round trips for a TCP reset, clamped to these limits. The wait must be short: if the client
	// closes the connection after it has received the probe, no reset comes and the close goes unnoticed.
	minProbeWait = time.Millisecond
	maxProbeWait = 500 * time.Millisecond
	// assumedRoundTrip is used if the operating system does not report a round-trip time.
	assumedRoundTrip = 5 * time.Millisecond
)

// probe detects whether the client has closed the connection, by sending the first byte of a Produce response
// early and waiting for a TCP reset. The reader goroutine calls it before it queues call for the writer.
func (c *conn) probe(call *call) error {
	c.pending.Wait() // earlier responses must be sent first
	if err := c.nc.SetWriteDeadline(time.Now().Add(c.transferTime(1))); err != nil {
		return errClientClosed
	}
	if _, err := c.nc.Write([]byte{0}); err != nil {
		return errClientClosed
	}
	call.produce.probed = true
	c.k.metrics.sent.Inc()
	socket := socketOf(c.nc)
	select {
	case <-time.After(min(max(2*roundTrip(socket), minProbeWait), maxProbeWait)):
	case <-c.ctx.Done():
		return errClientClosed
	}
	if _, err := socket.Write(nil); err != nil { // fails if a reset has arrived
		return errClientClosed
	}
	return c.nc.SetWriteDeadline(time.Time{})
}

// skipProbe removes the first byte of an encoded Produce response, because conn.probe has already sent that byte.
func (o *output) skipProbe() error {
	if o.buf[0] != 0 {
		return fmt.Errorf("%w: a Produce response of %d bytes is too large after a probe", errAborted, len(o.buf))
	}
	o.buf = append(o.buf[:0], o.buf[1:]...)
	return nil
}

// socketOf returns the socket underneath TLS and other connection wrappers.
func socketOf(nc net.Conn) net.Conn {
	for {
		switch outer := nc.(type) {
		case interface{ NetConn() net.Conn }:
			nc = outer.NetConn()
		case interface{ Held() net.Conn }:
			nc = outer.Held()
		default:
			return nc
		}
	}
}
