package main

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// statusLine shows how far long work has come: at a terminal in one line that changes, elsewhere in a line now and then.
type statusLine struct {
	mu       sync.Mutex
	out      io.Writer
	terminal bool
	redraw   time.Duration // the least time between two changes at a terminal
	shown    time.Time
}

const (
	progressEvery = 200 * time.Millisecond // how often a line changes if the work reports every batch
	newLineEvery  = 5 * time.Second        // how often a line is written where it can't be changed
)

func newStatusLine(out io.Writer, redraw time.Duration) *statusLine {
	return &statusLine{out: out, terminal: isTerminal(out), redraw: redraw, shown: time.Now()}
}

// print formats the line only when one is due, because progress may be reported for every batch.
func (s *statusLine) print(line func() string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	every, form := newLineEvery, "%s\n"
	if s.terminal {
		every, form = s.redraw, "\r\x1b[K%s"
	}
	if time.Since(s.shown) >= every {
		s.shown = time.Now()
		fmt.Fprintf(s.out, form, line())
	}
}

// clear removes the line, before something else is written.
func (s *statusLine) clear() {
	if s.terminal {
		fmt.Fprint(s.out, "\r\x1b[K")
	}
}

// progress is a statusLine that counts records. Nothing is written when stderr is no terminal.
type progress struct {
	statusLine
	unit    string
	started time.Time
}

func newProgress(streams Streams, unit string, quiet bool) *progress {
	return &progress{statusLine{out: streams.Err, terminal: !quiet && isTerminal(streams.Err), redraw: progressEvery}, unit, time.Now()}
}

func (p *progress) show(records, bytes int64) {
	if p.terminal {
		p.print(func() string { return p.line(records, bytes) })
	}
}

func (p *progress) line(records, bytes int64) string {
	return summary(records, p.unit, bytes, time.Since(p.started))
}

// summary says how much of what took how long, and the rates where they mean
// something: one record has none.
func summary(records int64, unit string, bytes int64, took time.Duration) string {
	if records == 1 {
		unit = strings.TrimSuffix(unit, "s")
	}
	text := fmt.Sprintf("%d %s, %s in %s", records, unit, size(float64(bytes)), elapsed(took))
	if seconds := took.Seconds(); records > 1 && seconds > 0 {
		text += fmt.Sprintf(" (%s/s, %s/s)", amount(float64(records)/seconds), size(float64(bytes)/seconds))
	}
	return text
}

// size is a number of bytes for people.
func size(bytes float64) string {
	switch {
	case bytes >= 1e6:
		return fmt.Sprintf("%.1f MB", bytes/1e6)
	case bytes >= 1e3:
		return fmt.Sprintf("%.1f kB", bytes/1e3)
	default:
		return fmt.Sprintf("%.0f B", bytes)
	}
}

// elapsed is a duration for people.
func elapsed(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%.0f ms", d.Seconds()*1e3)
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

// amount shortens a rate for people.
func amount(n float64) string {
	switch {
	case n >= 10e6:
		return fmt.Sprintf("%.1fM", n/1e6)
	case n >= 10e3:
		return fmt.Sprintf("%.0fk", n/1e3)
	default:
		return fmt.Sprintf("%.0f", n)
	}
}
