package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/when"
)

// QueueFlags are the settings that "queue create" and "queue alter" share. The node checks their ranges.
type QueueFlags struct {
	From              nonEmpty     `name:"from" placeholder:"WHERE" help:"Where to start in a topic: earliest, latest, or a time (in your time zone unless it includes one)."`
	StateFrom         nonEmpty     `name:"state-from" placeholder:"QUEUE" help:"Start in each added topic with a copy of this queue's state, so that its finished jobs are not repeated."`
	Lock              milliseconds `name:"lock" placeholder:"DURATION" help:"How long a worker holds a record unless it renews the lock."`
	Timeout           milliseconds `name:"timeout" xor:"timeout" placeholder:"DURATION" help:"Time limit of each delivery to a worker, after which it has failed."`
	MaxAge            milliseconds `name:"max-age" xor:"max-age" placeholder:"DURATION" help:"Do not deliver a job later than this after it became due."`
	MaxDeliveries     count        `name:"max-deliveries" placeholder:"N" help:"Number of deliveries after which a failing record is dead."`
	MaxLocked         count        `name:"max-locked" placeholder:"N" help:"Limit of locked records in each partition."`
	Backoff           backoff      `name:"backoff" placeholder:"DURATION,..." help:"Delays after the first, second and later failures, or none. The last one repeats."`
	DeadLetterTopic   nonEmpty     `name:"dead-letter-topic" xor:"dead-letters" placeholder:"TOPIC" help:"Topic to copy dead records to."`
	NoDeadLetters     bool         `name:"no-dead-letter-topic" xor:"dead-letters" help:"Do not copy dead records to a topic."`
	Ordering          nonEmpty     `name:"ordering" placeholder:"none|key" help:"With key, a record is delivered only after earlier records with its key are done or dead."`
	Priority          nonEmpty     `name:"priority" xor:"priority" placeholder:"none|topics" help:"With topics, the jobs of an earlier --topic are delivered first."`
	LatestPerKey      bool         `name:"latest-per-key" xor:"latest-per-key" help:"Skip a waiting or delayed job once its key has a later job."`
	ResultTTL         milliseconds `name:"result-ttl" xor:"result-ttl" placeholder:"DURATION" help:"Keep the result of each accepted job for this long."`
	Where             nonEmpty     `name:"where" short:"w" xor:"where" placeholder:"EXPRESSION" help:"Deliver only records that match this CEL expression, such as 'json.total > 6000'."`
	RateLimit         rateLimit    `name:"rate-limit" xor:"rate-limit" placeholder:"N/DURATION" help:"Limit of deliveries in the whole cluster, including retries, such as 10/s or 100/1m."`
	PushURL           nonEmpty     `name:"push-url" placeholder:"URL" help:"Send each record to this URL. The nodes must allow it with --push-allow."`
	PushConcurrency   count        `name:"push-concurrency" placeholder:"N" help:"Limit of push requests in flight from each node."`
	PushTimeout       milliseconds `name:"push-timeout" placeholder:"DURATION" help:"Timeout of a push request."`
	PushContentType   nonEmpty     `name:"push-content-type" placeholder:"auto|record|TYPE" help:"Content-Type of push requests: auto detects JSON, record uses only the record's content-type header, and a media type applies to all."`
	Decode            bool         `name:"decode" xor:"decode" help:"Push Avro, Protobuf and JSON Schema records as JSON."`
	AuthorizationFile nonEmpty     `name:"push-authorization-file" xor:"authorization" placeholder:"FILE" help:"File containing the value of the Authorization header for push requests. Use - for stdin."`
	PushHeaders       []string     `name:"push-header" sep:"none" placeholder:"HEADER" help:"Add a header to push requests, as 'Name: value'. Repeatable. For a secret value, use --push-header-file."`
	PushHeaderFile    nonEmpty     `name:"push-header-file" placeholder:"FILE" help:"File containing one such header on each line. Use - for stdin."`
	PushSecretFile    nonEmpty     `name:"push-secret-file" xor:"secret" placeholder:"FILE" help:"File containing the signing secret: whsec_ and the base64 of 24 to 64 bytes. Use - for stdin."`
}

// spec returns the settings that were given.
func (f *QueueFlags) spec(stdin io.Reader, removedHeaders []string) (client.QueueSpec, error) {
	spec := client.QueueSpec{
		From: string(f.From), LockMs: int64(f.Lock), MaxDeliveries: int(f.MaxDeliveries), MaxLocked: int(f.MaxLocked), BackoffMs: f.Backoff,
		DeadLetterTopic: string(f.DeadLetterTopic), NoDeadLetters: f.NoDeadLetters, Ordering: string(f.Ordering), Where: string(f.Where),
		TimeoutMs: int64(f.Timeout), MaxAgeMs: int64(f.MaxAge), StateFrom: string(f.StateFrom),
		Priority: string(f.Priority), LatestPerKey: f.LatestPerKey, ResultTTLMs: int64(f.ResultTTL),
	}
	if f.RateLimit.Deliveries > 0 {
		spec.RateLimit = new(client.RateLimit(f.RateLimit))
	}
	if f.Ordering != "" && f.Ordering != "none" && f.Ordering != "key" {
		return spec, usagef("--ordering %q: use none or key", f.Ordering)
	}
	if f.Priority != "" && f.Priority != "none" && f.Priority != "topics" {
		return spec, usagef("--priority %q: use none or topics", f.Priority)
	}
	if f.From != "" && f.From != "earliest" && f.From != "latest" {
		t, err := when.Parse(spec.From, time.Now())
		if err != nil {
			return spec, usagef("--from %q: use earliest, latest, or a time such as 2026-01-31T12:00:00Z; %v", f.From, err)
		}
		spec.From = t.UTC().Format(time.RFC3339Nano)
	}
	push, err := f.pushSpec(stdin, removedHeaders)
	if push != (client.PushSpec{}) {
		spec.Push = &push
	}
	return spec, err
}

// rateLimit is a flag such as 100/1m, 10/s or 10, which is per second. It is zero if the flag is not given.
type rateLimit client.RateLimit

// UnmarshalText is called by kong.
func (r *rateLimit) UnmarshalText(text []byte) error {
	number, period, hasPeriod := strings.Cut(strings.ToLower(string(text)), "/")
	if period = textinput.Trim(period); !hasPeriod {
		period = "1s"
	} else if !strings.ContainsAny(period, "0123456789") {
		period = "1" + period
	}
	if i := strings.LastIndexAny(period, "0123456789") + 1; i > 0 {
		period = period[:i] + unitSymbol(textinput.Trim(period[i:]))
	}
	n, err := strconv.ParseInt(textinput.Trim(number), 10, 32)
	d, periodErr := config.ParseSpan(period)
	if err != nil || n < 1 || periodErr != nil || d < time.Millisecond {
		return fmt.Errorf("%q: use a positive number of deliveries and a period, such as 10/s or 100/1m", text)
	}
	*r = rateLimit{Deliveries: int(n), PeriodMs: d.Milliseconds()}
	return nil
}

// unitSymbol converts a unit of time such as "min" or "hours" to its symbol, and returns other text unchanged.
func unitSymbol(unit string) string {
	switch strings.TrimSuffix(unit, "s") {
	case "sec", "second", "min", "minute", "hr", "hour", "day":
		return unit[:1]
	}
	return unit
}

// String returns the limit as people write it: 100/1m, not 100/1m0s.
func (r rateLimit) String() string {
	period := milliseconds(r.PeriodMs).duration().String()
	return fmt.Sprintf("%d/%s", r.Deliveries, strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(period))
}

// milliseconds is a flag that takes a duration of at least 1ms. It is 0 if the flag is not given.
type milliseconds int64

// Decode is called by kong.
func (m *milliseconds) Decode(ctx *kong.DecodeContext) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := config.ParseSpan(text)
	if err == nil && d < time.Millisecond {
		err = fmt.Errorf("must be at least 1ms, got %s", text)
	}
	*m = milliseconds(d.Milliseconds())
	return err
}

func (m milliseconds) duration() time.Duration { return time.Duration(m) * time.Millisecond }

// backoff is a list of delays in milliseconds. It is nil if the flag is not given, and empty for "none".
type backoff []int64

// Decode is called by kong.
func (b *backoff) Decode(ctx *kong.DecodeContext) error {
	var text string
	if err := ctx.Scan.PopValueInto("durations", &text); err != nil {
		return err
	}
	if *b == nil {
		*b = backoff{}
	}
	if text == "none" {
		return nil
	}
	for item := range strings.SplitSeq(text, ",") {
		d, err := config.ParseSpan(item)
		if err != nil || d < 0 {
			return fmt.Errorf("%q: use durations such as 1s,10s,5m, or none", text)
		}
		*b = append(*b, d.Milliseconds())
	}
	return nil
}
