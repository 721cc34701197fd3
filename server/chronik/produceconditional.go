package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/client"
)

var errKeyConflict = errors.New("the condition failed, and nothing was written")

// atomicFlag returns the flag that needs the whole input in one batch, or "".
func (c ProduceCmd) atomicFlag() string {
	switch {
	case c.Expect != nil:
		return "--expect-key-offset"
	case c.Close:
		return "--close"
	}
	return ""
}

func (c ProduceCmd) tooLargeForOneBatch() error {
	return fmt.Errorf("the input has more than %d records or %d bytes, but %s needs it in one batch", writeRecords, maxLineBytes, c.atomicFlag())
}

// keyOffset is the flag --expect-key-offset.
type keyOffset int64

// UnmarshalText is called by kong.
func (o *keyOffset) UnmarshalText(text []byte) error {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < client.NoOffset {
		return fmt.Errorf("%q: use the offset of the key's last record, or -1 if it has none", text)
	}
	*o = keyOffset(n)
	return nil
}

// writeAtomic writes the whole input with one request. expected is nil if it has no condition.
func (p *producer) writeAtomic(ctx context.Context, expected *int64) (err error) {
	if len(p.cmd.File) > 0 {
		err = p.collectFiles()
	} else {
		err = p.collectLines(ctx)
	}
	if err == nil && len(p.batch) == 0 {
		err = fmt.Errorf("the input is empty, but %s needs at least one record", p.cmd.atomicFlag())
	}
	if err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	if !p.cmd.Quiet {
		ctx = client.OnWarnings(ctx, func(warnings ...string) { printWarnings(p.streams, warnings...) })
	}
	var last client.Placed
	if p.cmd.Close {
		last, err = p.writer.WriteLast(ctx, expected, p.batch)
	} else {
		last, err = p.writer.WriteIf(ctx, *expected, p.batch)
	}
	if current, ok := client.KeyConflict(err); ok && expected != nil {
		return p.conflict(*expected, current)
	}
	if err != nil {
		return err
	}
	p.parser.finish(int64(len(p.batch)))
	if p.cmd.JSON() {
		return writeJSON(p.streams.Out, last)
	}
	_, err = fmt.Fprintln(p.streams.Out, last.Offset)
	return err
}

func (p *producer) conflict(expected, current int64) error {
	state := fmt.Sprint("is at offset ", current)
	if current == client.NoOffset {
		state = "has no record (-1)"
	}
	err := fmt.Errorf("%w: --expect-key-offset is %d, but key %q %s; read the key again before you retry",
		errKeyConflict, expected, p.batch[0].Key, state)
	if p.cmd.JSON() {
		return errors.Join(err, writeJSON(p.streams.Out, map[string]int64{"current_offset": current}))
	}
	return err
}

// collectLines adds all of stdin to the batch.
func (p *producer) collectLines(ctx context.Context) error {
	stop := make(chan struct{})
	defer close(stop)
	chunks, _ := readChunks(p.parser.asLines(p.streams.In), stop)
	for size := 0; ; {
		var c chunk
		select {
		case c = <-chunks:
		case <-ctx.Done():
			return errInterrupted
		}
		if size == 0 {
			if err := p.begin(&c); err != nil {
				return err
			}
		}
		size += len(c.lines)
		err := eachLine(slices.Clone(c.lines), p.addLine) // A short chunk must not keep its large buffer.
		switch {
		case err != nil:
			return err
		case size > maxLineBytes || len(p.batch) > writeRecords:
			return p.cmd.tooLargeForOneBatch()
		case errors.Is(c.err, io.EOF):
			return nil
		case c.err != nil:
			return c.err
		}
	}
}

// collectFiles adds each file to the batch, with the content type that a single write would store.
func (p *producer) collectFiles() error {
	typed := slices.ContainsFunc(p.record.Headers, func(h client.Header) bool { return strings.EqualFold(h.Name, "content-type") })
	size := 0
	for _, name := range p.cmd.File {
		r, contentType, err := p.readFile(name)
		if err != nil {
			return err
		}
		size += len(r.Value)
		if size > maxLineBytes {
			return p.cmd.tooLargeForOneBatch()
		}
		if contentType != "" && p.cmd.Schema == 0 && !typed {
			r.Headers = append(slices.Clip(r.Headers), client.Header{Name: "content-type", Value: []byte(contentType)})
		}
		p.batch = append(p.batch, r)
	}
	return nil
}
