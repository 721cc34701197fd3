package upload

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/jsonscan"
)

const (
	readBytes     = 64 << 10 // the size of one read of the body
	maxChunkLines = 4096
	maxChunks     = 256 // that await their results; MaxPendingBytes limits their size
	maxRejections = 64  // distinct errors that a stream remembers

	// Limits of discardBody.
	discardBytes = 4 << 20
	discardTime  = time.Second

	// abortDelay lets a client read its results before a reset of the connection can discard them.
	abortDelay = 500 * time.Millisecond

	// maxQuotaWait limits how long lines wait for a quota, because a disconnect of the client
	// is not noticed meanwhile.
	maxQuotaWait = 5 * time.Minute
)

// StreamOptions configure Upload.Stream.
type StreamOptions struct {
	Writer *write.Writer
	// Text is nil for NDJSON. Otherwise each line is the value of a copy of this record.
	Text *recordjson.Record
	// Events is set, with Text, if the values are JSON events and not lines of text.
	Events *Events
	// HalfDuplex is set if the client cannot read before it has sent the whole body.
	HalfDuplex bool

	RecordLimits     recordjson.Limits
	MaxRecordBytes   int64
	MaxPendingBytes  int64         // of lines that await their results
	MaxInFlightBytes int64         // of the node; only shown in errors
	ReadTimeout      time.Duration // of one read of the body
	WriteTimeout     time.Duration // of one write of results
	BatchWait        time.Duration // see api.Limits

	Draining    <-chan struct{}           // closed when the node shuts down
	Authorize   func() error              // fails if the client has lost its permission
	Pause       func(time.Duration) error // waits for a quota, and fails like Authorize
	Refresh     func()                    // updates the Request's validation
	CreateTopic func() error              // creates the Request's new topic, and updates the Request
}

// chunk is a run of lines whose appends were begun together.
type chunk struct {
	results []write.Result
	bytes   int64 // that it holds until its results are reported
	cost    int   // of its records, for the quota
	charged bool  // to a quota
}

// add appends the result of a line whose record has the given size.
func (c *chunk) add(res *write.Result, size int) {
	if len(c.results) > 0 && c.results[len(c.results)-1].Merge(res) {
		return
	}
	c.results = append(c.results, *res)
	c.bytes += res.Memory(size)
	if c.charged {
		c.cost += res.Cost
	}
}

var chunkPool = sync.Pool{New: func() any { return new(chunk) }}

// stream reads a body of lines and begins their appends.
type stream struct {
	*Upload
	StreamOptions
	ctrl    *http.ResponseController
	body    bodyShape
	batcher *write.Batcher
	scan    *recordjson.Scanner
	events  *eventReader // nil without Events

	csvWarning string // set at the end of the body
	lineKey    string // for Request.Check

	buf        []byte // unread input is buf[start:end]
	start, end int
	line       int64        // lines seen, including blank ones
	index      int64        // records seen, including rejected ones
	prepared   []write.Line // of the current chunk, if the request uses schemas

	createErr  error                   // of CreateTopic
	rejections map[string]write.Result // by error: a file of the wrong type fails a million times

	chunks    chan *chunk // to the responder
	memory    memory
	spool     *spool        // nil if the response is minimal
	released  chan struct{} // the responder has released a chunk
	appending atomic.Bool   // the reader has input, and may be waiting for a quota or a leader
	stop      atomic.Bool   // the node is shutting down, the client reads no results, or lines fail
}

// Stream appends a body of JSON or text lines, and responds. An invalid line gets an error
// as its result, and the stream continues. An error that ends the stream becomes the last
// line of the response, or its status if nothing was sent yet. For an exception, see validatesFirst.
func (u *Upload) Stream(o StreamOptions) error {
	st := &stream{
		Upload: u, StreamOptions: o, ctrl: http.NewResponseController(u.W), batcher: o.Writer.NewStream(u.R.Context(), u.Request),
		scan: recordjson.NewScanner(o.RecordLimits), lineKey: u.Request.LineKey(), rejections: map[string]write.Result{},
		buf: make([]byte, readBytes), chunks: make(chan *chunk, maxChunks), released: make(chan struct{}, 1),
		memory: memory{w: u.W, maxLines: o.MaxPendingBytes},
	}
	if o.Events != nil {
		st.events = &eventReader{split: jsonscan.Splitter{MaxBytes: st.maxLine(), Lines: o.Events.Lines}}
	}
	// HTTP/2 is always full duplex, and returns ErrNotSupported.
	if err := st.ctrl.EnableFullDuplex(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	_ = st.ctrl.SetWriteDeadline(time.Time{}) // the body may be endless
	out := &responder{st: st, sum: summary{Upload: u}}
	if u.Minimal {
		out.Writer = u.NewResponse(u.W, response.JSON)
	} else {
		st.spool = newSpool(u.W, u.R, &st.memory, o.HalfDuplex, o.WriteTimeout)
		out.Writer = u.NewResponse(st.spool, response.NDJSON)
	}
	defer out.Release()
	var responding sync.WaitGroup
	responding.Go(out.run)
	err := st.readBody()
	st.batcher.BodyEnded()
	st.skipEvents()
	if st.spool != nil {
		st.spool.bodyEnded()
	}
	close(st.chunks)
	responding.Wait()
	st.batcher.Close()
	out.finish(err)
	if err == nil {
		return nil
	}
	if out.halted && out.committed {
		time.Sleep(abortDelay)
		panic(http.ErrAbortHandler) // the status is 200, so only an incomplete response makes every client fail
	}
	st.discardBody()
	return nil
}

// readBody begins the appends of all lines, and returns the error that ends the stream early.
func (st *stream) readBody() error {
	st.body.ReadCloser, st.R.Body = st.R.Body, &st.body
	defer func() { st.R.Body = st.body.ReadCloser }()
	read := st.readLines
	if st.Request.ExpectsKey() {
		read = st.readKeyBatch
	} else if st.validatesFirst() {
		read = st.readValidated
	}
	if st.Events != nil && st.Events.CSV {
		return st.readCSV(read)
	}
	err := read()
	if err == nil && st.Strict && st.index == 0 && !st.array {
		return problem.Errorf(problem.CodeInvalidJSON, "the body is empty or only white space; send at least one event, or [] for none")
	}
	return err
}

// discardBody reads a little more after a stream has ended early, so that a client that is
// still sending sees the reason before its connection is closed.
func (st *stream) discardBody() {
	_ = st.ctrl.SetReadDeadline(time.Now().Add(discardTime))
	for left := discardBytes; left > 0; {
		n, err := st.R.Body.Read(st.buf)
		if left -= n; err != nil {
			return
		}
	}
}

// maxLine limits a line. A record's value may double in size as JSON.
func (st *stream) maxLine() int {
	l := &st.RecordLimits
	return 2*max(int(st.MaxRecordBytes), st.Request.Limits.MaxMessageBytes) + 2*l.MaxKeyBytes + 4*l.MaxHeaderBytes
}

// lineRoom is how many more bytes the line that fills the buffer may have. An escape such
// as \u0061 counts as one byte.
func (st *stream) lineRoom() int {
	if st.events != nil {
		return st.events.split.MaxBytes + 1 - len(st.buf) // the splitter drops a longer event
	}
	limit := st.maxLine()
	if st.Text != nil {
		return limit - len(st.buf)
	}
	saved := (recordjson.EscapeBytes - 1) * bytes.Count(st.buf, []byte(`\u`))
	return min(limit-(len(st.buf)-saved), recordjson.EscapeBytes*limit-len(st.buf)) // \\u is counted too, although it is no escape
}

// readLines reads until the body or the stream ends.
func (st *stream) readLines() error {
	for {
		n, err := st.read()
		st.end += n
		if n > 0 {
			if err := st.appendCompleteLines(err == nil); err != nil {
				return err
			}
		}
		switch {
		case err == nil && st.spool != nil:
			if err := st.spool.overflow(); err != nil {
				return err
			}
		case err == nil:
		case errors.Is(err, io.EOF):
			return st.appendRest()
		default:
			return st.readError(err)
		}
	}
}

func (st *stream) readError(err error) error {
	if st.stop.Load() {
		return server.ErrShuttingDown
	}
	if own, ok := errors.AsType[*problem.Error](err); ok {
		return own
	}
	return request.BodyError(err)
}

// read makes room in the buffer and reads into it.
func (st *stream) read() (int, error) {
	switch {
	case st.start == st.end:
		st.start, st.end = 0, 0
		if len(st.buf) > 4*readBytes { // shrink after a long line
			st.memory.charge(readBytes-len(st.buf), false)
			st.buf = make([]byte, readBytes)
		}
	case st.end == len(st.buf) && st.start > 0:
		st.end = copy(st.buf, st.buf[st.start:st.end])
		st.start = 0
	case st.end == len(st.buf):
		if err := st.grow(); err != nil {
			return 0, err
		}
	}
	if err := st.beginRead(); err != nil {
		return 0, err
	}
	return st.R.Body.Read(st.buf[st.end:])
}

// beginRead sets the deadline of a read, and fails if the stream was interrupted.
func (st *stream) beginRead() error {
	_ = st.ctrl.SetReadDeadline(time.Now().Add(st.ReadTimeout)) // fails on the recorders of tests
	if st.stop.Load() {
		return server.ErrShuttingDown
	}
	return nil
}

// grow enlarges the buffer for a long line. It waits while the node has too many bytes in flight.
func (st *stream) grow() error {
	room := st.lineRoom()
	if room <= 0 {
		return &problem.Error{
			Code: problem.CodeBodyTooLarge, Members: problem.Members{Limit: new(int64(st.maxLine()))},
			Detail: fmt.Sprintf("line %d exceeds the record size limit (--max-record-bytes)", st.line+1),
		}
	}
	more := min(len(st.buf), max(room, readBytes))
	for try := 0; !st.memory.charge(more, false) && !st.stop.Load(); try++ {
		if try == write.ThrottleTries {
			return &middleware.TooManyBytesError{Limit: st.MaxInFlightBytes, RetryAfter: time.Second}
		}
		st.batcher.Pause(write.ThrottleWait)
	}
	st.buf = append(st.buf, make([]byte, more)...)
	return nil
}

// appendCompleteLines consumes the lines that have arrived. more is false if the body has ended with them.
func (st *stream) appendCompleteLines(more bool) error {
	if more && !hasLength(st.R) {
		st.batcher.BodyContinues(st.Draining)
	}
	switch e := st.events; {
	case e == nil:
		return st.appendUntil(st.start + bytes.LastIndexByte(st.buf[st.start:st.end], '\n') + 1)
	case !e.began && st.end < 2: // too short to show the encoding
		return nil
	default:
		e.partial = 0
		err := st.appendUntil(st.end)
		st.start -= e.partial
		return err
	}
}

// appendRest appends what is left at the end of the body.
func (st *stream) appendRest() error {
	if st.events != nil {
		st.events.final = true
	}
	return st.appendUntil(st.end)
}

// appendUntil consumes the lines in buf[start:end], and passes them to the responder in chunks.
func (st *stream) appendUntil(end int) error {
	st.appending.Store(true)
	defer st.appending.Store(false)
	lines, err := st.take(end)
	for err == nil && len(lines) > 0 {
		lines, err = st.appendChunk(lines)
	}
	if err != nil {
		return err
	}
	return st.eventsError()
}

// take consumes the lines in buf[start:end], if the client may still write.
func (st *stream) take(end int) (lines []byte, err error) {
	lines = st.buf[st.start:end]
	if st.start = end; len(lines) == 0 {
		return nil, nil
	}
	if err := st.Authorize(); err != nil {
		return nil, err
	}
	st.Refresh()
	switch {
	case st.events != nil:
		err = st.events.checkEncoding(lines)
	case st.line > 0:
	case st.Text != nil:
		lines, err = recordjson.TrimLinesBOM(lines)
	default:
		lines, err = recordjson.TrimJSONBOM(lines)
	}
	return lines, err
}

// appendChunk begins the appends of the first lines, and returns the rest.
func (st *stream) appendChunk(lines []byte) (rest []byte, err error) {
	account := st.Request.Account
	maxCost := account.ChunkSize(auth.ProducerByteRate)
	if maxCost > 0 {
		if err := st.awaitQuota(); err != nil {
			return nil, err
		}
	}
	c, _ := chunkPool.Get().(*chunk)
	c.bytes, c.cost, c.charged = 0, 0, maxCost > 0
	st.scan.Reset()
	st.batcher.Begin()
	if st.Request.UsesSchemas() {
		rest = st.fillWithSchemas(c, lines, maxCost)
	} else {
		rest = st.fill(c, lines, maxCost)
	}
	account.Charge(auth.ProducerByteRate, c.cost)
	st.batcher.Flush()
	return rest, st.submit(c)
}

// fill adds the first lines to the batcher and their results to c, and returns the rest.
func (st *stream) fill(c *chunk, lines []byte, maxCost int) (rest []byte) {
	for len(lines) > 0 && len(c.results) < maxChunkLines && (maxCost == 0 || c.cost < maxCost) {
		var rec recordjson.Record
		rest, ok, err := st.next(lines, &rec)
		if ok {
			res := st.appendRecord(&rec, err)
			res.Line = st.line
			c.add(&res, len(lines)-len(rest))
		}
		lines = rest
	}
	return lines
}

// next consumes the first line of text. It reports whether that is a record, and err if the
// record is invalid. The status line of a read is none.
func (st *stream) next(text []byte, rec *recordjson.Record) (rest []byte, ok bool, err error) {
	if st.events != nil {
		rest, ok, err = st.nextEvent(text, rec)
	} else {
		line := text
		if i := bytes.IndexByte(text, '\n'); i >= 0 {
			line, rest = text[:i], text[i+1:]
		}
		ok, err = st.parseLine(line, rec)
	}
	if ok {
		st.index++
	}
	return rest, ok, err
}

func (st *stream) parseLine(line []byte, rec *recordjson.Record) (ok bool, err error) {
	line, marks := recordjson.TrimLineBOM(line)
	if st.line++; (st.Text == nil || st.Request.Encoding.Value != 0) && blank(line) {
		if marks > 0 && st.Request.IdempotencyKey != "" {
			st.index++ // 0.3.0 rejected this line, and a retry must number the later ones as it did
		}
		return false, nil
	}
	if st.Text != nil {
		*rec = *st.Text
		rec.Value, rec.Marks = line, marks
		return true, nil
	}
	switch err = st.scan.Line(line, rec); err { // never wrapped
	case nil:
		return true, nil
	case recordjson.ErrStatusLine:
		return false, nil
	}
	return true, recordjson.SuggestValueForLine(err, line)
}

func blank(line []byte) bool {
	return len(line) == 0 || line[0] <= ' ' && len(bytes.TrimSpace(line)) == 0
}

// awaitQuota pauses a stream that has exceeded its quota, since there is no next request to
// reject. A stream that would wait too long ends with the rejection.
func (st *stream) awaitQuota() error {
	switch wait := st.Request.Account.Charge(auth.ProducerByteRate, 0); {
	case wait > maxQuotaWait:
		return quota.Exceeded(auth.ProducerByteRate, wait)
	case wait != 0:
		return st.Pause(wait + quota.StreamYield)
	}
	return nil
}

// appendRecord adds the result of next to the batcher, if it is valid.
func (st *stream) appendRecord(rec *recordjson.Record, err error) write.Result {
	if err == nil {
		err = st.Request.Check(rec, st.lineKey)
		if err != nil && st.Request.EndsStreams() { // a lookup may have failed
			st.batcher.Skip(&write.Line{Record: *rec, Index: st.index - 1, Err: err})
		}
	}
	if err == nil && st.Request.NewTopic() {
		err = st.createTopic()
	}
	if err != nil {
		return st.reject(err)
	}
	return st.batcher.Add(rec, st.index-1)
}

// createTopic is called for the first valid line. A failure applies to all lines.
func (st *stream) createTopic() error {
	if st.createErr == nil {
		st.createErr = st.CreateTopic()
	}
	return st.createErr
}

// reject returns the result of an invalid line. Lines with the same error share one.
func (st *stream) reject(err error) write.Result {
	e, ok := err.(*problem.Error) // the scanner's own, never wrapped
	if !ok {
		return write.Rejected(err)
	}
	key := e.Code + e.Detail
	res, ok := st.rejections[key]
	if !ok {
		if len(st.rejections) >= maxRejections {
			clear(st.rejections)
		}
		res = write.Rejected(err)
		st.rejections[key] = res
	}
	return res
}

// submit passes a chunk to the responder, and waits while too much is in flight.
func (st *stream) submit(c *chunk) error {
	ctx := st.R.Context()
	st.memory.addLines(c.bytes)
	select {
	case st.chunks <- c:
	case <-ctx.Done():
		return ctx.Err()
	}
	for !st.memory.hasRoom() && !st.stop.Load() {
		select {
		case <-st.released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// interrupt stops the reading goroutine, even during a read.
func (st *stream) interrupt() {
	st.stop.Store(true)
	_ = st.ctrl.SetReadDeadline(time.Unix(1, 0)) // in the past
	st.wake()
}

// release recycles a chunk whose results are reported, and refunds the lines that were not stored.
func (st *stream) release(c *chunk) {
	if c.charged {
		write.Refund(st.Request.Account, c.results)
	}
	st.memory.addLines(-c.bytes)
	st.wake()
	clear(c.results)
	c.results = c.results[:0]
	chunkPool.Put(c)
}

func (st *stream) wake() {
	select {
	case st.released <- struct{}{}:
	default:
	}
}
