package durablestreams

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/jsonscan"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// The protocol's headers, in the form of http.CanonicalHeaderKey.
const (
	headerTTL         = "Stream-Ttl"
	headerExpiresAt   = "Stream-Expires-At"
	headerClosed      = "Stream-Closed"
	headerSeq         = "Stream-Seq"
	headerNextOffset  = "Stream-Next-Offset"
	headerUpToDate    = "Stream-Up-To-Date"
	headerCursor      = "Stream-Cursor"
	headerProducerID  = "Producer-Id"
	headerEpoch       = "Producer-Epoch"
	headerProducerSeq = "Producer-Seq"
)

const (
	maxTTL            = 100 * 365 * 24 * 3600 // in seconds
	maxProducerNumber = 1<<53 - 1
	maxHeaderBytes    = 255 // of Stream-Seq, Producer-Id and Idempotency-Key
)

// textHeader returns a header that may be absent, but not empty or repeated.
func textHeader(h http.Header, name string, limit int) (string, error) {
	switch lines := h[name]; {
	case lines == nil:
		return "", nil
	case len(lines) > 1 || !request.IsPlainText(lines[0], limit):
		return "", problem.InvalidParameter(name, "expected one value of 1 to %d bytes of UTF-8", limit)
	default:
		return lines[0], nil
	}
}

func closes(h http.Header) bool { return strings.EqualFold(h.Get(headerClosed), "true") }

// parseCreate reads the headers of a PUT.
func parseCreate(h http.Header) (*change, error) {
	for _, name := range [...]string{"Stream-Forked-From", "Stream-Fork-Offset", "Stream-Fork-Sub-Offset"} {
		if h[name] != nil {
			return nil, problem.Errorf(problem.CodeNotImplemented, "forks are not supported; create a stream without %s, and copy the messages", name)
		}
	}
	contentType, err1 := textHeader(h, "Content-Type", logheader.MaxMediaType)
	ttl, err2 := textHeader(h, headerTTL, maxHeaderBytes)
	expiresAt, err3 := textHeader(h, headerExpiresAt, maxHeaderBytes)
	c := &change{Action: creating, Close: closes(h), Settings: settings{ContentType: cmp.Or(contentType, response.TypeOctetStream), TTL: noTTL}}
	switch err := cmp.Or(err1, err2, err3); {
	case err != nil:
		return nil, err
	case ttl != "" && expiresAt != "":
		return nil, problem.InvalidParameter("Stream-TTL", "conflicts with %s; send only one of them", headerExpiresAt)
	case ttl != "":
		c.Settings.TTL, err = request.ParseDigits("Stream-TTL", ttl, maxTTL)
		if err == nil && strconv.FormatInt(c.Settings.TTL, 10) != ttl {
			err = problem.InvalidParameter("Stream-TTL", "expected seconds without leading zeros, got %s", problem.Quote(ttl))
		}
		return c, err
	case expiresAt != "":
		at, err := time.Parse(time.RFC3339, strings.ToUpper(strings.Replace(expiresAt, " ", "T", 1)))
		if err != nil {
			return nil, problem.InvalidParameter(headerExpiresAt, "expected a time with a zone, such as 2027-01-31T12:00:00Z, got %s", problem.Quote(expiresAt))
		}
		c.Settings.ExpiresAt = max(at.UnixMilli(), 1)
	}
	return c, nil
}

// parseAppend reads the headers of a POST. scope separates the producers of different users.
func parseAppend(h http.Header, hasBody bool, scope string) (*change, error) {
	c := &change{Close: closes(h)}
	var id string
	var errs [4]error
	if hasBody {
		c.Settings.ContentType, errs[0] = textHeader(h, "Content-Type", logheader.MaxMediaType)
	}
	c.Seq, errs[1] = textHeader(h, headerSeq, maxHeaderBytes)
	c.IdempotencyKey, errs[2] = textHeader(h, "Idempotency-Key", partition.MaxIdempotencyKey)
	id, errs[3] = textHeader(h, headerProducerID, maxHeaderBytes)
	epoch, seq := h[headerEpoch], h[headerProducerSeq]
	switch err := cmp.Or(errs[:]...); {
	case err != nil:
		return nil, err
	case !hasBody && !c.Close:
		return nil, problem.Errorf(problem.CodeBadRequest, "the body is empty; send a message, or %s: true to close the stream", headerClosed)
	case hasBody && c.Settings.ContentType == "":
		return nil, problem.InvalidParameter("Content-Type", "is required, and must be the type of the stream")
	case id == "" && epoch == nil && seq == nil:
		return c, nil
	case id == "" || len(epoch) != 1 || len(seq) != 1:
		return nil, problem.Errorf(problem.CodeInvalidProducer, "send Producer-Id, Producer-Epoch and Producer-Seq together, once each")
	case c.IdempotencyKey != "":
		return nil, problem.Errorf(problem.CodeInvalidProducer, "send Producer-* headers or an Idempotency-Key, not both")
	}
	sum := sha256.Sum256([]byte(scope + "\x00" + id))
	c.Producer = &producer{ID: [8]byte(sum[:])}
	c.Producer.Epoch, errs[0] = request.ParseDigits(headerEpoch, epoch[0], maxProducerNumber)
	c.Producer.Seq, errs[1] = request.ParseDigits(headerProducerSeq, seq[0], maxProducerNumber)
	return c, cmp.Or(errs[:]...)
}

func isJSON(contentType string) bool { return mediaType(contentType) == response.TypeJSON }

// split sets the messages of a change, and returns about how many bytes their records take. A message of a JSON
// stream must fit max.message.bytes. Any other body is cut into parts that do.
func (c *change) split(t *target, body []byte, limits server.TopicLimits) (size int, err error) {
	// stateRoom is for the headers of the last record, which do not count toward max.message.bytes.
	const stateRoom = 32 << 10
	overhead := record.RecordSize([]byte(t.name), nil, nil) + len(logheader.ContentType) + len(c.Settings.ContentType) + 2
	most, room := limits.MaxMessageBytes-record.HeaderLen-overhead, min(partition.MaxDecidedBytes, limits.MaxDecompressed)-stateRoom
	add := func(message []byte) error {
		size += overhead + len(message)
		c.messages = append(c.messages, message)
		switch {
		case len(message) > most:
			return problem.RecordTooLarge("", "a message has %d bytes, but the topic's max.message.bytes leaves room for %d", len(message), max(most, 0))
		case size > room:
			return problem.RecordTooLarge("", "with the stream's name in each record, the first %d messages exceed %d bytes; send fewer in each request", len(c.messages), room)
		}
		return nil
	}
	c.body = body
	if len(body) > 0 && isJSON(c.Settings.ContentType) {
		err = splitJSON(body, add)
		return size, err
	}
	for len(body) > 0 && err == nil {
		n := min(len(body), max(most, utf8.UTFMax))
		for back := 1; back < utf8.UTFMax && n < len(body) && !utf8.RuneStart(body[n]); back++ {
			n-- // An event of a text stream must not end within a character.
		}
		err, body = add(body[:n]), body[n:]
	}
	return size, err
}

// splitJSON passes the elements of an array, or any other value, to add. It keeps their bytes.
func splitJSON(body []byte, add func([]byte) error) error {
	body = bytes.Trim(bytes.TrimPrefix(body, []byte("\ufeff")), " \t\r\n")
	if !validJSON(body) {
		return problem.Errorf(problem.CodeInvalidJSON, "the body must be one JSON value in UTF-8; to append several messages, send them in an array")
	}
	if body[0] != '[' {
		return add(body)
	}
	for i := jsonscan.Space(body, 1); i < len(body)-1; {
		end := jsonscan.Value(body, i)
		if err := add(body[i:end]); err != nil {
			return err
		}
		i = jsonscan.Space(body, jsonscan.Space(body, end)+1)
	}
	return nil
}

func validJSON(text []byte) bool {
	end := jsonscan.Value(text, jsonscan.Space(text, 0))
	return end > 0 && jsonscan.Space(text, end) == len(text) && utf8.Valid(text)
}
