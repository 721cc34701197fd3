package main

import (
	"context"
	"io"
	"os"
	"sync"
	"time"
)

const (
	// tailBytes is the size of a traceback that a node keeps.
	tailBytes = 4096
	// stderrGrace limits the wait for the end of a pipe, which a command's child may keep open.
	stderrGrace = 200 * time.Millisecond
	// pipeBytes is the usual capacity of a pipe, so that one read empties it.
	pipeBytes = 64 << 10
)

// stderrTail passes a command's stderr on and keeps its end.
type stderrTail struct {
	ended chan struct{}

	mu   sync.Mutex
	tail []byte
}

// copy runs until the pipe ends. After ctx has ended, it copies only what the pipe still holds.
func (s *stderrTail) copy(ctx context.Context, out io.Writer, pipe *os.File) {
	defer close(s.ended)
	defer pipe.Close()
	buffer := make([]byte, pipeBytes)
	for last := false; !last; {
		last = ctx.Err() != nil
		n, err := readUntil(ctx, pipe, buffer)
		if err != nil {
			return
		}
		s.mu.Lock()
		s.tail = append(s.tail, buffer[max(0, n-tailBytes):n]...)
		s.tail = s.tail[max(0, len(s.tail)-tailBytes):]
		s.mu.Unlock()
		if _, err := out.Write(buffer[:n]); err != nil {
			return // The command now finds its stderr closed, as it would without the pipe.
		}
	}
}

// readUntil closes the pipe if the read still waits stderrGrace after ctx has ended.
func readUntil(ctx context.Context, pipe *os.File, buffer []byte) (int, error) {
	read := make(chan struct{})
	defer close(read)
	defer context.AfterFunc(ctx, func() {
		select {
		case <-read:
		case <-time.After(stderrGrace):
			_ = pipe.Close() // The read returns the error.
		}
	})()
	return pipe.Read(buffer)
}

// await waits for the output of a command that has exited.
func (s *stderrTail) await() {
	select {
	case <-s.ended:
	case <-time.After(stderrGrace):
	}
}

func (s *stderrTail) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(s.tail)
}
