package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// windowKeys is the number of idempotency keys that a partition remembers.
const windowKeys = 100_000

// idempotentWriter sends each record to a cluster with a new Idempotency-Key.
type idempotentWriter struct {
	name, leader string
	keys         int64
}

// runIdempotent compares writes with a full deduplication window to those of an earlier build, on three nodes.
func (b *bench) runIdempotent(ctx context.Context, before string) error {
	began := time.Now()
	before, err := filepath.Abs(before)
	if err != nil {
		return err
	}
	earlier, err1 := b.fillWindow(ctx, before, "before")
	standard, err2 := b.fillWindow(ctx, b.chronik, "default")
	small, err3 := b.fillWindow(ctx, b.chronik, "small", "--idempotency-bytes=4MiB")
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	b.goals = []goal{
		{id: "idempotent", what: "a full window, over the earlier build", over: "default /s", under: "before /s", want: 0.9, unit: "req/s"},
		{id: "idempotent", what: "… with 4 MiB for keys", over: "small /s", under: "before /s", want: 0.9, unit: "req/s"},
	}
	b.rounds, b.length = 3*b.rounds, b.length/2 // a difference of a few percent needs more rounds
	writers := []*idempotentWriter{earlier, standard, small}
	err = b.inRounds(began, func() error {
		writers = append(writers[1:], writers[0])
		for _, w := range writers {
			rate, err := w.write(b.length)
			if err != nil {
				return err
			}
			b.add(w.name+" /s", rate)
		}
		return nil
	})
	if err != nil {
		return err
	}
	b.print(os.Stdout, time.Since(began))
	return nil
}

// fillWindow starts a cluster, and writes until its partition forgets keys.
func (b *bench) fillWindow(ctx context.Context, binary, name string, flags ...string) (*idempotentWriter, error) {
	t, err := b.startTrio(ctx, binary, name, flags...)
	if err != nil {
		return nil, err
	}
	if err := t.create(ctx, "t", 1); err != nil {
		return nil, err
	}
	leader, _, err := t.leader(ctx, "t")
	w := &idempotentWriter{name: name, leader: t.nodes[leader].address}
	for err == nil && w.keys <= windowKeys {
		_, err = w.write(time.Second)
	}
	return w, err
}

// write returns the requests per second.
func (w *idempotentWriter) write(length time.Duration) (float64, error) {
	p := loadPlan{Address: w.leader, Connections: 64, Duration: length, Path: "/v1/topics/t/records", Type: "application/octet-stream"}
	line, rest, _ := bytes.Cut(requestMaker(p, kafkaPlan{size: smallValue}.value())(nil, 0), []byte("\r\n"))
	r, err := applyLoad(p, func(dst []byte, _ int64) []byte {
		w.keys++
		return fmt.Appendf(dst, "%s\r\nIdempotency-Key: %036d\r\n%s", line, w.keys, rest)
	})
	if err == nil && r.Errors > 0 {
		err = fmt.Errorf("%s: %d writes failed, the first with %s", w.name, r.Errors, r.First)
	}
	return r.rate(), err
}
