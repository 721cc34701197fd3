package kafka

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/storage/binread"
)

// In each unsupportedPeriod, the log gets one line for each of the first maxUnsupported distinct requests.
// A client that retries in a loop thus does not hide the others.
const (
	unsupportedPeriod = time.Minute
	maxUnsupported    = 20
)

// unsupportedRequest is what distinguishes the lines about unsupported requests.
type unsupportedRequest struct {
	key, version int16
	clientID     string
}

// unsupportedLog limits the lines about unsupported requests. The zero value is ready.
type unsupportedLog struct {
	mu     sync.Mutex
	since  time.Time
	logged seenSet[unsupportedRequest]
}

func (l *unsupportedLog) allow(now time.Time, r unsupportedRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.since) >= unsupportedPeriod {
		l.since, l.logged = now, seenSet[unsupportedRequest]{}
	}
	return len(l.logged) < maxUnsupported && !l.logged.repeats(r)
}

// warnUnsupported logs a request whose API or version the node does not serve. Its client sees only a closed connection.
func (c *conn) warnUnsupported(call *call) {
	header := reader{binread.New(call.frame.b[8:])}
	r := unsupportedRequest{call.frame.key, call.version, fmt.Sprintf("%.128s", header.nullableString(false))}
	if !c.k.unsupported.allow(call.received, r) {
		return
	}
	supported := "none"
	if call.api != nil {
		supported = fmt.Sprintf("%d-%d", call.api.min, call.api.max)
	}
	c.k.log.Warn("closed the connection of a Kafka client that sent an unsupported request", "api", kmsg.NameForKey(r.key),
		"api_key", r.key, "version", r.version, "supported_versions", supported, "client_id", r.clientID, "client", c.nc.RemoteAddr().String())
}
