package response

import (
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// Format is the encoding of a response with records.
type Format uint8

// The formats.
const (
	JSON        Format = iota // one page
	NDJSON                    // one record per line
	SSE                       // server-sent events, live
	RecordBatch               // record batches as stored
	Value                     // values, each followed by a newline
	Messages                  // server-sent events, one for each record
	Records                   // NDJSON without control lines
	CSV                       // a header, and one row per record
)

// Media types.
const (
	TypeJSON        = "application/json"
	TypeNDJSON      = "application/x-ndjson"
	TypeText        = "text/plain"
	TypeCSV         = "text/csv"
	TypeOctetStream = "application/octet-stream"
	TypeSSE         = "text/event-stream"
	TypeRecordBatch = "application/vnd.kafka.recordbatch.v2"

	// typeSSEUTF8 names the charset because generic clients decode text/* as Latin-1 without one.
	typeSSEUTF8 = TypeSSE + "; charset=utf-8"
)

// WarningHeader has a warning for which the body of a response has no place.
const WarningHeader = "Log-Warning"

// Sandbox is the Content-Security-Policy that keeps a record that is opened in a browser from running scripts in the console's origin.
const Sandbox = "default-src 'none'; style-src 'unsafe-inline'; sandbox"

// formatNames are the values of the query parameter format, by format.
var formatNames = [...]string{"json", "ndjson", "sse", "recordbatch", "value", "messages", "records", "csv"}

// mediaTypes are the Content-Types of the formats.
var mediaTypes = [...]string{TypeJSON, TypeNDJSON, typeSSEUTF8, TypeRecordBatch, TypeOctetStream, typeSSEUTF8, TypeNDJSON, TypeCSV + "; charset=utf-8"}

// String returns the format's value of the query parameter format.
func (f Format) String() string    { return formatNames[f] }
func (f Format) mediaType() string { return mediaTypes[f] }

// IsEventStream reports whether the format uses server-sent events.
func (f Format) IsEventStream() bool { return f == SSE || f == Messages }

// IsBare reports whether the format is a stream without control messages.
func (f Format) IsBare() bool { return f == Value || f == Records || f == CSV }

// ETagSuffix distinguishes the ETags of the formats of one URL.
func (f Format) ETagSuffix() string {
	if f == JSON {
		return ""
	}
	return "." + f.String()
}

// ParseFormat parses the query parameter format.
func ParseFormat(v string) (Format, error) {
	for i, name := range formatNames {
		if v == name {
			return Format(i), nil
		}
	}
	return 0, problem.InvalidParameter("format", "expected one of %s, got %s", strings.Join(formatNames[:], ", "), problem.Quote(v))
}

// accepted are the media types that Accept is matched against. On equal weight the earlier one wins.
var accepted = [...]struct {
	name string
	Format
}{
	{TypeJSON, JSON},
	{TypeNDJSON, NDJSON},
	{"application/ndjson", NDJSON},
	{"application/jsonl", NDJSON},
	{TypeSSE, SSE},
	{TypeRecordBatch, RecordBatch},
	{TypeOctetStream, Value},
}

// Negotiate picks the format that the Accept lines of a request prefer
// (RFC 9110, 12.5.1): the most specific range that matches a type gives its
// weight, and the type of the highest weight wins. Values without a "/" are
// ignored. A request without any range gets JSON.
func Negotiate(lines []string) (Format, error) {
	if len(lines) == 0 || len(lines) == 1 && (lines[0] == "*/*" || lines[0] == TypeJSON) {
		return JSON, nil
	}
	best, bestQ, ranges := JSON, 0.0, false
	for _, a := range accepted {
		q, specific := 0.0, -1
		for _, line := range lines {
			for part := range strings.SplitSeq(line, ",") {
				name, params, _ := strings.Cut(part, ";")
				name = strings.ToLower(strings.TrimSpace(name))
				ranges = ranges || strings.Contains(name, "/")
				if s := matchRange(name, a.name); s > specific {
					specific, q = s, acceptWeight(params)
				}
			}
		}
		// */* alone must not choose a format that only programs can read.
		if q > bestQ && (specific > 0 || a.Format == JSON) {
			best, bestQ = a.Format, q
		}
	}
	if bestQ == 0 && ranges {
		return 0, problem.Errorf(problem.CodeNotAcceptable, "Accept: the supported response types are %s, %s, %s, %s and %s",
			TypeJSON, TypeNDJSON, TypeSSE, TypeRecordBatch, TypeOctetStream)
	}
	return best, nil
}

// matchRange returns how specifically a media range matches a type, or -1 if it does not.
func matchRange(r, name string) int {
	switch {
	case r == name:
		return 2
	case r == "*/*":
		return 0
	case strings.HasSuffix(r, "/*") && strings.HasPrefix(name, r[:len(r)-1]):
		return 1
	}
	return -1
}

// acceptWeight reads q among the parameters of a range; 1 when absent, 0 when
// malformed.
func acceptWeight(params string) float64 {
	for p := range strings.SplitSeq(params, ";") {
		name, v, found := strings.Cut(p, "=")
		if !found || !strings.EqualFold(strings.TrimSpace(name), "q") {
			continue
		}
		q, err := strconv.ParseFloat(strings.TrimSpace(v), 64)
		if err != nil || !(q >= 0 && q <= 1) {
			return 0
		}
		return q
	}
	return 1
}
