package kafka

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/storage/binread"
)

// call holds the state of one request until its response has been sent.
type call struct {
	frame        *frame
	api          *api
	version      int16
	correlation  int32
	clientID     string
	received     time.Time
	req          kmsg.Request     // nil if the API's begin function decodes the body
	produce      *produce         // set for a Produce request, once its batches are dispatched
	lastDecision *decision        // the authorization cache of the reader or writer goroutine; nil without Security
	login        *loginResponse   // the response to a SASL request, prepared by the reader goroutine
	throttleTime time.Duration    // the throttle time to report to the client
	denied       *permissionError // the last permission denial that was sent to the audit log
	recorded     bool             // a denial, enforced or not, has been sent to the audit log
	tally        *auth.Tally      // detects repeated denials within the request; nil until the first denial
	// rejected is set if a quota rejected some item of the request. served is set if some item was executed.
	rejected, served bool
	// unsupported is set for an unsupported version of ApiVersions, whose body is not decoded.
	unsupported bool
	// span is the trace span of the request or of one of its batches, if there is one.
	span trace.SpanContext
}

// receive parses a request's header. It then decodes the body, or passes it to the API's begin function.
func (c *conn) receive(f *frame) (*call, error) {
	call := &call{frame: f, received: time.Now()}
	key, version := f.key, int16(binary.BigEndian.Uint16(f.b[2:]))
	call.version, call.correlation = version, int32(binary.BigEndian.Uint32(f.b[4:]))
	call.api = c.k.find(key)
	switch {
	case call.api == nil:
		c.warnUnsupported(call)
		return nil, fmt.Errorf("%w: unknown key %d", errProtocol, key)
	case version >= call.api.min && version <= call.api.max:
	case key == keyApiVersions:
		call.version, call.unsupported = 0, true
		return call, nil
	default:
		c.warnUnsupported(call)
		return nil, fmt.Errorf("%w: %s version %d is not supported", errProtocol, call.api.name, version)
	}
	if p := c.client; p != nil {
		call.lastDecision = &p.writerDecision
		if call.api.begin != nil {
			call.lastDecision = &p.readerDecision
		}
		if key == keyHeartbeat || key == keyConsumerHeartbeat || key == keyShareHeartbeat {
			p.member.Store(true)
		}
	}
	r := reader{binread.New(f.b[8:])}
	call.clientID = r.nullableString(false)
	if version >= call.api.flexible {
		r.tags()
	}
	if r.Failed() {
		return nil, fmt.Errorf("%w: the header of %s is truncated", errProtocol, call.api.name)
	}
	if call.api.begin != nil {
		return call, call.api.begin(c, call, r.Rest())
	}
	call.req = kmsg.RequestForKey(key)
	call.req.SetVersion(version)
	if err := f.decode(func() error { return call.req.ReadFrom(r.Rest()) }); err != nil {
		return nil, fmt.Errorf("%w: %s version %d: %w", errProtocol, call.api.name, version, err)
	}
	return call, nil
}

// plain wraps a function that returns a kmsg.Response in a handlerFunc. The wrapper sets the response's throttle time
// and encodes the response.
func plain[R kmsg.Request](handle func(*Listener, context.Context, *call, R) kmsg.Response) handlerFunc {
	return func(ctx context.Context, c *call, out *output) error {
		resp := handle(c.frame.c.k, ctx, c, c.req.(R))
		resp.SetVersion(c.version)
		if millis := c.throttle(); millis > 0 {
			if throttled, ok := resp.(kmsg.SetThrottleResponse); ok { // DescribeQuorum has no throttle time field
				throttled.SetThrottle(millis)
			}
		}
		out.buf = resp.AppendTo(out.buf)
		return nil
	}
}

// withRequestTimeout derives a context with the timeout that a request specifies, at most maxTimeout.
func withRequestTimeout(ctx context.Context, millis int32) (context.Context, context.CancelFunc) {
	d := time.Duration(max(millis, 0)) * time.Millisecond
	return context.WithTimeout(ctx, min(d, maxTimeout))
}

// allocateTimeout limits the wait for a producer id, because InitProducerId has no timeout field.
const allocateTimeout = 30 * time.Second

// maxTimeout is the upper limit for timeouts that clients specify.
const maxTimeout = 5 * time.Minute

// seenSet detects duplicate entries in a request. A small entry can have a large result, so a client could inflate the
// response by repeating the entry. Handlers skip duplicates to prevent that.
type seenSet[K comparable] map[K]struct{}

func (o seenSet[K]) repeats(k K) bool {
	_, seen := o[k]
	o[k] = struct{}{}
	return seen
}
