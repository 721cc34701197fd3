package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// documentReader reads the documents of a sequence, or the elements of an array, as one compact line each.
type documentReader struct {
	in     io.Reader
	split  jsonscan.Splitter
	unread []byte
	count  int64 // of documents
	out    bytes.Buffer
	err    error
}

func newDocumentReader(in io.Reader) *documentReader {
	return &documentReader{in: in, split: jsonscan.Splitter{MaxBytes: maxLineBytes}}
}

// Read returns an error only after all documents that precede it.
func (j *documentReader) Read(p []byte) (int, error) {
	for j.out.Len() == 0 {
		if j.err != nil {
			return 0, j.err
		}
		j.err = j.convert()
	}
	return j.out.Read(p)
}

// convert reads once, and adds the documents that are then complete to out.
func (j *documentReader) convert() error {
	buf := slices.Grow(j.unread, chunkBytes)
	n, err := j.in.Read(buf[len(buf) : len(buf)+chunkBytes])
	j.unread = buf[:len(buf)+n]
	if _, invalid := beginning(j.unread); j.count == 0 && (invalid != nil || looksUTF16(j.unread[:min(len(j.unread), 64)])) {
		return errUTF16
	}
	final := errors.Is(err, io.EOF)
	for {
		item, rest, ok := j.split.Next(j.unread, final)
		j.unread = rest
		if !ok {
			break
		}
		j.count++
		if err := j.add(item); err != nil {
			return fmt.Errorf("document %d: %w", j.count, err)
		}
	}
	j.unread = append(buf[:0], j.unread...)
	if final && j.split.Unclosed() {
		return errOpenArray
	}
	return err
}

var errOpenArray = errors.New("the input ends inside the array")

func (j *documentReader) add(item jsonscan.Item) error {
	switch {
	case errors.Is(item.Err, jsonscan.ErrInvalid): // the splitter does not know why
		return fmt.Errorf("%w: %w", item.Err, cmp.Or(json.Unmarshal(item.Text, new(json.RawMessage)), errOpenArray))
	case item.Err != nil:
		return item.Err
	case !utf8.Valid(item.Text):
		return errors.New("the text is not UTF-8: convert it with iconv")
	}
	if err := json.Compact(&j.out, item.Text); err != nil {
		return err
	}
	return j.out.WriteByte('\n')
}
