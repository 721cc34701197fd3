package statelog

import (
	"context"
	"encoding/binary"
	"math"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/binread"
)

// The operations. Their numbers and encodings never change, because releases run side by side.
const (
	opOpen  = 1 // starts a session, and returns the first pages
	opRead  = 2 // returns further pages
	opWrite = 3
	opPeek  = 4 // returns pages without a session; it needs format.CopiedStates
)

// The first page of opOpen. Release 0.3.0 sends fromAny, but cannot load pages with negative numbers.
const (
	fromAny       = math.MinInt64
	fromAdditions = fromAny + 1
)

type request struct {
	op    byte
	key   staterecord.Key
	head  staterecord.Head // opOpen uses only the leader epoch
	from  int64            // the lowest page number to return
	pages []Page           // to write
}

type response struct {
	session uint32
	more    bool // pages follow these
	pages   []Page
}

// Serve executes an encoded request from another node.
func (s *Store) Serve(ctx context.Context, request []byte) ([]byte, error) {
	q, err := decodeRequest(request)
	if err != nil {
		return nil, err
	}
	r, err := s.execute(ctx, &q)
	if err != nil {
		// The sender cannot act on a cause, such as that this node does not lead the state's partition.
		return nil, wireerr.Table{1: ErrFenced, 2: shard.ErrNotCoordinator, 3: shard.ErrLoading, 4: shard.ErrUnavailable}.Narrow(err)
	}
	return r.encode(), nil
}

func (q *request) encode() []byte {
	b := append(make([]byte, 0, encodedSize(q.pages)), q.op)
	return appendPages(binary.AppendVarint(q.head.Append(q.key.Append(b)), q.from), q.pages)
}

func decodeRequest(b []byte) (request, error) {
	r := binread.New(b)
	q := request{op: r.Byte(), key: staterecord.ReadKey(&r), head: staterecord.ReadHead(&r), from: r.Varint(), pages: readPages(&r)}
	if q.op < opOpen || q.op > opPeek {
		r.Fail("unknown operation")
	}
	return q, r.End(forward.ErrMalformed)
}

func (r *response) encode() []byte {
	b := append(binary.AppendUvarint(make([]byte, 0, encodedSize(r.pages)), uint64(r.session)), 0)
	if r.more {
		b[len(b)-1] = 1
	}
	return appendPages(b, r.pages)
}

func decodeResponse(b []byte) (response, error) {
	r := binread.New(b)
	res := response{session: uint32(r.UvarintMax(math.MaxUint32)), more: r.Bool(), pages: readPages(&r)}
	if res.more && len(res.pages) == 0 {
		r.Fail("no progress")
	}
	return res, r.End(forward.ErrMalformed)
}

// pageOverhead is the most that a page's number and length take.
const pageOverhead = 2 * binary.MaxVarintLen64

// encodedSize is an upper limit for a message with these pages.
func encodedSize(pages []Page) int {
	size := 1 + staterecord.KeyLen + 5*binary.MaxVarintLen64
	for _, p := range pages {
		size += pageOverhead + len(p.Data)
	}
	return size
}

// appendPages encodes a deleted page with the length -1.
func appendPages(b []byte, pages []Page) []byte {
	b = binary.AppendUvarint(b, uint64(len(pages)))
	for _, p := range pages {
		length := int64(len(p.Data))
		if p.Data == nil {
			length = -1
		}
		b = append(binary.AppendVarint(binary.AppendVarint(b, p.Number), length), p.Data...)
	}
	return b
}

// readPages returns pages that point into the message.
func readPages(r *binread.Reader) []Page {
	pages := make([]Page, r.Count(2))
	for i := range pages {
		pages[i].Number = r.Varint()
		if length := r.VarintIn(-1, math.MaxInt32); length >= 0 {
			pages[i].Data = r.Take(int(length))
		}
	}
	return pages
}
