package upload

import (
	"errors"
	"io"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/write"
)

// readKeyBatch reads the whole body, and appends its lines as one write.KeyBatch.
func (st *stream) readKeyBatch() error {
	text, err := st.readAll()
	if err != nil {
		return err
	}
	batch := st.Request.NewKeyBatch()
	batch.Locate = func(err error, _ int, line int64) error { return st.locate(err, line) }
	records := 0
	for len(text) > 0 {
		var rec recordjson.Record
		rest, ok, err := st.next(text, &rec)
		if ok && err == nil {
			err = batch.Add(&rec, st.line)
			records++
		}
		if err != nil {
			return st.locate(err, st.line)
		}
		text = rest
	}
	switch err = st.eventsError(); {
	case err != nil:
	case records == 0:
		err = problem.InvalidParameter(write.ExpectKeyParam, "requires at least one record, but the body has none")
	case st.Request.NewTopic():
		err = st.createTopic()
	}
	if err != nil {
		return err
	}
	results := st.Writer.AppendKeyBatch(st.R.Context(), batch)
	if err := results[0].Err(); err != nil {
		return err
	}
	return st.submit(&chunk{results: results})
}

func (st *stream) readAll() ([]byte, error) {
	for {
		if st.end == len(st.buf) && st.lineRoom() <= 0 {
			return nil, st.Request.KeyBatchTooLarge()
		}
		n, err := st.read()
		st.end += n
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, st.readError(err)
		}
	}
	if st.events != nil {
		st.events.final = true
	}
	return st.take(st.end)
}
