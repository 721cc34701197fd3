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
	c.clientKey, errs[2] = textHeader(h, "Idempotency-Key", partition.MaxIdempotencyKey)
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
	case c.clientKey != "":
		return nil, problem.Errorf(problem.CodeInvalidProducer, "send Producer-* headers or an Idempotency-Key, not both")
	}
	sum := sha256.Sum256([]byte(scope + "\x00" + id))
	c.Producer = &producer{ID: [8]byte(sum[:])}
	c.Producer.Epoch, errs[0] = request.ParseDigits(headerEpoch, epoch[0], maxProducerNumber)
	c.Producer.Seq, errs[1] = request.ParseDigits(headerProducerSeq, seq[0], maxProducerNumber)
	return c, cmp.Or(errs[:]...)
}

func isJSON(contentType string) bool { return mediaType(contentType) == response.TypeJSON }

// setBody validates a body and counts its messages. A message of a JSON stream must fit max.message.bytes. Any other
// body is cut into parts that do.
func (c *change) setBody(t *target, body []byte, limits server.TopicLimits) error {
	// stateRoom is for the headers of the last record, which do not count toward max.message.bytes.
	const stateRoom = 32 << 10
	overhead := record.RecordSize([]byte(t.name), nil, nil) + len(logheader.ContentType) + len(c.Settings.ContentType) + 2
	most, room := limits.MaxMessageBytes-record.HeaderLen-overhead, min(partition.MaxDecidedBytes, limits.MaxDecompressed)-stateRoom
	c.content = content{body: body, partBytes: max(most, utf8.UTFMax)}
	if len(body) > 0 && isJSON(c.Settings.ContentType) {
		c.content = content{body: bytes.Trim(bytes.TrimPrefix(body, []byte("\ufeff")), " \t\r\n")}
		if !validJSON(c.body) {
			return problem.Errorf(problem.CodeInvalidJSON, "the body must be one JSON value in UTF-8; to append several messages, send them in an array")
		}
	}
	for message := range c.messages {
		c.count, c.size, c.cost = c.count+1, c.size+overhead+len(message), c.cost+len(t.name)+len(message)
		switch {
		case len(message) > most:
			return problem.RecordTooLarge("", "a message has %d bytes, but the topic's max.message.bytes leaves room for %d", len(message), max(most, 0))
		case c.size > room:
			return problem.RecordTooLarge("", "with the stream's name in each record, the first %d messages exceed %d bytes; send fewer in each request", c.count, room)
		}
	}
	return nil
}

// content is a valid body. It keeps no list of its messages, which could be far larger than the body.
type content struct {
	body       []byte
	partBytes  int // 0: the body is JSON
	count      int // of messages
	size, cost int // about how many bytes their records take, and how many count toward a quota
}

// messages yields the elements of a JSON array, any other JSON value, or the parts of another body. It keeps their bytes.
func (c *content) messages(yield func([]byte) bool) {
	body := c.body
	for c.partBytes > 0 && len(body) > 0 {
		n := min(len(body), c.partBytes)
		for back := 1; back < utf8.UTFMax && n < len(body) && !utf8.RuneStart(body[n]); back++ {
			n-- // Consumers can then decode each record of a text.
		}
		if !yield(body[:n]) {
			return
		}
		body = body[n:]
	}
	if len(body) > 0 && body[0] != '[' {
		yield(body)
		return
	}
	for i := jsonscan.Space(body, min(1, len(body))); i < len(body)-1; {
		end := jsonscan.Value(body, i)
		if !yield(body[i:end]) {
			return
		}
		i = jsonscan.Space(body, jsonscan.Space(body, end)+1)
	}
}

func validJSON(text []byte) bool {
	end := jsonscan.Value(text, jsonscan.Space(text, 0))
	return end > 0 && jsonscan.Space(text, end) == len(text) && utf8.Valid(text)
}
