package api

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
)

const (
	// pieceBytes is what is read of a stream at once, and pieceLines the most
	// lines of it that share one answer.
	pieceBytes = 64 << 10
	pieceLines = 4096
	// piecesInFlight bounds the pieces that await their answers; their bytes
	// are bounded by Limits.MaxBatchBytes.
	piecesInFlight = 256
)

// Bounds of drain.
const (
	drainBytes = 4 << 20
	drainTime  = time.Second
)

// piece is some lines of a stream and what became of them.
type piece struct {
	results []result
	bytes   int64 // that it holds until its lines are answered
	costs   []int // of the results, for the quota; empty if there is none
}

// repeats adds a refusal to the one of the line before, if they are alike.
func (pc *piece) repeats(res *result) bool {
	if !res.waited || len(pc.results) == 0 {
		return false
	}
	last := &pc.results[len(pc.results)-1]
	if last.outcome != res.outcome || last.line+last.also+1 != res.line {
		return false
	}
	last.also++
	return true
}

var pieces = sync.Pool{New: func() any { return new(piece) }}

// lineStream appends the lines of a body while they come, and answers them while
// it goes on: one goroutine, the handler's, reads, scans and begins the appends;
// another waits for them and answers, see lineAnswer. What is between the two is
// bounded in pieces and bytes, so a client that sends faster than the log syncs
// is slowed by its own connection.
type lineStream struct {
	s    *Server
	r    *http.Request
	p    *produce
	ctrl *http.ResponseController
	pack *packer
	scan *recordjson.Scanner

	license license

	buf   []byte // unread input is buf[start:end]
	start int
	end   int
	line  int64 // lines seen, blank ones too
	index int64 // records seen, rejected ones too

	refusal error               // of the topic that the stream was to create
	alike   map[string]*outcome // refused lines by what is wrong: a file of another kind fails a million times

	pieces chan *piece
	load   lineLoad
	spool  *lineSpool    // nil: the response is the short one
	freed  chan struct{} // a piece was answered
	stop   atomic.Bool   // the reader is to stop: the node drains, or the client reads no answers
}

// maxAlike bounds the refusals that a stream remembers.
const maxAlike = 64

// streamBatches answers a body of lines, of JSON or of text. A line that is wrong is answered with
// its error and the stream goes on; what ends it is the last line, or, when
// nothing was answered yet, the status.
func (s *Server) streamBatches(w http.ResponseWriter, r *http.Request, p *produce, cond partition.Conditions) error {
	st := &lineStream{
		s: s, r: r, p: p, ctrl: http.NewResponseController(w),
		pack: s.newPacker(r.Context(), p, cond), scan: recordjson.NewScanner(s.limits.record()), alike: map[string]*outcome{},
		buf: make([]byte, pieceBytes), pieces: make(chan *piece, piecesInFlight), freed: make(chan struct{}, 1),
		load: lineLoad{w: w, most: s.limits.MaxBatchBytes}, license: license{who: p.who, op: auth.Write, on: aTopic(p.topic.Name)},
	}
	st.pack.patient = true
	// HTTP/2 answers while it reads anyway, and says that it does not support this.
	if err := st.ctrl.EnableFullDuplex(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	if traced(r) {
		st.pack.traceWith(r.Context())
	}
	a := newLineAnswer(st, w)
	defer a.Release()
	written := make(chan struct{})
	go func() {
		defer close(written)
		a.run()
	}()
	err := st.readLines()
	if st.spool != nil {
		st.spool.release()
	}
	close(st.pieces)
	<-written
	for _, pc := range a.refused {
		st.settle(pc)
	}
	a.end(err)
	if err != nil {
		st.drain()
	}
	return nil
}

// drain reads on a little after a stream was ended early, so that a client
// that is still sending sees the reason before its connection is cut.
func (st *lineStream) drain() {
	_ = st.ctrl.SetReadDeadline(time.Now().Add(drainTime))
	for left := drainBytes; left > 0; {
		n, err := st.r.Body.Read(st.buf)
		if left -= n; err != nil {
			return
		}
	}
}

// maxLine bounds a line: a record's value may double in JSON.
func (st *lineStream) maxLine() int {
	l := &st.s.limits
	return 2*max(int(l.MaxRecordBytes), st.p.limits.MaxMessageBytes) + 2*l.MaxKeyBytes + 4*l.MaxHeaderBytes
}

// room is how many bytes more the line may have that fills the buffer. It is as
// long as its record, not as its text.
func (st *lineStream) room() int {
	most := st.maxLine()
	if st.p.text {
		return most - len(st.buf)
	}
	short := (recordjson.EscapeBytes - 1) * bytes.Count(st.buf, []byte(`\u`))
	return min(most-(len(st.buf)-short), recordjson.EscapeBytes*most-len(st.buf)) // a \\u is none: no more than all could be
}

// readLines reads to the end of the body, or to what ends the stream.
func (st *lineStream) readLines() error {
	for {
		n, err := st.read()
		st.end += n
		if n > 0 {
			if lerr := st.takeLines(); lerr != nil {
				return lerr
			}
		}
		if err == nil && st.spool != nil {
			if full := st.spool.overflow(); full != nil {
				return full
			}
		}
		switch {
		case err == nil:
		case errors.Is(err, io.EOF):
			return st.takeRest()
		default:
			return st.readError(err)
		}
	}
}

// longestPause limits how long lines wait for a quota: meanwhile nobody notices that
// the client has gone.
const longestPause = 5 * time.Minute

// slow pauses a stream that has overdrawn its quota: there is no next request to reject.
// A stream that would wait too long ends with the rejection.
func (st *lineStream) slow() error {
	wait := st.p.account.Charge(auth.ProducerByteRate, 0)
	switch {
	case wait == 0:
		return nil
	case wait > longestPause:
		return quota.Exceeded(auth.ProducerByteRate, wait)
	}
	return st.license.pause(st.r.Context(), st.s, wait+quota.StreamYield, nil)
}

// read reads into the free part of the buffer, which it makes first. A line
// may take Limits.LinesTimeout to come.
func (st *lineStream) read() (int, error) {
	switch {
	case st.start == st.end:
		st.start, st.end = 0, 0
		if len(st.buf) > 4*pieceBytes {
			st.load.buffer(pieceBytes - len(st.buf))
			st.buf = make([]byte, pieceBytes) // a long line has passed
		}
	case st.end == len(st.buf) && st.start > 0:
		st.end = copy(st.buf, st.buf[st.start:st.end])
		st.start = 0
	case st.end == len(st.buf):
		room := st.room()
		if room <= 0 {
			most := int64(st.maxLine())
			return 0, &problem.Error{
				Code: problem.CodeBodyTooLarge, Members: problem.Members{Limit: &most},
				Detail: "line " + itoa(st.line+1) + " exceeds the record size limit (--max-record-bytes)",
			}
		}
		if err := st.grow(min(len(st.buf), max(room, pieceBytes))); err != nil {
			return 0, err
		}
	}
	_ = st.ctrl.SetReadDeadline(time.Now().Add(st.s.limits.LinesTimeout)) // not on tests' writers
	if st.stop.Load() {
		return 0, server.ErrShuttingDown
	}
	return st.r.Body.Read(st.buf[st.end:])
}

// grow makes the buffer larger. While the node holds too much, it waits.
func (st *lineStream) grow(more int) error {
	for try := 0; !st.load.buffer(more) && !st.stop.Load(); try++ {
		if try == throttleTries {
			return &middleware.TooManyBytesError{Limit: st.s.limits.MaxInFlightBytes, RetryAfter: time.Second}
		}
		st.pack.pause(throttleWait)
	}
	st.buf = append(st.buf, make([]byte, more)...)
	return nil
}

// readError says why the body ended early.
func (st *lineStream) readError(err error) error {
	var own *problem.Error
	switch {
	case st.stop.Load():
		return server.ErrShuttingDown
	case errors.As(err, &own):
		return own
	}
	return request.BodyError(err)
}

// takeLines takes the complete lines of the buffer.
func (st *lineStream) takeLines() error {
	for {
		last := bytes.LastIndexByte(st.buf[st.start:st.end], '\n')
		if last < 0 {
			return nil
		}
		if err := st.take(st.buf[st.start : st.start+last+1]); err != nil {
			return err
		}
		st.start += last + 1
	}
}

// takeRest takes what stands after the last line break.
func (st *lineStream) takeRest() error {
	if st.start == st.end {
		return nil
	}
	return st.take(st.buf[st.start:st.end])
}

// take scans lines, begins their appends, and hands them to the writer.
func (st *lineStream) take(lines []byte) (err error) {
	if err := st.license.holds(st.s); err != nil {
		return err
	}
	if st.line == 0 {
		plain := recordjson.TrimJSONBOM
		if st.p.text {
			plain = recordjson.TrimLinesBOM
		}
		if lines, err = plain(lines); err != nil {
			return err
		}
	}
	for len(lines) > 0 {
		most, cost := st.p.account.ChunkSize(auth.ProducerByteRate), 0
		if most > 0 {
			if err := st.slow(); err != nil {
				return err
			}
		}
		pc, _ := pieces.Get().(*piece)
		pc.bytes = 0
		st.scan.Reset(nil)
		st.pack.begin()
		for len(lines) > 0 && len(pc.results) < pieceLines && (most == 0 || cost < most) {
			line := lines
			if i := bytes.IndexByte(lines, '\n'); i >= 0 {
				line, lines = lines[:i], lines[i+1:]
			} else {
				lines = nil
			}
			st.line++
			if st.p.text || len(line) > 0 && !blank(line) {
				if res, size, ok := st.takeLine(line); ok && !pc.repeats(&res) {
					pc.results = append(pc.results, res)
					pc.bytes += st.weight(line, &res)
					if most > 0 {
						pc.costs, cost = append(pc.costs, size), cost+size
					}
				}
			}
		}
		st.p.account.Charge(auth.ProducerByteRate, cost)
		st.pack.flush()
		if err := st.hand(pc); err != nil {
			return err
		}
	}
	return nil
}

// What a line holds beside its text until it is answered: its result, and,
// where it is appended alone, what could append it again.
const (
	resultWeight = 64
	aloneWeight  = 512
)

func (st *lineStream) weight(line []byte, res *result) int64 {
	switch {
	case res.waited:
		return resultWeight // refused: its text is held no more
	case res.alone:
		return int64(len(line)) + resultWeight + aloneWeight
	}
	return int64(len(line)) + resultWeight
}

func blank(line []byte) bool { return line[0] <= ' ' && len(bytes.TrimSpace(line)) == 0 }

// takeLine scans one line and returns what it costs. An error is its result; a notice has none.
func (st *lineStream) takeLine(line []byte) (res result, cost int, ok bool) {
	var rec recordjson.Record
	var err error
	if st.p.text {
		rec = recordjson.Record{Key: st.p.key, Value: line, Headers: st.p.headers, Timestamp: -1, Partition: anyPartition}
	} else {
		err = st.scan.Line(line, &rec)
	}
	if err == recordjson.ErrStatusLine { // never wrapped
		return res, 0, false
	}
	st.index++
	if err == nil {
		err = st.p.check(&rec, st.pack.sizeKey)
	}
	if err == nil && st.p.isNew() {
		err = st.create()
	}
	if err != nil {
		return result{outcome: st.refused(err), line: st.line}, 0, true
	}
	cost = recordCost(&rec)
	res = st.pack.addLine(&rec, st.index-1)
	res.line = st.line
	return res, cost, true
}

// refused is the outcome of a line that is not appended. Lines that fail alike
// share one.
func (st *lineStream) refused(err error) *outcome {
	e, ok := err.(*problem.Error) // the scanner's own, never wrapped
	if !ok {
		return &outcome{err: err, waited: true}
	}
	what := e.Code + e.Detail
	o := st.alike[what]
	if o == nil {
		o = &outcome{err: err, waited: true}
		if len(st.alike) >= maxAlike {
			clear(st.alike)
		}
		st.alike[what] = o
	}
	return o
}

// create creates the topic for the first line that can be stored there. What
// keeps it from that is the error of all lines.
func (st *lineStream) create() error {
	if st.refusal == nil {
		st.refusal = st.p.create(st.r, st.s, &st.pack.cond)
	}
	return st.refusal
}

// hand gives a piece to the writer and waits while too much is in flight.
func (st *lineStream) hand(pc *piece) error {
	st.load.add(pc.bytes)
	select {
	case st.pieces <- pc:
	case <-st.r.Context().Done():
		return st.r.Context().Err()
	}
	for !st.load.fits() && !st.stop.Load() {
		select {
		case <-st.freed:
		case <-st.r.Context().Done():
			return st.r.Context().Err()
		}
	}
	return nil
}

// interrupt makes the reader stop, also in the middle of a read.
func (st *lineStream) interrupt() {
	st.stop.Store(true)
	_ = st.ctrl.SetReadDeadline(time.Unix(1, 0)) // long ago
	st.free()
}

// answered takes a piece back whose lines have their answers.
func (st *lineStream) answered(pc *piece) {
	st.settle(pc)
	st.load.answered(pc.bytes)
	st.free()
	clear(pc.results)
	pc.results = pc.results[:0]
	pieces.Put(pc)
}

// settle refunds the lines of a piece that were not stored, once.
func (st *lineStream) settle(pc *piece) {
	settleRecords(st.p.account, pc.costs, pc.results)
	pc.costs = pc.costs[:0]
}

func (st *lineStream) free() {
	select {
	case st.freed <- struct{}{}:
	default:
	}
}
