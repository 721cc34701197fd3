package client

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// The checks of an erasure become less frequent, because it can take days.
const firstErasurePause, lastErasurePause = 100 * time.Millisecond, 10 * time.Second

// Erasure is the progress of erasing a key.
type Erasure struct {
	ID          string    `json:"id"`
	URL         string    `json:"url"` // a path
	Topic       string    `json:"topic"`
	State       string    `json:"state"` // "pending", or "done" once Remaining is empty
	RequestedAt time.Time `json:"requested_at"`
	// DueAt is when the records leave all running replicas and standbys, and tiered storage, at the latest.
	DueAt     time.Time       `json:"due_at"`
	Remaining []ErasureHolder `json:"remaining"`
	Warnings  []string        `json:"warnings,omitempty"`
}

// ErasureHolder is a place that may still have erased records.
type ErasureHolder struct {
	Kind      string     `json:"kind"` // replica, tiered_storage, backup, restore_points, standby or queue
	Partition *int32     `json:"partition,omitempty"`
	Node      int32      `json:"node,omitempty"`
	Name      string     `json:"name,omitempty"`  // of a standby or a queue
	Until     *time.Time `json:"until,omitempty"` // when the records leave it, if that is known
	Detail    string     `json:"detail"`
}

// EraseOptions configure [KeyHandle.Erase].
type EraseOptions struct {
	// Purge removes the records from the files immediately, which rewrites segments.
	Purge bool
	// IdempotencyKey is random by default. Set it so that repeating the call spares the records written in between.
	IdempotencyKey string
}

// Erase removes all records of the key. Reads by key and conditions no longer see them, and the key can start again.
// They leave the files later: see [TopicHandle.WaitForErasure].
func (k *KeyHandle) Erase(ctx context.Context, o EraseOptions) (e Erasure, err error) {
	header, err := idempotent(o.IdempotencyKey)
	if err := cmp.Or(k.err, err); err != nil {
		return e, err
	}
	t := k.topic
	query := ProduceOptions{Partition: -1, KeySchema: t.options.KeySchema}.query()
	query.Set("key", k.key)
	query.Set("purge", strconv.FormatBool(o.Purge))
	err = t.app.write(ctx, t.name, header, http.MethodDelete, Path("topics", t.name, "records")+"?"+query.Encode(), nil, &e)
	return e, err
}

// Erasure returns the progress of an erasure.
func (t *TopicHandle) Erasure(ctx context.Context, id string) (Erasure, error) {
	return retried(ctx, t.app, func(ctx context.Context) (Erasure, error) {
		return callFor[Erasure](ctx, t.app.client, http.MethodGet, Path("topics", t.name, "erasures", id), nil)
	})
}

// WaitForErasure returns when the records of an erasure have left all files. If ctx ends first, it returns the last
// progress with an error. Without [EraseOptions.Purge], or with restore points, that can take days.
func (t *TopicHandle) WaitForErasure(ctx context.Context, id string) (last Erasure, err error) {
	for pause := firstErasurePause; ; pause = min(2*pause, lastErasurePause) {
		e, err := t.Erasure(ctx, id)
		if err != nil {
			return last, err
		}
		last = e
		if e.State == "done" {
			return last, nil
		}
		if !retry.Sleep(ctx, pause) {
			return last, context.Cause(ctx)
		}
	}
}
