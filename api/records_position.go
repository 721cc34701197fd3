package api

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
)

// renderer writes the JSON that pages and streams share: records, positions, search
// statistics and missed ranges.
type renderer struct {
	reader *read.Reader
	scope  read.Scope
	search bool
	style  recordStyle
	// hideSearch omits the statistics, which describe the records that a signed URL hides.
	hideSearch bool
	// atAnyPosition reports a closed stream although records of other keys remain.
	atAnyPosition bool
}

func (p *readParams) renderer(reader *read.Reader) renderer {
	style := recordStyle{withTopic: p.Scope == read.SeveralTopics, form: p.value}
	return renderer{
		reader: reader, scope: p.Scope, search: p.Searches(), style: style, hideSearch: p.client.who.Signed(),
		atAnyPosition: p.Live || p.Order == read.NewestFirst,
	}
}

// appendNumber appends the text before a number, such as a field name, and the number.
func appendNumber(dst []byte, before string, n int64) []byte {
	return strconv.AppendInt(append(dst, before...), n, 10)
}

// openPartition begins an object with the fields that name a partition.
func (rn *renderer) openPartition(dst []byte, topic string, partition int32) []byte {
	if dst = append(dst, '{'); rn.scope == read.SeveralTopics {
		dst = append(recordjson.AppendText(append(dst, `"topic":`...), topic), ',')
	}
	return appendNumber(dst, `"partition":`, int64(partition))
}

const allPositions = -1

// appendPositions appends the offsets of a single partition. For topics it appends the cursor
// and the offsets of the partition with the given index, or of allPositions.
func (rn *renderer) appendPositions(dst []byte, index int) []byte {
	if rn.scope == read.OnePartition {
		return appendOffsets(dst, rn.reader.Position(0))
	}
	dst = append(rn.reader.AppendCursor(append(dst, `"cursor":"`...)), `","partitions":[`...)
	from, to := 0, rn.reader.Positions()
	if index != allPositions {
		from, to = index, min(index+1, to)
	}
	for i := from; i < to; i++ {
		if i > from {
			dst = append(dst, ',')
		}
		pos := rn.reader.Position(i)
		dst = append(appendOffsets(append(rn.openPartition(dst, pos.Topic, pos.Partition), ','), pos), '}')
	}
	return append(dst, ']')
}

func appendOffsets(dst []byte, pos read.Position) []byte {
	dst = appendNumber(dst, `"next_offset":`, pos.Next)
	dst = appendNumber(dst, `,"high_watermark":`, pos.Offsets.HighWatermark)
	dst = appendNumber(dst, `,"log_start_offset":`, pos.Offsets.LogStart)
	return appendNumber(dst, `,"last_stable_offset":`, pos.Offsets.LastStable)
}

// appendSearch appends the field "search", if the read is one.
func (rn *renderer) appendSearch(dst []byte) []byte {
	if !rn.search || rn.hideSearch {
		return dst
	}
	stats := rn.reader.SearchStats()
	dst = appendNumber(dst, `,"search":{"scanned_records":`, stats.Records)
	dst = appendNumber(dst, `,"scanned_bytes":`, stats.Bytes)
	dst = appendNumber(dst, `,"left_records":`, rn.reader.Remaining())
	if dst = appendNumber(dst, `,"failed":`, stats.Failed); stats.Failed > 0 {
		dst = recordjson.AppendText(append(dst, `,"first_failure":`...), stats.FirstFailure)
	}
	if stats.Mismatch != "" {
		dst = recordjson.AppendText(append(dst, `,"type_mismatch":`...), stats.Mismatch)
	}
	return append(dst, '}')
}

const logClosed, logMayBeTruncated = "Log-Closed", "Log-May-Be-Truncated"

// closed reports whether the response has the end of a closed stream.
func (rn *renderer) closed() bool {
	return rn.reader.Closed() && (rn.atAnyPosition || rn.reader.Remaining() == 0)
}

// appendStream appends the fields about the history of a key.
func (rn *renderer) appendStream(dst []byte) []byte {
	if rn.closed() {
		dst = append(dst, `,"closed":true`...)
	}
	if rn.reader.MayBeTruncated() {
		dst = append(dst, `,"may_be_truncated":true`...)
	}
	return dst
}

// skippedWarning names the offline partitions that a read by key has not searched.
func skippedWarning(reader *read.Reader) string {
	const named = 10
	skipped := reader.Skipped()
	if len(skipped) == 0 {
		return ""
	}
	return fmt.Sprintf("%d offline partitions were not searched, such as %v; the topic does not map the key to them, "+
		"but a writer may have chosen them", len(skipped), skipped[:min(len(skipped), named)])
}

// mismatch is the field type_mismatch of "search".
func (rn *renderer) mismatch() string {
	if !rn.search || rn.hideSearch {
		return ""
	}
	return rn.reader.SearchStats().Mismatch
}

// appendMissed appends the field "missed" if there are gaps.
func (rn *renderer) appendMissed(dst []byte, gaps []read.Gap) []byte {
	if len(gaps) == 0 {
		return dst
	}
	dst = append(dst, `,"missed":[`...)
	for _, gap := range gaps {
		dst = append(rn.appendGap(dst, gap), ',')
	}
	return append(dst[:len(dst)-1], ']')
}

func (rn *renderer) appendGap(dst []byte, gap read.Gap) []byte {
	dst = appendNumber(rn.openPartition(dst, gap.Topic, gap.Partition), `,"offset":`, gap.From)
	if gap.Damaged {
		dst = append(dst, `,"damaged":true`...)
	}
	dst = appendNumber(dst, `,"log_start_offset":`, gap.LogStart)
	if gap.RewoundFrom != 0 {
		dst = appendNumber(dst, `,"rewound_from":`, gap.RewoundFrom)
	}
	return append(dst, '}')
}

const (
	logMissed        = "Log-Missed"
	logMissedOmitted = "Log-Missed-Omitted"
	// maxMissedLines keeps the headers below the size that clients accept.
	maxMissedLines = 50
)

// addMissedHeaders reports gaps for formats whose body cannot hold them: one header line each,
// or one trailer line if the headers are already sent.
func (rn *renderer) addMissedHeaders(h http.Header, gaps []read.Gap, trailer bool) {
	line, omitted := logMissed, logMissedOmitted
	if trailer {
		line, omitted = http.TrailerPrefix+line, http.TrailerPrefix+omitted
	}
	for i, gap := range gaps {
		if len(h[line]) >= maxMissedLines {
			addToHeader(h, omitted, len(gaps)-i)
			break
		}
		h[line] = append(h[line], string(rn.appendGap(nil, gap)))
	}
}

// fitMissedHeaders omits Log-Missed lines until the headers fit, see response.HeaderRoom.
func fitMissedHeaders(r *http.Request, h http.Header) {
	lines := h[logMissed]
	keep := len(lines)
	for room := response.HeaderRoom(r, h); room < 0 && keep > 0; keep-- {
		room += response.HeaderLineBytes(logMissed, len(lines[keep-1]))
	}
	if keep < len(lines) {
		h[logMissed] = lines[:keep]
		addToHeader(h, logMissedOmitted, len(lines)-keep)
	}
}

func addToHeader(h http.Header, name string, n int) {
	before, _ := strconv.Atoi(h.Get(name)) // absent: 0
	h[name] = []string{strconv.Itoa(before + n)}
}
