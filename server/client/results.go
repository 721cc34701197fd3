package client

import (
	"cmp"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// maxProgressBytes is a node's limit, beyond which it rejects the whole renewal.
const maxProgressBytes = 1024

// Acceptance accepts a record with its result. [Acks.AcceptResult] creates it from any value.
type Acceptance struct {
	Receipt     string          `json:"receipt"`
	Result      json.RawMessage `json:"result,omitempty"`
	ResultError string          `json:"result_error,omitempty"` // why there is no Result
}

// AcceptResult adds the accept of a record, with value as its JSON result if the queue keeps results. If value is too
// large or has no JSON form, the record is accepted without it, and its status is [AckResultRejected].
func (a *Acks) AcceptResult(r *QueueRecord, value any) {
	if r.MaxResultBytes == 0 {
		a.Accept = append(a.Accept, r.Receipt)
		return
	}
	text, err := encodeValue(json.Marshal, value)
	a.AcceptResults = append(a.AcceptResults, *r.acceptance(text, err))
}

// acceptance replaces a result that a node would not store with the reason, so that the finished job does not run again.
func (r *QueueRecord) acceptance(result []byte, err error) *Acceptance {
	text, invalid := compactJSON(result)
	switch {
	case err != nil:
	case len(result) == 0: // An accept without the field would leave the job without a result.
		return &Acceptance{Receipt: r.Receipt, Result: json.RawMessage("null")}
	case invalid != nil:
		err = invalid
	case len(text) > r.MaxResultBytes:
		err = fmt.Errorf("the result has %d bytes, and the limit is %d; store it elsewhere, and return its address", len(text), r.MaxResultBytes)
	default:
		return &Acceptance{Receipt: r.Receipt, Result: text}
	}
	return &Acceptance{Receipt: r.Receipt, ResultError: cmp.Or(shorten(fmt.Sprint(err)), "the result could not be encoded")}
}

// encodeValue returns the JSON of a result or of progress. A panic in a MarshalJSON method must not fail the job.
func encodeValue(marshal func(any) ([]byte, error), value any) (text []byte, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("cannot encode the value as JSON: panic: %v", cause)
		}
	}()
	switch value.(type) {
	case nil, string, []byte, json.RawMessage: // AppOptions.Marshal need not handle these.
		marshal = json.Marshal
	case json.Marshaler, encoding.TextMarshaler:
	case error: // Most errors would become {}.
		return nil, fmt.Errorf("cannot encode the error %q as JSON; pass its text, or return it to fail the job", value)
	}
	text, err = marshal(value)
	if err != nil {
		return nil, fmt.Errorf("cannot encode the value as JSON: %w", err)
	}
	return text, nil
}

// compactJSON returns the shortest form of a JSON value, which is what the limits apply to.
func compactJSON(text []byte) (json.RawMessage, error) {
	value, lenient := jsontext.Value(slices.Clone(text)), jsontext.AllowDuplicateNames(true)
	if err := value.Format(lenient); err != nil {
		return nil, fmt.Errorf("the value is not valid JSON: %w", err)
	}
	if inRequest := jsontext.Value("[[[" + string(value) + "]]]"); !inRequest.IsValid(lenient) {
		return nil, errors.New("the value is nested too deeply")
	}
	return json.RawMessage(value), nil
}

// SetResult sets the job's result, which is stored as JSON if the handler returns nil and the queue has a ResultTTLMs.
// The default is null. If value is too large or has no JSON form, like an error without a MarshalJSON method, the job is
// accepted without it, and [AppOptions.OnError] gets [ErrNoResult].
func (d *Delivery) SetResult(value any) {
	if t := d.task; t != nil && t.record.MaxResultBytes > 0 {
		text, err := encodeValue(t.marshal, value)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.result, t.resultErr = text, err
	}
}

// SetProgress reports up to 1 KiB of JSON, which [Job.Progress] shows while the job runs. It does not wait for a request,
// and can be called at any rate: the worker sends the latest value about four times a second.
func (d *Delivery) SetProgress(value any) error {
	t := cmp.Or(d.task, &handlerTask{marshal: json.Marshal, progress: newProgress(nil)}) // A test may have made the Delivery.
	text, err := encodeValue(t.marshal, value)
	if err == nil {
		text, err = compactJSON(text)
	}
	if err != nil {
		return fmt.Errorf("%w: progress: %w", ErrArgument, err)
	}
	if len(text) > maxProgressBytes {
		return fmt.Errorf("%w: the progress has %d bytes, and the limit is %d", ErrArgument, len(text), maxProgressBytes)
	}
	t.progress.set(text)
	return nil
}

// progress passes the latest report of a handler to the renewals of its lock.
type progress struct {
	changed  chan struct{}
	rejected func(error)

	mu     sync.Mutex
	latest *json.RawMessage
}

func newProgress(rejected func(error)) *progress {
	return &progress{changed: make(chan struct{}, 1), rejected: rejected}
}

func (p *progress) set(text json.RawMessage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latest = &text
	notify(p.changed)
}

// take returns the latest report, which then no longer counts as a change.
func (p *progress) take() *json.RawMessage {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.changed:
	default:
	}
	return p.latest
}
