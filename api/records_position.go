package api

import (
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/response"
)

// miss is what a read has missed of a partition: retention had deleted it before the
// read came there.
type miss struct {
	*span
	from, start int64 // the offset that was wanted, and the log's start
}

// miss notes that a span has gone on at the log's start.
func (f *feed) miss(sp *span, from int64) {
	f.missed = append(f.missed, miss{sp, from, sp.next})
	if f.onMiss != nil {
		f.onMiss()
	}
}

// appendMissed appends the member that tells what was missed, once.
func (f *feed) appendMissed(dst []byte) []byte {
	if len(f.missed) == 0 {
		return dst
	}
	dst = append(dst, `,"missed":[`...)
	for i := range f.missed {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = f.appendMiss(dst, &f.missed[i])
	}
	f.missed = f.missed[:0]
	return append(dst, ']')
}

func (f *feed) appendMiss(dst []byte, m *miss) []byte {
	dst = f.appendPartition(append(dst, '{'), m.span)
	dst = append(dst, `,"offset":`...)
	dst = strconv.AppendInt(dst, m.from, 10)
	dst = append(dst, `,"log_start_offset":`...)
	return append(strconv.AppendInt(dst, m.start, 10), '}')
}

const (
	logMissed        = "Log-Missed"
	logMissedOmitted = "Log-Missed-Omitted"
	// maxMissedLines keeps an answer's head below what clients read.
	maxMissedLines = 50
)

// headMissed tells in the head what was missed, a line for each, where the body has no
// room for it; in the trailer when the head is gone.
func (f *feed) headMissed(h http.Header, gone bool) {
	line, omitted := logMissed, logMissedOmitted
	if gone {
		line, omitted = http.TrailerPrefix+line, http.TrailerPrefix+omitted
	}
	for i := range f.missed {
		if room := maxMissedLines - len(h[line]); room <= 0 {
			before, _ := strconv.Atoi(h.Get(omitted)) // empty: none
			h[omitted] = []string{strconv.Itoa(before + len(f.missed) - i)}
			break
		}
		h[line] = append(h[line], string(f.appendMiss(nil, &f.missed[i])))
	}
	f.missed = f.missed[:0]
}

// fitMissed omits Log-Missed lines until the response headers fit, see response.HeaderRoom.
func fitMissed(r *http.Request, h http.Header) {
	lines := h[logMissed]
	keep := len(lines)
	for room := response.HeaderRoom(r, h); room < 0 && keep > 0; keep-- {
		room += response.HeaderLineBytes(logMissed, len(lines[keep-1]))
	}
	if keep < len(lines) {
		before, _ := strconv.Atoi(h.Get(logMissedOmitted)) // empty: none
		h[logMissed], h[logMissedOmitted] = lines[:keep], []string{strconv.Itoa(before + len(lines) - keep)}
	}
}

// over tells whether an event stream has come back that had reached its end.
func (f *feed) over() bool { return f.resumed != nil && (f.resumed.left == 0 || f.done()) }
