package kafka

import (
	"encoding/binary"
	"fmt"
	"time"
)

// frame holds the bytes of one request, without the length prefix.
type frame struct {
	c            *conn
	b            []byte
	key          int16
	connBytes    int64 // bytes reserved in the connection's limit, conn.bytes
	requestBytes int64 // bytes reserved in the shared pool memory.requests
	decodedBytes int64 // bytes reserved in the shared pool memory.decoded
}

// peekBytes is the size of the API key and version. They are read before the frame is
// allocated, because its size limit depends on the API.
const peekBytes = 4

// These factors estimate the memory that a request needs, as a multiple of its size on the wire. decodingFactor applies
// during decoding. It is high because kmsg allocates an array before it reads the elements, and a request can claim one
// element per remaining byte. decodedFactor applies afterwards, when the elements are known to exist. Neither applies
// to Produce requests, which kmsg does not decode.
const (
	decodingFactor = 100
	decodedFactor  = 16
)

// largeFrame is the size in bytes from which a frame counts as large. While such a frame is being received, it also
// reserves memory in the half-sized pool memory.large. Large uploads thus cannot fill the pool memory.requests.
const largeFrame = 1 << 20

// readFrame waits for the next request, checks its size and reads it.
func (c *conn) readFrame() (*frame, error) {
	if err := c.awaitRequest(); err != nil {
		return nil, err
	}
	head, err := c.r.Peek(4)
	if err != nil {
		return nil, c.readError(err)
	}
	if c.client != nil {
		if c.throttled, err = c.client.awaitResume(c.ctx); err != nil {
			return nil, err
		}
	}
	size := int32(binary.BigEndian.Uint32(head))
	if size < 8 { // shorter than any header; reject it before waiting for more bytes
		return nil, fmt.Errorf("%w: a request of %d bytes", errProtocol, size)
	}
	if head, err = c.r.Peek(4 + peekBytes); err != nil {
		return nil, c.readError(err)
	}
	key := int16(binary.BigEndian.Uint16(head[4:]))
	limit := c.k.limits.RequestBytes
	if key == keyProduce {
		limit = c.k.limits.FrameBytes
	}
	if c.client != nil {
		if limit, err = c.client.admit(key, limit); err != nil {
			return nil, c.reject(key, err)
		}
	}
	if int(size) > limit {
		return nil, fmt.Errorf("%w: a request of %d bytes with key %d, at most %d are allowed", errProtocol, size, key, limit)
	}
	if key == keyProduce && c.client != nil && !c.produced {
		c.produced = true
		if err := c.awaitOverdraft(); err != nil {
			return nil, err
		}
	}
	f := &frame{c: c, key: key}
	if err := f.read(int(size)); err != nil {
		f.release()
		return nil, c.readError(err)
	}
	if c.client != nil {
		if err := c.client.checkExpiry(key); err != nil { // the SASL session may have expired during the read
			f.release()
			return nil, c.reject(key, err)
		}
	}
	return f, nil
}

// reject returns err, which closes the connection. It saves the name of the rejected API for the audit log.
func (c *conn) reject(key int16, err error) error {
	if a := c.k.find(key); a != nil {
		c.client.rejected = a.name
	}
	return err
}

// read reserves memory for the frame and reads it. The buffer is never reused, because a log
// may keep references to the batches in it.
func (f *frame) read(size int) error {
	c := f.c
	if 4+size <= readBuffer {
		// Wait until a small frame is in the read buffer, so that a stalled client holds no shared memory.
		if err := c.readWithin(c.transferTime(size)); err != nil {
			return err
		}
		if _, err := c.r.Peek(4 + size); err != nil {
			return err
		}
	}
	f.connBytes = min(int64(size), c.k.limits.ConnBytes)
	if err := c.bytes.Acquire(c.ctx, f.connBytes); err != nil {
		f.connBytes = 0
		return err
	}
	if size >= largeFrame {
		large := min(int64(size), max(c.k.limits.InFlightBytes/2, 1))
		if err := c.k.acquireMemory(c.ctx, c.k.memory.large, large); err != nil {
			return err
		}
		defer c.k.memory.large.Release(large)
	}
	weight := min(int64(size), c.k.limits.InFlightBytes)
	if err := c.k.acquireMemory(c.ctx, c.k.memory.requests, weight); err != nil {
		return err
	}
	f.requestBytes = weight
	c.in.begin()
	defer c.in.end()
	if err := c.readWithin(c.transferTime(size)); err != nil {
		return err
	}
	if _, err := c.r.Discard(4); err != nil {
		return err
	}
	f.b = make([]byte, size)
	for rest := f.b; len(rest) > 0; {
		n, err := c.r.Read(rest)
		if err != nil {
			return err
		}
		c.in.moved.Add(int64(n))
		rest = rest[n:]
	}
	return nil
}

// decode calls fn, which decodes the frame. It reserves memory for the worst case first, and releases the excess after.
func (f *frame) decode(fn func() error) error {
	l := f.c.k
	limit := min(int64(len(f.b))*decodingFactor, l.limits.InFlightBytes)
	if err := l.acquireMemory(f.c.ctx, l.memory.decoded, limit); err != nil {
		return err
	}
	err := fn()
	f.decodedBytes = min(int64(len(f.b))*decodedFactor, limit)
	l.memory.decoded.Release(limit - f.decodedBytes)
	return err
}

// release releases the request's memory reservations. It may be called more than once.
func (f *frame) release() {
	f.c.bytes.Release(f.connBytes)
	f.c.k.memory.requests.Release(f.requestBytes)
	f.c.k.memory.decoded.Release(f.decodedBytes)
	f.connBytes, f.requestBytes, f.decodedBytes = 0, 0, 0
}

// readWithin sets the read deadline to d from now, or to the login deadline if that applies and
// is earlier. It returns errDrained if the connection is draining.
func (c *conn) readWithin(d time.Duration) error {
	end := time.Now().Add(d)
	if p := c.client; p != nil && p.state.Load() == nil && p.login.deadline.Before(end) {
		end = p.login.deadline
	}
	return c.readUntil(end)
}

func (c *conn) readUntil(end time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	if c.draining.Load() {
		return errDrained
	}
	return c.nc.SetReadDeadline(end)
}
