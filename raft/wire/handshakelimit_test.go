package wire

import (
	"net"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// Stalled handshakes occupy a limited number of slots, and release them.
func TestStrangersTakeFewPlaces(t *testing.T) {
	s := endpoint(t, Identity{Node: 1}, 0, 0)
	s.Handle(ClassBulk, echo)
	var silent []net.Conn
	defer func() {
		for _, c := range silent {
			_ = c.Close()
		}
	}()
	for range maxHandshakesPerAddr + 20 {
		c, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		silent = append(silent, c)
	}
	// The last connection is rejected immediately, not after the handshake timeout.
	last := silent[len(silent)-1]
	_ = last.SetReadDeadline(time.Now().Add(20 * time.Second))
	if n, err := last.Read(make([]byte, 1)); n > 0 || isTimeout(err) {
		t.Errorf("%d bytes, %v", n, err)
	}
	wait.Until(t, "the limit on unidentified connections", func() bool { return s.Accepted() <= maxHandshakesPerAddr })
	for _, c := range silent {
		_ = c.Close()
	}
	var c *Conn
	err := error(ErrUnreachable)
	for end := time.Now().Add(20 * time.Second); err != nil && time.Now().Before(end); {
		c, err = s.Dial(t.Context(), s.Addr().String(), ClassBulk, Identity{})
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
}
