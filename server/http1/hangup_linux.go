package http1

import (
	"net"

	"golang.org/x/sys/unix"
)

const detectsHangup = true

// hungUp reports whether the client has closed c, or its sending half. Unlike a read, it does not block, and it
// sees the end behind unread input, such as the last message of TLS.
func hungUp(c net.Conn) (closed bool) {
	tcp, ok := tcpOf(c)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // a signal interrupts it only without events
		closed = n > 0
	})
	return closed || err != nil
}
