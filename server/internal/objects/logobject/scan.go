package logobject

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/chroniklog/chronik/storage/record"
)

// Scan reads a whole object. Each batch is valid until visit returns. It has passed its own CRC
// and is in order, but its offsets and epoch are proven only if Scan returns nil.
func Scan(object io.Reader, k Key, visit func(batch []byte, h *record.Header) error) error {
	r, at, size := bufio.NewReaderSize(object, 64<<10), k.parent(), int64(0)
	var batch bytes.Buffer
	for at.Next < k.Next {
		head, _ := r.Peek(record.HeaderLen) // a short header is an error
		h, err := record.ParseHeader(head)
		if err != nil {
			return err
		}
		if h.BaseOffset < at.Next || h.NextOffset() <= h.BaseOffset || h.NextOffset() > k.Next || h.LeaderEpoch > k.Epoch {
			return errors.New("a batch has the wrong offset or epoch")
		}
		batch.Reset()
		if _, err := io.CopyN(&batch, r, int64(min(h.Size(), record.HardMaxBatchBytes))); err != nil {
			return record.ErrShort
		}
		if err := record.CheckCRC(batch.Bytes()); err != nil {
			return err
		}
		at, size = Link{h.NextOffset(), Sum(at.Sum, batch.Bytes())}, size+int64(h.Size())
		if err := visit(batch.Bytes(), &h); err != nil {
			return err
		}
	}
	if at != (Link{k.Next, k.ContentSum()}) {
		return errors.New("its batches do not match the checksum in its name")
	}
	footer, err := io.ReadAll(io.LimitReader(r, size+TrailerBytes)) // a batch is larger than its entries
	if err == nil {
		_, err = ParseFooter(footer)
	}
	return err
}
