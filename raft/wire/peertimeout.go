package wire

import (
	"net"
	"time"
)

// defaultPeerTimeout is how long a peer's host may acknowledge no TCP segment before the connection is
// closed. A host that is partitioned or loses power sends no FIN. Without this limit, the connection would
// linger for 15 minutes, and stall for minutes after the host returns. The peer's kernel acknowledges
// keep-alives, so this works with any release and on idle connections. On Linux, the timeout also applies to
// a peer that stops reading once its buffers are full.
const defaultPeerTimeout = 20 * time.Second

// setPeerTimeout makes the kernel close c if the peer is unresponsive for timeout. It does nothing if c is
// not a TCP connection, as in some tests.
func setPeerTimeout(c net.Conn, timeout time.Duration) error {
	for {
		outer, ok := c.(interface{ NetConn() net.Conn }) // unwrap TLS and protocol-sniffing wrappers
		if !ok {
			break
		}
		c = outer.NetConn()
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	const probes = 3
	every := max(timeout/(probes+1), time.Second)
	err := tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: every, Interval: every, Count: probes})
	if err != nil {
		return err
	}
	return setUserTimeout(tcp, timeout)
}
