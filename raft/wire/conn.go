package wire

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

const frameHead = 16

// Conn is a connection that has completed the handshake. Only one goroutine may call Read; Write and Flush
// are safe for concurrent use.
type Conn struct {
	c       net.Conn
	r       *bufio.Reader
	remote  Identity
	version uint16
	// security is nil for an accepted connection.
	security *connSecurity

	mu sync.Mutex
	w  *bufio.Writer
}

func newConn(c net.Conn, r *bufio.Reader, remote Identity, version uint16) *Conn {
	return &Conn{c: c, r: r, w: bufio.NewWriterSize(c, 32<<10), remote: remote, version: version}
}

// Remote returns the identity that the peer sent in the handshake.
func (c *Conn) Remote() Identity { return c.remote }

// Version returns the negotiated protocol version.
func (c *Conn) Version() uint16 { return c.version }

// Retired reports whether Review will close this dialed connection within ReviewGrace because its TLS
// settings are out of date. New calls should use a new connection.
func (c *Conn) Retired() bool { return c.security != nil && c.security.retired.Load() }

// Write writes a frame and flushes it.
func (c *Conn) Write(f Frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.buffer(f); err != nil {
		return err
	}
	return c.w.Flush()
}

// Buffer adds a frame to the write buffer. Flush or a later Write sends it.
func (c *Conn) Buffer(f Frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.buffer(f)
}

// Flush sends what is buffered.
func (c *Conn) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.w.Flush()
}

func (c *Conn) buffer(f Frame) error {
	if len(f.Payload) > MaxFrame {
		return fmt.Errorf("%w: payload of %d bytes", ErrFrame, len(f.Payload))
	}
	var head [frameHead]byte
	binary.LittleEndian.PutUint32(head[:], uint32(len(f.Payload)))
	head[8] = f.Type
	binary.LittleEndian.PutUint32(head[12:], f.Stream)
	crc := crc32.Update(crc32.Checksum(head[8:], castagnoli), castagnoli, f.Payload)
	binary.LittleEndian.PutUint32(head[4:], crc)
	if _, err := c.w.Write(head[:]); err != nil {
		return err
	}
	_, err := c.w.Write(f.Payload)
	return err
}

// Read reads the next frame. It returns ErrFrame if the frame is corrupt or its payload exceeds maxPayload
// bytes, and io.EOF if the peer closed the connection cleanly.
func (c *Conn) Read(maxPayload int) (Frame, error) { return readFrame(c.r, maxPayload) }

func readFrame(r io.Reader, maxPayload int) (Frame, error) {
	var head [frameHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return Frame{}, err
	}
	n := binary.LittleEndian.Uint32(head[:])
	if int64(n) > int64(min(maxPayload, MaxFrame)) {
		return Frame{}, fmt.Errorf("%w: payload of %d bytes, the limit is %d", ErrFrame, n, min(maxPayload, MaxFrame))
	}
	payload, err := readPayload(r, int(n))
	if err != nil {
		return Frame{}, err
	}
	crc := crc32.Update(crc32.Checksum(head[8:], castagnoli), castagnoli, payload)
	if crc != binary.LittleEndian.Uint32(head[4:]) {
		return Frame{}, fmt.Errorf("%w: checksum", ErrFrame)
	}
	return Frame{Type: head[8], Stream: binary.LittleEndian.Uint32(head[12:]), Payload: payload}, nil
}

// readPayload allocates once for a payload of the usual size. For a larger one it doubles its buffer as data
// arrives, so that a false length cannot force a large allocation.
func readPayload(r io.Reader, n int) ([]byte, error) {
	const first = 4 << 20
	out := make([]byte, 0, min(n, first))
	for len(out) < n {
		from := len(out)
		more := min(max(from, first), n-from)
		out = slices.Grow(out, more)[:from+more]
		if _, err := io.ReadFull(r, out[from:]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// SetDeadline sets the read and write deadlines. The zero time means no deadline.
func (c *Conn) SetDeadline(t time.Time) error { return c.c.SetDeadline(t) }

// SetReadDeadline sets the read deadline.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.c.SetReadDeadline(t) }

// SetWriteDeadline sets the write deadline.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.c.SetWriteDeadline(t) }

// Close closes the connection. Pending reads and writes fail.
func (c *Conn) Close() error { return c.c.Close() }

// Send writes msg as a frame of type 0, and does not retain it. Send and Receive are for protocols that
// encode their own message types in the payload.
func (c *Conn) Send(msg []byte) error { return c.Write(Frame{Payload: msg}) }

// Receive returns the payload of the next frame. The caller owns it.
func (c *Conn) Receive() ([]byte, error) {
	f, err := c.Read(MaxFrame)
	return f.Payload, err
}
