package main

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const (
	// tailBytes is the size of a traceback that a node keeps.
	tailBytes = 4096
	// pipeGrace limits the wait for the end of a pipe, which a command's child may keep open.
	pipeGrace = 200 * time.Millisecond
	// resultGrace replaces it for stdout, because the job has no result unless that pipe ends.
	resultGrace = time.Second
	// pipeBytes is the usual capacity of a pipe, so that one read empties it.
	pipeBytes = 64 << 10
)

// pipeTo returns a pipe for a command's output, and a channel that is closed when the copy to out has ended.
func (w *worker) pipeTo(out io.Writer) (*os.File, <-chan struct{}, error) {
	from, to, err := os.Pipe()
	if err != nil {
		return nil, nil, fmt.Errorf("cannot start the command: %w", err)
	}
	ended := make(chan struct{})
	w.copies.Go(func() {
		defer close(ended)
		copyPipe(w.copying, out, from)
	})
	return to, ended, nil
}

// copyPipe runs until the pipe ends. After ctx has ended, it copies only what the pipe still holds.
func copyPipe(ctx context.Context, out io.Writer, pipe *os.File) {
	defer pipe.Close()
	buffer := make([]byte, pipeBytes)
	for last := false; !last; {
		last = ctx.Err() != nil
		n, err := readUntil(ctx, pipe, buffer)
		if err != nil {
			return
		}
		if _, err := out.Write(buffer[:n]); err != nil {
			return // The command now finds its output closed, as it would without the pipe.
		}
	}
}

// readUntil closes the pipe if the read still waits pipeGrace after ctx has ended.
func readUntil(ctx context.Context, pipe *os.File, buffer []byte) (int, error) {
	read := make(chan struct{})
	defer close(read)
	defer context.AfterFunc(ctx, func() {
		select {
		case <-read:
		case <-time.After(pipeGrace):
			_ = pipe.Close() // The read returns the error.
		}
	})()
	return pipe.Read(buffer)
}

// stderrTail passes a command's stderr on and keeps its end.
type stderrTail struct {
	out   io.Writer
	ended <-chan struct{}

	mu   sync.Mutex
	tail []byte
}

func (s *stderrTail) Write(p []byte) (int, error) {
	s.mu.Lock()
	s.tail = append(s.tail, p[max(0, len(p)-tailBytes):]...)
	s.tail = s.tail[max(0, len(s.tail)-tailBytes):]
	s.mu.Unlock()
	return s.out.Write(p)
}

// await waits for the output of a command that has exited.
func (s *stderrTail) await() {
	select {
	case <-s.ended:
	case <-time.After(pipeGrace):
	}
}

func (s *stderrTail) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(s.tail)
}

// stdoutResult passes a command's stdout on and keeps it as the job's result.
type stdoutResult struct {
	out      io.Writer
	limit    int
	failed   func(error)
	ended    <-chan struct{}
	writing  atomic.Bool
	tooLarge atomic.Bool
	complete bool // await has seen the end of the pipe

	mu   sync.Mutex
	text []byte
}

// Write ignores a failure of out for as long as that keeps the result complete. It reports the failure instead.
func (s *stdoutResult) Write(p []byte) (int, error) {
	s.mu.Lock()
	if s.tooLarge.Load() || len(s.text)+len(p) > s.limit+len("\r\n") { // JSON at the limit may end with a line break.
		s.tooLarge.Store(true)
		s.text = nil
	} else {
		s.text = append(s.text, p...)
	}
	s.mu.Unlock()
	s.writing.Store(true)
	defer s.writing.Store(false)
	n, err := s.out.Write(p)
	if err != nil {
		s.failed(fmt.Errorf("cannot pass on the output of commands: %w", err))
	}
	if s.tooLarge.Load() {
		return n, err
	}
	return len(p), nil
}

// await waits for the output of a command that has exited. Time in which the worker's own stdout blocks does not count
// toward resultGrace, or a slow reader would cost the job its result.
func (s *stdoutResult) await() {
	const step = resultGrace / 20
	for waited := time.Duration(0); waited < resultGrace && !s.tooLarge.Load(); {
		select {
		case <-s.ended:
			s.complete = true
			return
		case <-time.After(step):
		}
		if !s.writing.Load() {
			waited += step
		}
	}
}

func (s *stdoutResult) result() (json.RawMessage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.tooLarge.Load():
		return nil, fmt.Errorf("the command's stdout exceeds the limit of %d bytes; store it elsewhere, and print its address", s.limit)
	case !s.complete:
		return nil, errors.New("a child of the command keeps its stdout open; wait for that child, or redirect its output")
	case !utf8.Valid(s.text):
		return nil, errors.New("the command's stdout is not UTF-8; print JSON or text")
	case len(s.text) == 0 || jsontext.Value(s.text).IsValid(jsontext.AllowDuplicateNames(true)):
		return s.text, nil
	}
	return json.Marshal(string(s.text))
}
