package http1

import (
	"context"
	"net"
	"net/http"
)

// This file lets an HTTP/1.0 client, such as nginx by default, detect a truncated response. HTTP/1.0 has no chunked
// encoding, so a normal close would make a truncated response look complete. SO_LINGER is therefore zero from the
// first write until the response is complete. Any close in between sends a TCP reset, even if the process is killed.

// States of handoffConn.resetState.
const (
	framed    int32 = iota // the response has explicit framing, or is complete
	unwritten              // an HTTP/1.0 handler is running, and nothing was sent yet
	resetting              // closing the socket resets the connection
)

// serve calls the handler. If an HTTP/1.0 response stays incomplete, as after a panic, it ends with a TCP reset.
func (h *handoffConn) serve(handler http.Handler, w http.ResponseWriter, r *http.Request) {
	if h == nil || r.ProtoAtLeast(1, 1) {
		handler.ServeHTTP(w, r)
		return
	}
	h.resetState.Store(unwritten)
	handler.ServeHTTP(w, r)
	if h.resetState.CompareAndSwap(unwritten, framed) {
		return // the response fits net/http's buffer, which is sent in one write
	}
	if http.NewResponseController(w).Flush() == nil {
		setLinger(h.Conn, -1)
		h.resetState.Store(framed)
	}
}

func (h *handoffConn) Write(p []byte) (int, error) {
	if h.resetState.CompareAndSwap(unwritten, resetting) {
		setLinger(h.Conn, 0)
	}
	return h.Conn.Write(p)
}

type socketKey struct{}

func withSocket(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, socketKey{}, socketOf(c))
}

// Reset ends the connection of a request with a TCP reset, which interrupts a blocked write and frees
// the kernel's buffers. It returns false if ctx is not from a Listener, or from a server with Configure.
func Reset(ctx context.Context) bool {
	socket, ok := ctx.Value(socketKey{}).(net.Conn)
	if ok {
		setLinger(socket, 0)
		_ = socket.Close() // fails only if it is closed already
	}
	return ok
}

// HungUp reports whether the client of a request has closed its connection, or the sending half of it. It returns
// false under the same conditions as Reset, and on systems other than Linux.
func HungUp(ctx context.Context) bool {
	socket, ok := ctx.Value(socketKey{}).(net.Conn)
	return ok && hungUp(socket)
}

// socketOf returns the connection beneath TLS and other wrappers.
func socketOf(c net.Conn) net.Conn {
	for {
		wrapper, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return c
		}
		c = wrapper.NetConn()
	}
}

// tcpOf returns the TCP connection beneath all wrappers. There is none while an event loop has the socket.
func tcpOf(c net.Conn) (*net.TCPConn, bool) {
	c = socketOf(c)
	if holder, ok := c.(Holder); ok {
		c = holder.Held()
	}
	tcp, ok := c.(*net.TCPConn)
	return tcp, ok
}

func setLinger(c net.Conn, seconds int) {
	if tcp, ok := tcpOf(c); ok {
		_ = tcp.SetLinger(seconds) // fails only if the connection is closed
	}
}
