package servertest

import (
	"net"
	"sync"
)

// link is the dialing end of a connection over a Network. While a node at either end
// is paused, writes are buffered, as a kernel would, and reads deliver nothing.
type link struct {
	net.Conn
	network  *Network
	from, to string

	once   sync.Once
	closed chan struct{}

	mu      sync.Mutex // orders writes
	delayed []byte
}

// pause returns a channel that is closed when the current pause ends, or nil.
func (l *link) pause() <-chan struct{} {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if resumed := l.network.paused[l.from]; resumed != nil {
		return resumed
	}
	return l.network.paused[l.to]
}

func (l *link) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	for resumed := l.pause(); n > 0 && resumed != nil; resumed = l.pause() {
		select {
		case <-resumed:
		case <-l.closed:
			return 0, net.ErrClosed
		}
	}
	return n, err
}

func (l *link) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.delayed) == 0 && l.pause() == nil {
		return l.Conn.Write(b)
	}
	l.delayed = append(l.delayed, b...)
	return len(b), nil
}

// flush sends what was written during a pause, unless the other end is still paused.
func (l *link) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.delayed) == 0 || l.pause() != nil {
		return
	}
	if _, err := l.Conn.Write(l.delayed); err != nil {
		_ = l.close() // later bytes must not follow a gap
	}
	l.delayed = nil
}

func (l *link) Close() error {
	l.network.mu.Lock()
	delete(l.network.conns, l)
	l.network.mu.Unlock()
	return l.close()
}

func (l *link) close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Conn.Close()
}
