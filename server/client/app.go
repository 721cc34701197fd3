package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// forever is the retry time of followers, consumers and workers.
const forever time.Duration = math.MaxInt64

var (
	// ErrArgument means that a call was rejected before any request.
	ErrArgument = errors.New("invalid argument")
	// ErrUnknownOutcome accompanies the error of a write that may have been stored.
	ErrUnknownOutcome = errors.New("the write may have been stored")
)

// AppOptions configure an [App]. The zero value is ready.
type AppOptions struct {
	// RetryFor limits a call with all its attempts, of which each gets at most half. The default is a minute, so lower
	// it for calls in a web request. Followers, consumers, workers and waits for a job retry for as long as they run.
	RetryFor time.Duration
	// OnError gets the errors that no call returns, such as those of handlers and of requests that are retried in the
	// background. It is called concurrently. The default logs them with package slog.
	OnError func(error)
	// Marshal converts values other than strings and bytes to JSON. The default is [json.Marshal].
	Marshal func(any) ([]byte, error)
	// TracerProvider creates the spans. The default is OpenTelemetry's global one.
	TracerProvider trace.TracerProvider
	// NoTracing creates no spans and passes on no trace context.
	NoTracing bool
}

// App is an application's access to a cluster. Its calls retry temporary errors at each of the client's addresses in
// turn, and store each record once. It and its handles are safe for concurrent use.
type App struct {
	client     *Client
	options    AppOptions
	tracer     tracer
	calls      *Retrier  // limited by the call's context
	background *Retrier  // reports to OnError
	reported   *sync.Map // the ids of reportOnce
}

// NewApp returns an App that uses c. [Open] takes the address and credentials from the environment instead.
func NewApp(c *Client, o AppOptions) *App {
	o.RetryFor = min(cmp.Or(max(o.RetryFor, 0), time.Minute), DeduplicationTime)
	if o.OnError == nil {
		o.OnError = func(err error) { slog.Warn("chronik client", "error", err) }
	}
	if o.Marshal == nil {
		o.Marshal = json.Marshal
	}
	return &App{
		reported: new(sync.Map),
		client:   c, options: o, tracer: newTracer(o),
		calls:      &Retrier{Client: c, For: forever, strictTLS: true},
		background: &Retrier{Client: c, For: forever, strictTLS: true, Observer: errorObserver(o.OnError)},
	}
}

// Client returns the client for single requests, which has the administrative operations.
func (a *App) Client() *Client { return a.client }

// Close ends idle connections. Close producers and stop workers first.
func (a *App) Close() { a.client.Close() }

// Retry calls try as [Retrier.Do] does, for at most RetryFor. Use it for methods of [Client] that are safe to repeat.
func (a *App) Retry(ctx context.Context, try func(context.Context) error) error {
	return a.retryLong(ctx, 0, try)
}

// retryLong is Retry for a request that a healthy node may hold for the time wait.
func (a *App) retryLong(ctx context.Context, wait time.Duration, try func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, wait+a.options.RetryFor)
	defer cancel()
	var last error
	err := a.calls.Do(limited, func(ctx context.Context) error {
		at := a.client.Server()
		attempt, cancel := context.WithTimeout(ctx, wait+a.attemptTime())
		defer cancel()
		err := try(attempt)
		if last == nil || ctx.Err() == nil { // An interrupted attempt says less than the one before it.
			last = err
		}
		if errors.Is(err, context.DeadlineExceeded) { // Calls with short deadlines must also leave a node that hangs.
			a.client.nodes.skip(at)
		}
		return err
	})
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%w after %v: %w", ErrGaveUp, wait+a.options.RetryFor, last)
	}
	return err
}

func (a *App) attemptTime() time.Duration { return min(a.options.RetryFor/2, tryTime) }

// retried is App.Retry for a request with a result.
func retried[T any](ctx context.Context, a *App, try func(context.Context) (T, error)) (out T, err error) {
	err = a.Retry(ctx, func(ctx context.Context) (err error) {
		out, err = try(ctx)
		return err
	})
	return out, err
}

// write retries one idempotent write in a span.
func (a *App) write(ctx context.Context, topic string, header http.Header, method, path string, body []byte, out any) error {
	ctx, span := a.tracer.startSend(a.withWriteWarnings(ctx, topic), topic)
	setTraceHeaders(ctx, header)
	unknown := false
	err := a.Retry(ctx, func(ctx context.Context) error {
		err := a.client.exchange(ctx, method, path, header.Clone(), bytes.NewReader(body), out)
		unknown = unknown || mayBeApplied(err)
		return err
	})
	if err != nil && unknown {
		err = withUnknownOutcome(err)
	}
	endWriteSpan(span, err)
	return err
}

// idempotent returns the headers of a new write. The default key is random.
func idempotent(key string) (http.Header, error) {
	if !isHeaderText(key) {
		return nil, fmt.Errorf("%w: the idempotency key %q has a control character", ErrArgument, key)
	}
	return http.Header{"Idempotency-Key": {cmp.Or(key, rand.Text())}}, nil
}

// isHeaderText reports whether net/http sends the value. Its own error would be retried like one of the network.
func isHeaderText(value string) bool {
	return !bytes.ContainsFunc([]byte(value), func(r rune) bool { return r < ' ' || r == 0x7f })
}

func mayBeApplied(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Outcome == "unknown" || p.Outcome == "" && p.Status >= http.StatusInternalServerError
	}
	return err != nil && isUnavailable(err) && !errors.Is(err, ErrNoNode)
}

// withUnknownOutcome marks the last error of a write, which says nothing about earlier attempts.
func withUnknownOutcome(err error) error { return fmt.Errorf("%w; %w", err, ErrUnknownOutcome) }

// EnsureSchedule creates a schedule that writes m, or replaces its settings. spec needs Cron and Topic.
func (a *App) EnsureSchedule(ctx context.Context, name string, spec ScheduleSpec, m Message) (Schedule, error) {
	if spec.Record != nil || m.Delay != 0 || !m.DeliverAt.IsZero() || !m.Timestamp.IsZero() {
		return Schedule{}, fmt.Errorf("%w: a schedule takes its record from the message, which cannot have a time", ErrArgument)
	}
	spec.Topic, m.ContentType = cmp.Or(spec.Topic, m.Topic), m.contentType()
	e, err := a.entry(spec.Topic, m)
	if err != nil {
		return Schedule{}, err
	}
	spec.Record = &ScheduleRecord{OutRecord: *e.OutRecord, Partition: m.Partition}
	return retried(ctx, a, func(ctx context.Context) (Schedule, error) { return a.client.PutSchedule(ctx, name, spec) })
}

// Transact writes all messages or none. Each must name its Topic.
func (a *App) Transact(ctx context.Context, b Batch) ([]RecordPlace, error) {
	if b.TTL != 0 || b.Close {
		return nil, fmt.Errorf("%w: a transaction cannot have a TTL or close a stream", ErrArgument)
	}
	header, err := idempotent(b.IdempotencyKey)
	if err != nil || len(b.Messages) == 0 {
		return nil, err
	}
	header.Set("Content-Type", "application/json")
	entries, topic := make([]entry, len(b.Messages)), b.Messages[0].Topic
	for i, m := range b.Messages {
		e, err := a.entry(m.Topic, m)
		if err != nil {
			return nil, fmt.Errorf("message %d: %w", i, err)
		}
		e.message.fields = appendString(append(e.message.fields, `,"topic":`...), m.Topic)
		entries[i] = e
		if m.Topic != topic {
			topic = ""
		}
	}
	var response struct{ Records []RecordPlace }
	err = a.write(ctx, topic, header, http.MethodPost, Path("transactions"), appendEntries(nil, "produce", entries), &response)
	return response.Records, err
}
