package kafka

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// roundTrip returns the minimum round-trip time measured on a socket. The average would be inflated by delayed ACKs.
func roundTrip(socket net.Conn) time.Duration {
	rtt := assumedRoundTrip
	sc, ok := socket.(syscall.Conn)
	if !ok {
		return rtt
	}
	if raw, err := sc.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // Ignore the error: the next write reports a closed socket.
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && info.Min_rtt > 0 {
				rtt = time.Duration(info.Min_rtt) * time.Microsecond
			}
		})
	}
	return rtt
}
