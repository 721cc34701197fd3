package upload

import (
	"bytes"
	"io"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
)

// bodyShape is a body that notes what is left of a file after curl -d, which removes line breaks, or a forgotten @.
type bodyShape struct {
	io.ReadCloser
	head     []byte // limited to maxHead
	hasBreak bool
}

const maxHead = 512

func (b *bodyShape) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if !b.hasBreak {
		b.head, b.hasBreak = append(b.head, p[:min(n, maxHead-len(b.head))]...), bytes.ContainsAny(p[:n], "\r\n")
	}
	return n, err
}

// mistake returns a suffix for a message with the likely cause of a body without a line break, or "".
func (b *bodyShape) mistake() string {
	switch {
	case b.hasBreak || len(b.head) == 0:
		return ""
	case suggest.FileName(b.head) != "":
		return suggest.FileName(b.head)
	}
	return "; the body has no line break: curl -d removes them, so send a file with --data-binary @FILE"
}

// warning describes an upload without failures that has probably not stored what the user meant, or is "".
func (st *stream) warning(written int64) string {
	switch mistake := st.body.mistake(); {
	case written == 0 && st.Events != nil && st.Events.CSV:
		return "no record was written, because the CSV has only a header row" + mistake
	case written == 0 && !st.array:
		return "no record was written, because the body has none"
	case written != 1 || mistake == "" || st.Text == nil || st.Events != nil:
	// Programs send a single line of text on purpose, and only curl has this pitfall.
	case suggest.FileName(st.body.head) != "" || strings.HasPrefix(st.R.UserAgent(), "curl/"):
		return "the whole body was written as one record" + mistake
	}
	return ""
}

// explain adds the likely cause to an error about the syntax of a body.
func (st *stream) explain(err error) error {
	e := copyProblem(err)
	switch e.Code {
	case problem.CodeBadRequest, problem.CodeInvalidJSON, problem.CodeBodyTooLarge, problem.CodeRecordTooLarge:
		if mistake := st.body.mistake(); !strings.Contains(e.Detail, mistake) {
			e.Detail += mistake
			return e
		}
	}
	return err
}
