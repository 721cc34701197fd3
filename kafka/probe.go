package kafka

import (
	"fmt"
	"net"
	"time"
)

// A client that pipelines Produce requests without obeying throttle_time_ms leaves them in the
// socket while its connection is held back. When they time out, it closes the connection and
// sends them again on a new one, so storing the old ones would duplicate them.
//
// Reading does not reveal that in time: the FIN is queued behind the requests, possibly still on
// the client's machine. Writing does, because a closed socket replies to data with a reset. The
// only data that can be written is the start of the response, and its first byte is known in
// advance: the high byte of the length is zero below 16 MiB.

const (
	// maxProbedPlaces limits the topics and partitions of a probed request, so that its response
	// stays far below 16 MiB.
	maxProbedPlaces = 10_000
	// The wait for a reset is two round trips within these limits. It is kept short because a
	// client that closes during it goes unnoticed.
	minProbeWait = time.Millisecond
	maxProbeWait = 500 * time.Millisecond
	// assumedRoundTrip is used where the system does not report one.
	assumedRoundTrip = 5 * time.Millisecond
)

// probe sends the first byte of the response to a call that is not queued yet, and fails if
// the client has closed the connection. Only the reader calls it.
func (c *conn) probe(call *call) error {
	c.unanswered.Wait() // earlier responses go first
	if err := c.nc.SetWriteDeadline(time.Now().Add(c.transferTime(1))); err != nil {
		return errGone
	}
	if _, err := c.nc.Write([]byte{0}); err != nil {
		return errGone
	}
	call.produce.probed = true
	c.k.metrics.sent.Inc()
	socket := socketOf(c.nc)
	wait := time.NewTimer(min(max(2*roundTrip(socket), minProbeWait), maxProbeWait))
	defer wait.Stop()
	select {
	case <-wait.C:
	case <-c.ctx.Done():
		return errGone
	}
	if _, err := socket.Write(nil); err != nil { // reports the reset
		return errGone
	}
	return c.nc.SetWriteDeadline(time.Time{})
}

// skipProbe removes the byte that probe has sent from a finished Produce response.
func (o *output) skipProbe() error {
	if o.buf[0] != 0 {
		return fmt.Errorf("%w: a Produce response of %d bytes is too large after a probe", errAborted, len(o.buf))
	}
	o.buf = append(o.buf[:0], o.buf[1:]...)
	return nil
}

// socketOf removes TLS and the listeners' wrappers from a connection.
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
