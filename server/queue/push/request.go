package push

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"go.opentelemetry.io/otel/propagation"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push/internal/breaker"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// message is a locked record that is being sent.
type message struct {
	queue       *queue.Queue
	credentials credentials // of queue
	partition   *partition
	queue.Delivery
	decoded schema.Decoded // zero unless the queue decodes; its JSON has replaced Value
	accept  queue.Outcome  // set by send, with the result if the queue keeps results
}

// id returns the webhook-id, which is the same for every attempt on every node. The timestamp
// distinguishes the records that get the same offset before and after a restore.
func (m *message) id() string {
	b := make([]byte, 0, 80)
	b = append(append(b, m.queue.ID[:]...), m.partition.TopicID[:]...)
	for _, n := range [...]int64{int64(m.partition.Index), m.Offset, m.Timestamp, int64(m.Generation), int64(m.Redrives)} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	if takeover := m.partition.takeovers.Before(m.partition.Index, m.Offset); takeover != 0 { // a producer can choose the timestamp
		b = binary.BigEndian.AppendUint64(b, uint64(takeover))
	}
	sum := sha256.Sum256(b)
	return "msg_" + hex.EncodeToString(sum[:16])
}

// size is what a record costs in memory and quota.
func size(rec *record.Record) int {
	n := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return max(n, 1)
}

// send posts a message, and adds the attempt to the history. The status is 0 without a response, and the
// failure is zero after a 2xx.
func (s *Service) send(ctx context.Context, id string, m *message, omitted prometheus.Counter) (status int, failure breaker.Failure) {
	a := s.newAttempt(m.queue, id)
	a.Job, a.Delivery = Job{TopicID: m.partition.TopicID, Partition: m.partition.Index, Offset: m.Offset}, int32(m.Count)
	defer s.history.Record(&a)
	req, err := s.newRequest(ctx, m.queue, &a, m.Value, [...]string{"Log-Topic", m.partition.topic, "Log-Delivery", strconv.Itoa(m.Count)})
	if err != nil {
		a.Error = invalidReason
		return 0, breaker.Failure{Kind: breaker.Unprocessed, Reason: invalidReason}
	}
	traced, span := telemetry.StartPush(ctx, s.o.Tracer, telemetry.Pushed{
		Queue: m.queue.Name, Topic: m.partition.topic, Partition: m.partition.Index, Record: &m.Record,
		Delivery: m.Count, Host: req.URL.Hostname(),
	})
	propagation.TraceContext{}.Inject(traced, propagation.HeaderCarrier(req.Header))
	addBaggage(req, telemetry.InjectBaggage(traced, nil))
	if n := s.describe(req, m); n > 0 {
		omitted.Add(float64(n))
	}
	m.accept.Action = queue.Accept
	var result *queue.Outcome
	if m.queue.Settings.ResultTTL > 0 {
		result = &m.accept
	}
	failure = s.post(req, m.queue.Settings.Push.Timeout, m.credentials, &a, result)
	span.End(int(a.Status), failure.Reason)
	return int(a.Status), failure
}

func (s *Service) newAttempt(q *queue.Queue, id string) Attempt {
	return Attempt{
		Queue: q.ID, Position: AttemptPosition{Time: s.o.Now().UnixMicro()}, Node: s.o.Node, URL: q.Settings.Push.URL, WebhookID: id,
	}
}

// post makes a request, and completes its attempt. After a success, it adds the response to result, unless that is nil.
func (s *Service) post(req *http.Request, timeout time.Duration, secrets credentials, a *Attempt, result *queue.Outcome) breaker.Failure {
	body := s.bodies.Get().(*responseBody)
	defer s.bodies.Put(body)
	body.wanted, body.whole = result != nil, nil
	began := time.Now()
	resp, failure := s.transport.roundTrip(req, timeout, body)
	a.DurationMs = time.Since(began).Milliseconds()
	if resp != nil {
		a.Status, failure = int32(resp.StatusCode), responseFailure(resp, s.o.Now())
		a.Response, a.Truncated = secrets.excerpt(body.buf[:body.n], body.incomplete || len(body.whole) > body.n, &body.layers)
		if result != nil && !a.Failed() {
			result.Value, result.Reason = resultOf(resp.Header, body, secrets)
		}
		body.whole = nil
	}
	if a.Failed() {
		a.Error = cmp.Or(failure.Reason, canceledReason)
	}
	return failure
}

// newRequest returns the signed request of an attempt. The pairs of extra are the names and values of two more headers.
func (s *Service) newRequest(ctx context.Context, q *queue.Queue, a *Attempt, body []byte, extra [4]string) (*http.Request, error) {
	p, now := q.Settings.Push, time.UnixMicro(a.Time)
	signature, err := sign(p, a.WebhookID, now, body)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	fields := []string{
		"User-Agent", "chronik/" + s.o.Version,
		"Webhook-Id", a.WebhookID,
		"Webhook-Timestamp", strconv.FormatInt(now.Unix(), 10),
		"Webhook-Signature", signature,
		"Log-Queue", url.PathEscape(q.Name),
		extra[0], extra[1],
		extra[2], extra[3],
	}
	custom := customHeaders(p)
	req.Header = make(http.Header, len(fields)+len(custom)) // with room for as many of the record
	for field := range slices.Chunk(fields, 2) {
		req.Header[field[0]] = field[1:]
	}
	for name, value := range custom {
		req.Header[name] = []string{value}
	}
	if p.Authorization != "" {
		req.Header["Authorization"] = []string{p.Authorization}
	}
	return req, nil
}

func customHeaders(p *queue.Push) queue.PushHeaders {
	if p.Headers == nil {
		return nil
	}
	return *p.Headers
}

// sign returns the webhook-signature, which has a second signature while a secret is being rotated.
func sign(p *queue.Push, id string, now time.Time, body []byte) (string, error) {
	signature, err := signWith(p.Secret, id, now, body)
	if err != nil || p.PreviousSecret == "" || now.UnixMilli() >= p.PreviousExpires {
		return signature, err
	}
	previous, err := signWith(p.PreviousSecret, id, now, body)
	return signature + " " + previous, err
}

func signWith(secret, id string, now time.Time, body []byte) (string, error) {
	signer, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		return "", err
	}
	return signer.Sign(id, now, body)
}
