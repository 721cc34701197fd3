package kafka

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"

	"github.com/chroniklog/chronik/storage/plog"
)

// maxKeptBuffer is the capacity of the largest buffer that an output keeps when it returns to the pool.
const maxKeptBuffer = 64 << 10

// output is a response under construction. buf holds the encoded fields. To avoid copying record batches, splices
// refers to them and says where in buf they belong. Outputs are pooled, so an idle connection holds none.
type output struct {
	buf        []byte
	splices    []splice
	parts      net.Buffers
	piece      []byte // staging buffer for TLS connections and streams
	pieceSize  int    // the maximum number of bytes in one write
	size       int    // total size in bytes of the batches in splices
	hasStreams bool   // at least one splice is read from a stream
	reserved   int64  // bytes reserved in the memory pool for responses
	silent     bool   // the request gets no response (acks=0)
}

// splice holds record batches that are inserted into the response before the byte output.buf[at].
type splice struct {
	at      int
	records []byte
	stream  *plog.Stream // if not nil, replaces records
}

// begin writes the response header: a placeholder for the length, the correlation id and, in
// flexible versions, an empty list of tagged fields. The header of ApiVersions never has tagged
// fields, because the client parses it before it knows which versions the node supports (KIP-511).
func (o *output) begin(c *call) {
	o.buf = binary.BigEndian.AppendUint32(o.buf[:0], 0)
	o.buf = binary.BigEndian.AppendUint32(o.buf, uint32(c.correlation))
	if c.api.key != keyApiVersions && c.version >= c.api.flexible {
		o.buf = append(o.buf, 0)
	}
}

// addRecords appends record batches to the response without copying or modifying them.
func (o *output) addRecords(b []byte) {
	if len(b) > 0 {
		o.splices = append(o.splices, splice{at: len(o.buf), records: b})
		o.size += len(b)
	}
}

// addStream appends record batches that are read from s as they are sent. The output closes the stream.
func (o *output) addStream(s *plog.Stream) {
	if s != nil {
		o.splices = append(o.splices, splice{at: len(o.buf), stream: s})
		o.size += s.Size()
		o.hasStreams = true
	}
}

// finish fills in the length prefix and returns the total size of the response.
func (o *output) finish() (size int) {
	size = len(o.buf) + o.size
	binary.BigEndian.PutUint32(o.buf, uint32(size-4))
	return size
}

// buffers returns the response as slices for a vectored write. The response must have no streams.
func (o *output) buffers() *net.Buffers {
	o.parts = o.parts[:0]
	from := 0
	for _, c := range o.splices {
		o.parts = append(o.parts, o.buf[from:c.at], c.records)
		from = c.at
	}
	o.parts = append(o.parts, o.buf[from:])
	parts := o.parts // WriteTo consumes the slice, so give it a copy
	return &parts
}

// The maximum sizes of one write to the socket, in bytes. tlsPieceSize is large enough to spread the fixed cost of a
// TLS write: at least one TLS record and one system call. streamPieceSize applies to batches streamed from the log. It
// is small enough to fit in the CPU cache, and large enough not to wake the client too often.
const (
	tlsPieceSize    = 64 << 10
	streamPieceSize = 512 << 10
)

// pieces calls write with consecutive pieces of the response, each of at most limit bytes. Small parts of the response
// are copied together into one piece. A part that fills a whole piece is not copied.
func (o *output) pieces(limit int, write func([]byte) error) error {
	o.piece = slices.Grow(o.piece[:0], limit)
	o.pieceSize = limit
	from := 0
	for _, c := range o.splices {
		err := o.copyBytes(o.buf[from:c.at], write)
		from = c.at
		switch {
		case err != nil:
		case c.stream != nil:
			err = o.copyStream(c.stream, write)
		default:
			err = o.copyBytes(c.records, write)
		}
		if err != nil {
			return err
		}
	}
	if err := o.copyBytes(o.buf[from:], write); err != nil || len(o.piece) == 0 {
		return err
	}
	return write(o.piece)
}

// copyBytes appends b to the current piece, and writes the piece whenever it is full.
func (o *output) copyBytes(b []byte, write func([]byte) error) error {
	for len(b) > 0 {
		n := min(len(b), o.pieceSize-len(o.piece))
		piece := b[:n]
		if n < o.pieceSize {
			o.piece = append(o.piece, piece...)
			piece = o.piece
		}
		b = b[n:]
		if len(piece) < o.pieceSize {
			continue
		}
		if err := write(piece); err != nil {
			return err
		}
		o.piece = o.piece[:0]
	}
	return nil
}

// copyStream is like copyBytes for the contents of a stream.
func (o *output) copyStream(s *plog.Stream, write func([]byte) error) error {
	for {
		n, err := s.Read(o.piece[len(o.piece):o.pieceSize])
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if o.piece = o.piece[:len(o.piece)+n]; len(o.piece) < o.pieceSize {
			continue
		}
		if err := write(o.piece); err != nil {
			return err
		}
		o.piece = o.piece[:0]
	}
}

// release releases the memory that is reserved for the response.
func (o *output) release(k *Listener) {
	if o.reserved > 0 {
		k.memory.responses.Release(o.reserved)
		o.reserved = 0
	}
}

// reset closes the streams and drops all references to record batches, so that the output can be reused.
func (o *output) reset() {
	for _, c := range o.splices {
		if c.stream != nil {
			c.stream.Close()
		}
	}
	clear(o.splices)
	clear(o.parts[:cap(o.parts)])
	o.splices, o.parts, o.size, o.hasStreams, o.silent = o.splices[:0], o.parts[:0], 0, false, false
	if cap(o.buf) > maxKeptBuffer {
		o.buf = nil
	}
}
