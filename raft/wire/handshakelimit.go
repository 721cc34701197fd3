package wire

import (
	"net"
	"net/netip"
	"sync"
)

// maxHandshakesPerAddr limits the connections from one IP address that have not completed the handshake.
// Without it, one host could use up maxConns and lock out the cluster's nodes.
const maxHandshakesPerAddr = 128

// handshakeLimiter counts the handshakes in progress, by remote IP address.
type handshakeLimiter struct {
	mu     sync.Mutex
	byAddr map[netip.Addr]int
}

// acquire counts c until release is called. It returns false if the address of c is at its limit.
func (s *handshakeLimiter) acquire(c net.Conn) (release func(), ok bool) {
	tcp, isTCP := c.RemoteAddr().(*net.TCPAddr)
	if !isTCP {
		return func() {}, true // only tests use connections other than TCP
	}
	addr := tcp.AddrPort().Addr().Unmap()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byAddr[addr] >= maxHandshakesPerAddr {
		return nil, false
	}
	if s.byAddr == nil {
		s.byAddr = map[netip.Addr]int{}
	}
	s.byAddr[addr]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.byAddr[addr]--; s.byAddr[addr] == 0 {
			delete(s.byAddr, addr)
		}
	}, true
}
