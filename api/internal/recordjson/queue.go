package recordjson

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/server/queue"
)

// MaxReceipts limits the acknowledgements of one request.
const MaxReceipts = 1000

// maxReceiptBytes is far above the length of a receipt. It limits what a response repeats.
const maxReceiptBytes = 1024

// maxReasonBytes is where a reason is truncated. Rejecting a long one, such as a stack trace, would lose the outcome.
const maxReasonBytes = 1024

// ReceiveLimits are the largest values of a receive's fields.
type ReceiveLimits struct {
	Topics         int
	Records, Bytes int64
	Wait           time.Duration
}

// Receive is schema QueueReceive. Absent fields are zero.
type Receive struct {
	queue.ReceiveRequest
	Topics []string // sorted, without duplicates
	Value  ValueForm
}

var (
	ackFields     = []string{"accept", "release", "reject", "renew", "postpone", "accept_results"}
	receiveFields = []string{
		"topics", "limit", "max_bytes", "wait_ms", "lock_ms", "value", "isolate", "accept", "release", "reject", "renew", "postpone",
		"accept_results",
	}
	// outcomeFields are the fields of an element of each list.
	outcomeFields = [...][]string{
		queue.Accept:  {"receipt", "result", "result_error"},
		queue.Release: {"receipt", "delay_ms", "reason", "traceback"}, queue.Reject: {"receipt", "reason", "traceback"},
		queue.Renew: {"receipt", "lock_ms", "start", "progress"}, queue.Return: {"receipt", "delay_ms"},
	}
)

// queueParser reads the requests of workers. They are as frequent as writes, so it avoids the two passes of Decode.
type queueParser struct {
	parser
	acks []queue.ReceiptAck
}

// ParseReceive parses the body of a receive, which may be empty. The result does not alias body.
func ParseReceive(body []byte, limits ReceiveLimits) (r Receive, err error) {
	var p queueParser
	err = p.body(body, receiveFields, func(name string) (err error) {
		var n int64
		switch name {
		case "topics":
			r.Topics, err = p.topics(limits.Topics)
		case "limit":
			n, err = p.between(1, limits.Records)
			r.MaxRecords = int(n)
		case "max_bytes":
			n, err = p.between(1, limits.Bytes)
			r.MaxBytes = int(n)
		case "wait_ms":
			r.Wait, err = p.millis(0, limits.Wait)
		case "lock_ms":
			r.Lock, err = p.millis(queue.MinLock, queue.MaxLock)
		case "value":
			r.Value, err = p.valueForm()
		case "isolate":
			r.Isolate, err = p.boolean()
		default:
			err = p.ackList(name)
		}
		return err
	})
	r.Acks = p.orderedAcks()
	return r, err
}

// ParseAcks parses schema QueueAck. The result does not alias body.
func ParseAcks(body []byte) ([]queue.ReceiptAck, error) {
	var p queueParser
	if len(body) == 0 {
		return nil, problem.Errorf(problem.CodeInvalidJSON, `the body is empty; send receipts, as in {"accept":["RECEIPT"]}`)
	}
	err := p.body(body, ackFields, p.ackList)
	return p.orderedAcks(), err
}

// orderedAcks sorts the acknowledgements by action, so that results do not depend on the order of fields.
func (p *queueParser) orderedAcks() []queue.ReceiptAck {
	slices.SortStableFunc(p.acks, func(a, b queue.ReceiptAck) int { return int(a.Action) - int(b.Action) })
	return p.acks
}

func (p *queueParser) body(body []byte, known []string, field func(name string) error) (err error) {
	if p.buf, err = TrimJSONBOM(body); err != nil || len(bytes.TrimSpace(p.buf)) == 0 {
		return err
	}
	if err := p.fields(known, field); err != nil {
		return withSyntaxHint(err, p.buf)
	}
	return p.end()
}

// fields reads an object with known fields. It skips null, which generated clients send for a field that is not set.
// Only a result can be null.
func (p *queueParser) fields(known []string, field func(name string) error) error {
	seen := 0
	return p.object(func(name []byte) error {
		i := slices.IndexFunc(known, func(k string) bool { return k == string(name) })
		switch {
		case i < 0:
			return unknownField(string(name), "unknown field"+suggest.Name(string(name), known))
		case seen&(1<<i) != 0:
			return problem.InvalidField(known[i], "duplicate field")
		}
		seen |= 1 << i
		if p.peek() == 'n' && known[i] != "result" && p.literal("null") {
			return nil
		}
		return problem.InField(field(known[i]), known[i])
	})
}

func (p *queueParser) topics(limit int) (names []string, err error) {
	err = p.array(func(i int) error {
		if i == limit {
			return problem.Errorf(problem.CodeInvalidField, "expected at most %d topic names", limit)
		}
		name, err := p.str()
		names = append(names, string(name))
		return inElement(err, i)
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

// ackList reads the value of one of ackFields.
func (p *queueParser) ackList(name string) error {
	action := [...]queue.Action{queue.Accept, queue.Release, queue.Reject, queue.Renew, queue.Return, queue.Accept}[slices.Index(ackFields, name)]
	return p.array(func(i int) error {
		if len(p.acks) == MaxReceipts {
			return problem.Errorf(problem.CodeInvalidField,
				"the request has more than %d receipts in total; split it into several requests", MaxReceipts)
		}
		p.acks = append(p.acks, queue.ReceiptAck{Outcome: queue.Outcome{Action: action}})
		if err := p.ack(&p.acks[len(p.acks)-1]); err != nil {
			return inElement(err, i)
		}
		return nil
	})
}

func (p *queueParser) ack(a *queue.ReceiptAck) (err error) {
	switch {
	case a.Action == queue.Accept && p.peek() != '{':
		a.Receipt, err = p.receipt()
		return err
	case p.peek() == '"':
		return problem.Errorf(problem.CodeInvalidField, `expected an object, got a string: write {"receipt":"…"}`)
	case a.Action == queue.Release || a.Action == queue.Return:
		a.Delay = queue.UseBackoff
	}
	err = p.fields(outcomeFields[a.Action], func(name string) (err error) {
		switch name {
		case "receipt":
			a.Receipt, err = p.receipt()
		case "delay_ms":
			a.Delay, err = p.millis(0, queue.MaxDelay)
		case "lock_ms":
			a.Lock, err = p.millis(queue.MinLock, queue.MaxLock)
		case "reason", "result_error":
			var reason []byte
			reason, err = p.errorText()
			a.Reason = strings.ToValidUTF8(string(reason[:min(len(reason), maxReasonBytes)]), "")
		case "traceback":
			var traceback []byte
			traceback, err = p.errorText()
			a.Traceback = string(traceback)
		case "start":
			a.Start, err = p.boolean()
		case "result", "progress":
			a.Value, err = p.jsonValue()
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case a.Receipt == "":
		return problem.InvalidField("receipt", "is required")
	case a.Action == queue.Return && a.Delay == queue.UseBackoff:
		return problem.InvalidField("delay_ms", "is required")
	case a.Action == queue.Renew && len(a.Value) > queue.MaxProgressBytes:
		return problem.InvalidField("progress", "has %d bytes: expected at most %d", len(a.Value), queue.MaxProgressBytes)
	case a.Action == queue.Accept && a.Reason != "":
		a.Value = ""
	case len(a.Value) > queue.MaxResultBytes: // The job is accepted anyway, or its work would be repeated.
		a.Value, a.Reason = "", fmt.Sprintf("the result has %d bytes, and the limit is %d; store it elsewhere, and return its address",
			len(a.Value), queue.MaxResultBytes)
	}
	return nil
}

// jsonValue reads any value as compact JSON.
func (p *queueParser) jsonValue() (string, error) {
	used := len(p.arena)
	value, err := p.document()
	p.arena = p.arena[:used]
	return string(value), err
}

// errorText reads a string that may have lone surrogates, such as half of a truncated emoji. They must not cost the outcome.
func (p *queueParser) errorText() ([]byte, error) {
	p.loneSurrogate = func(dst []byte, _ rune) []byte { return append(dst, "\uFFFD"...) }
	text, err := p.str()
	p.loneSurrogate = nil
	return text, err
}

func (p *queueParser) boolean() (bool, error) {
	switch first := p.peek(); {
	case first == 't' && p.literal("true"):
		return true, nil
	case first == 'f' && p.literal("false"):
		return false, nil
	}
	return false, problem.Errorf(problem.CodeInvalidField, "expected true or false, without quotes")
}

func (p *queueParser) receipt() (string, error) {
	b, err := p.str()
	if err == nil && (len(b) == 0 || len(b) > maxReceiptBytes) {
		return "", problem.Errorf(problem.CodeInvalidField, "expected the receipt of a received record, got %s", problem.Quote(string(b)))
	}
	return string(b), err
}

// between reads a whole number from low to high.
func (p *queueParser) between(low, high int64) (int64, error) {
	p.peek()
	number := p.buf[p.pos : p.pos+numberLen(p.buf[p.pos:])]
	n, err := p.integer(high)
	if err == nil && n < low || err != nil && len(number) > 0 && problem.CodeOf(err) == problem.CodeInvalidField {
		return 0, problem.Errorf(problem.CodeInvalidField, "expected an integer from %d to %d, got %s", low, high, problem.Clip(string(number)))
	}
	return n, err
}

func (p *queueParser) millis(low, high time.Duration) (time.Duration, error) {
	n, err := p.between(low.Milliseconds(), high.Milliseconds())
	return time.Duration(n) * time.Millisecond, err
}

func (p *queueParser) valueForm() (ValueForm, error) {
	text, err := p.str()
	if err != nil {
		return Stored, err
	}
	form, reason := ParseValueForm(string(text))
	if reason != "" {
		return Stored, problem.Errorf(problem.CodeInvalidField, "%s", reason)
	}
	return form, nil
}

// AppendDelivery adds the fields of schema QueueRecord to the record that dst ends with.
func AppendDelivery(dst []byte, r *queue.Received) []byte {
	dst = strconv.AppendInt(append(dst[:len(dst)-1], `,"delivery":`...), int64(r.Count), 10)
	if r.Timeout > 0 {
		dst = strconv.AppendInt(append(dst, `,"timeout_ms":`...), r.Timeout.Milliseconds(), 10)
	}
	if r.KeepsResult {
		dst = strconv.AppendInt(append(dst, `,"max_result_bytes":`...), queue.MaxResultBytes, 10)
	}
	if r.Alone {
		dst = append(dst, `,"alone":true`...)
	}
	return append(AppendText(append(dst, `,"receipt":`...), r.Receipt), '}')
}
