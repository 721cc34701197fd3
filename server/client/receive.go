package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// ackAttempts with pauses that double from ackPause take about six seconds, which outlasts a leader election.
	ackAttempts = 7
	ackPause    = 100 * time.Millisecond
	// ackTimeout limits one attempt, so that a node that hangs is replaced.
	ackTimeout = 15 * time.Second
	// ackBytes limits a request with results. It is below the 1 MiB that proxies allow by default.
	ackBytes = 1_000_000
	// acceptanceOverhead covers the names and the punctuation of an Acceptance.
	acceptanceOverhead = 48
)

// Receive is a request for records of a queue.
type Receive struct {
	Topics  []string `json:"topics,omitempty"` // creates the queue if it does not exist
	Limit   int      `json:"limit,omitempty"`  // 0: one record
	WaitMs  int64    `json:"wait_ms"`
	LockMs  int64    `json:"lock_ms,omitempty"` // 0: the queue's
	Value   string   `json:"value,omitempty"`   // ValueDecoded, or empty for the stored bytes
	Isolate bool     `json:"isolate,omitempty"` // the caller handles QueueRecord.Alone
	Worker  string   `json:"-"`                 // the name that jobs and QueueActivity show; default: the client's IP address
	Acks             // applied first, in the same request, so send many large results with Client.Ack instead
}

// Received is the response to a Receive.
type Received struct {
	Records []QueueRecord `json:"records"`
	Results []AckResult   `json:"results"` // of the request's Acks
	// RetryAfterMs is set if there are no records because of a quota.
	RetryAfterMs int64 `json:"retry_after_ms,omitempty"`
	// Warnings are set if the request has created a queue that may repeat another queue's jobs.
	Warnings []string `json:"warnings,omitempty"`
}

// QueueRecord is a locked record.
type QueueRecord struct {
	GroupRecord
	Delivery  int    `json:"delivery"` // 1 for the first
	Receipt   string `json:"receipt"`
	TimeoutMs int64  `json:"timeout_ms,omitempty"` // the queue's time limit, if it has one
	// MaxResultBytes limits the JSON of the job's result. It is 0 if the queue keeps no results.
	MaxResultBytes int `json:"max_result_bytes,omitempty"`
	// Alone marks a job that may have crashed a worker. Finish all other jobs, and send Renew.Start before you run it.
	Alone bool `json:"alone,omitempty"`
}

// Acks acknowledge records by their receipts.
type Acks struct {
	Accept   []string       `json:"accept,omitempty"`
	Release  []Release      `json:"release,omitempty"`
	Reject   []Reject       `json:"reject,omitempty"`
	Renew    []Renew        `json:"renew,omitempty"`
	Postpone []Postponement `json:"postpone,omitempty"`
	// AcceptResults is only for records that have MaxResultBytes.
	AcceptResults []Acceptance `json:"accept_results,omitempty"`
}

// Postponement returns a record to its queue without counting the delivery.
type Postponement struct {
	Receipt string `json:"receipt"`
	DelayMs int64  `json:"delay_ms"`
}

// Release returns a record to its queue. At the delivery limit, it becomes a dead letter.
type Release struct {
	Receipt   string `json:"receipt"`
	DelayMs   *int64 `json:"delay_ms,omitempty"` // nil: the queue's backoff
	Reason    string `json:"reason,omitempty"`
	Traceback string `json:"traceback,omitempty"`
}

// Reject makes a record a dead letter.
type Reject struct {
	Receipt   string `json:"receipt"`
	Reason    string `json:"reason,omitempty"`
	Traceback string `json:"traceback,omitempty"`
}

// Renew extends the lock of a record.
type Renew struct {
	Receipt string `json:"receipt"`
	LockMs  int64  `json:"lock_ms,omitempty"` // 0: the queue's
	Start   bool   `json:"start,omitempty"`   // see QueueRecord.Alone
	// Progress is up to 1 KiB of JSON. A new leader forgets it, so repeat it. The pointer keeps the struct comparable.
	Progress *json.RawMessage `json:"progress,omitempty"`
}

// Values of AckResult.Status. With any other, AckResult.Error is set.
const (
	AckOK      = "ok"
	AckExpired = "expired" // the sender no longer holds the record
	// AckResultRejected means that the record is accepted, but without its result.
	AckResultRejected = "result_rejected"
)

// AckResult is the result of one acknowledgment.
type AckResult struct {
	Receipt     string   `json:"receipt"`
	Status      string   `json:"status"`
	Error       *Problem `json:"error,omitempty"`
	ResultError string   `json:"result_error,omitempty"` // the reason for AckResultRejected
}

// Receive locks records of a queue and returns them. It is not retried, because the records of a lost response stay
// locked until their lock expires. After an error, call [Client.Turn], and send the request's Acks again.
func (c *Client) Receive(ctx context.Context, queue string, r Receive) (Received, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(r.WaitMs)*time.Millisecond+time.Minute)
	defer cancel()
	var response Received
	err := c.postAsWorker(ctx, Path("queues", queue, "receive"), r.Worker, r, &response)
	return response, err
}

// postAsWorker does not escape HTML, which would enlarge results and progress after their size was checked.
func (c *Client) postAsWorker(ctx context.Context, path, worker string, in, out any) error {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(in); err != nil {
		return fmt.Errorf("%w: encode POST %s: %w", ErrArgument, path, err)
	}
	header := http.Header{"Content-Type": {"application/json"}}
	if worker != "" {
		header.Set("Log-Worker", worker)
	}
	return c.exchange(ctx, http.MethodPost, path, header, bytes.NewReader(bytes.TrimSpace(body.Bytes())), out)
}

// Ack applies acknowledgments and returns the result of each. They are safe to send twice, so those that fail because a
// node or partition is unavailable are retried at other nodes for a few seconds. An error means that there are no results.
// If the response to a release or a rejection was lost, its retry may report AckExpired.
//
// AcceptResults take as many requests as their size requires. If a later request fails, the results from there on have its error.
func (c *Client) Ack(ctx context.Context, queue string, acks Acks) ([]AckResult, error) {
	var results []AckResult
	for rest := acks.AcceptResults; ; acks = (Acks{}) {
		acks.AcceptResults = firstRequest(rest)
		latest, err := c.ackWithRetries(ctx, queue, acks)
		if err != nil && results == nil {
			return nil, err
		}
		if err != nil {
			problem, isProblem := errors.AsType[*Problem](err)
			if !isProblem {
				problem = &Problem{Detail: err.Error(), Retryable: isUnavailable(err), Outcome: "unknown"}
			}
			for _, a := range rest {
				results = append(results, AckResult{Receipt: a.Receipt, Status: "error", Error: problem})
			}
			return results, nil
		}
		results, rest = append(results, latest...), rest[len(acks.AcceptResults):]
		if len(rest) == 0 {
			return results, nil
		}
	}
}

// firstRequest returns the acceptances that fit into one request, and at least the first.
func firstRequest(all []Acceptance) []Acceptance {
	size := 0
	for i, a := range all {
		size += acceptanceOverhead + len(a.Receipt) + len(a.Result) + len(a.ResultError)
		if i > 0 && size > ackBytes {
			return all[:i]
		}
	}
	return all
}

func (c *Client) ackWithRetries(ctx context.Context, queue string, acks Acks) ([]AckResult, error) {
	var results []AckResult
	for attempt := range ackAttempts {
		at := c.Server()
		latest, err := c.ackOnce(ctx, queue, acks)
		if err == nil {
			results = mergeResults(results, latest)
			acks = acks.unavailable(latest)
			if len(acks.Accept)+len(acks.Release)+len(acks.Reject)+len(acks.Renew)+len(acks.Postpone)+len(acks.AcceptResults) == 0 {
				break
			}
		}
		if attempt == ackAttempts-1 || err != nil && !isUnavailable(err) || !c.pauseAndTurn(ctx, ackPause<<attempt, at) {
			if results == nil {
				return nil, err
			}
			break
		}
	}
	return results, nil
}

func (c *Client) ackOnce(ctx context.Context, queue string, acks Acks) ([]AckResult, error) {
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	var response struct {
		Results []AckResult `json:"results"`
	}
	err := c.postAsWorker(ctx, Path("queues", queue, "ack"), "", acks, &response)
	return response.Results, err
}

// pauseAndTurn prepares a retry, and reports whether it may be sent.
func (c *Client) pauseAndTurn(ctx context.Context, pause time.Duration, failed string) bool {
	return retry.Sleep(ctx, pause) && !errors.Is(c.Turn(ctx, failed), ErrOtherCluster)
}

// isUnavailable reports whether a request failed because of a node, a proxy or the network.
func isUnavailable(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Status >= http.StatusInternalServerError && (p.Retryable || p.Code == "")
	}
	return !errors.Is(err, ErrUntrusted) && !errors.Is(err, ErrPlaintext) && !errors.Is(err, ErrNoTLS) && !errors.Is(err, ErrArgument)
}

// unavailable returns the acknowledgments whose results call for a retry.
func (a Acks) unavailable(results []AckResult) Acks {
	retry := map[string]bool{}
	for _, r := range results {
		if r.Error != nil && r.Error.Retryable {
			retry[r.Receipt] = true
		}
	}
	return Acks{
		Accept:        slices.DeleteFunc(slices.Clone(a.Accept), func(receipt string) bool { return !retry[receipt] }),
		Release:       slices.DeleteFunc(slices.Clone(a.Release), func(r Release) bool { return !retry[r.Receipt] }),
		Reject:        slices.DeleteFunc(slices.Clone(a.Reject), func(r Reject) bool { return !retry[r.Receipt] }),
		Renew:         slices.DeleteFunc(slices.Clone(a.Renew), func(r Renew) bool { return !retry[r.Receipt] }),
		Postpone:      slices.DeleteFunc(slices.Clone(a.Postpone), func(p Postponement) bool { return !retry[p.Receipt] }),
		AcceptResults: slices.DeleteFunc(slices.Clone(a.AcceptResults), func(r Acceptance) bool { return !retry[r.Receipt] }),
	}
}

// mergeResults replaces the failures among results with the results of their retry.
func mergeResults(results, retried []AckResult) []AckResult {
	if results == nil {
		return retried
	}
	byReceipt := make(map[string]AckResult, len(retried))
	for _, r := range retried {
		byReceipt[r.Receipt] = r
	}
	for i, r := range results {
		if latest, ok := byReceipt[r.Receipt]; ok && r.Error != nil {
			results[i] = latest
		}
	}
	return results
}
