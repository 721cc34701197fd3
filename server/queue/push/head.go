package push

import (
	"net/http"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxHeadBytes is Tomcat's default limit for the request line and all headers, and nginx's for one line.
	maxHeadBytes = 8 << 10
	// reservedHeadBytes is for the headers that differ between attempts, Content-Length and the counts of what
	// was omitted, which take up to 320 bytes, and for the headers that proxies add.
	reservedHeadBytes = 768
	// maxRecordHeaders leaves 20 lines for the other headers and 10 for proxies: Tomcat and Apache httpd accept 100.
	// Custom headers count toward it.
	maxRecordHeaders = 70
	// maxTracestateBytes is how much of a tracestate W3C Trace Context expects to be propagated.
	maxTracestateBytes = 512
)

// addBaggage sets the record's baggage, if it has any and it fits. A custom header of that name takes precedence.
func addBaggage(req *http.Request, baggage []record.HeaderKV) {
	if len(baggage) > 0 && req.Header["Baggage"] == nil && len("Baggage: \r\n")+len(baggage[0].Value) <= headRoom(req) {
		req.Header.Set("Baggage", string(baggage[0].Value))
	}
}

// describe completes a request's headers with those of its record, and returns how many of the record's
// key and headers do not fit. Every attempt omits the same ones.
func (s *Service) describe(req *http.Request, m *message) (omitted int) {
	h, p := req.Header, m.queue.Settings.Push
	if len(h.Get("Tracestate")) > maxTracestateBytes {
		delete(h, "Tracestate")
	}
	if s.o.DescribeWithin == nil {
		s.o.Describe(h, m.partition.Index, &m.Record, m.decoded)
	} else {
		s.o.DescribeWithin(h, m.partition.Index, &m.Record, m.decoded, headRoom(req)-len(p.ContentType), maxRecordHeaders-len(customHeaders(p)))
	}
	if recordType := h.Get("Content-Type"); recordType != "" { // a tombstone has no body, and so no type
		h.Set("Content-Type", contentType(p, recordType, m.Value))
	}
	if m.Key != nil && h["Log-Key"] == nil {
		omitted++
	}
	return omitted + len(m.Headers) - len(h["Log-Header"])
}

// headRoom returns how many more bytes of header lines a request may have.
func headRoom(req *http.Request) int {
	room := maxHeadBytes - reservedHeadBytes - len("POST  HTTP/1.1\r\nHost: \r\n\r\n") - len(req.URL.RequestURI()) - len(req.Host)
	for name, values := range req.Header {
		if name != "Webhook-Signature" && name != "Log-Delivery" && name != "Traceparent" { // these are reserved
			room -= len(name) + len(": \r\n") + len(values[0])
		}
	}
	return room
}
