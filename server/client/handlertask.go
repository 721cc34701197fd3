package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

const (
	// maxTraceback is what a node keeps, in bytes.
	maxTraceback = 4096
	maxStackDump = 8 << 20
)

// handlerTask runs the handler of Work.
type handlerTask struct {
	ctx      context.Context
	record   *QueueRecord
	handle   func(context.Context, *Delivery) error
	stacks   *stackDump
	marshal  func(any) ([]byte, error)
	progress *progress // set by the worker before Wait

	mu        sync.Mutex
	goroutine []byte // the start of its stack trace while the handler runs
	traceback string
	result    []byte
	resultErr error
}

// Wait implements Task.
func (t *handlerTask) Wait() (err error) {
	r, err := newRecord(&t.record.GroupRecord, "")
	if err != nil {
		return err
	}
	head := make([]byte, 32)
	head, _, _ = bytes.Cut(head[:runtime.Stack(head, false)], []byte("["))
	t.set(head, "")
	defer func() {
		var traceback string
		if value := recover(); value != nil {
			err, traceback = fmt.Errorf("panic: %v", value), string(debug.Stack())
		} else if detailed := fmt.Sprintf("%+v", err); detailed != fmt.Sprint(err) {
			traceback = detailed // Libraries that record an error's stack print it this way.
		}
		t.set(nil, traceback)
		if t.ctx.Err() != nil { // The handler may have returned nil before it was done.
			err = context.Cause(t.ctx)
		}
	}()
	return t.handle(t.ctx, &Delivery{Record: *r, Attempt: t.record.Delivery, task: t})
}

// Result implements ResultTask.
func (t *handlerTask) Result() (json.RawMessage, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.result, t.resultErr
}

func (t *handlerTask) set(goroutine []byte, traceback string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.goroutine, t.traceback = goroutine, traceback
}

// Traceback implements Task.
func (t *handlerTask) Traceback() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.goroutine != nil {
		return t.stacks.of(t.goroutine)
	}
	return t.traceback
}

// stackDump finds the stack of another goroutine. A dump pauses the program, so jobs that time out together share one.
type stackDump struct {
	mu      sync.Mutex
	text    []byte
	expires time.Time
}

func (d *stackDump) of(goroutine []byte) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !time.Now().Before(d.expires) {
		text, began := make([]byte, min(runtime.NumGoroutine()*maxTraceback, maxStackDump)), time.Now()
		d.text = text[:runtime.Stack(text, true)]
		d.expires = time.Now().Add(10 * time.Since(began))
	}
	for stack := range bytes.SplitSeq(d.text, []byte("\n\n")) {
		if bytes.HasPrefix(stack, goroutine) {
			return string(stack)
		}
	}
	return ""
}

// shorten returns valid UTF-8 of at most maxTraceback bytes, with the beginning and the end of text.
func shorten(text string) string {
	const gap = "\n...\n"
	const half = (maxTraceback - len(gap)) / 2
	text = strings.ToValidUTF8(text, "?")
	if len(text) <= maxTraceback {
		return text
	}
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}
