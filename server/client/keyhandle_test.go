package client

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

func wantConflict(t *testing.T, err error, want int64) {
	t.Helper()
	if got, ok := KeyConflict(err); !ok || got != want {
		t.Errorf("want a conflict at offset %d, got %d: %v", want, got, err)
	}
}

func TestConditionalWritesSurviveLostResponses(t *testing.T) {
	ctx, topic, seen := t.Context(), testTopic(t, AppOptions{}, TopicSpec{Partitions: 3}), map[string]bool{}
	lossy := topic.app.client.Through(transportFunc(func(r *http.Request) (*http.Response, error) {
		r.Close = true
		resp, err := http.DefaultTransport.RoundTrip(r)
		id := r.Header.Get("Idempotency-Key")
		if err != nil || id == "" || seen[id] {
			return resp, err
		}
		seen[id] = true
		resp.Body.Close()
		return nil, io.ErrUnexpectedEOF
	}))
	app := NewApp(lossy, AppOptions{})
	key, batch := app.Topic(topic.name).Key("é\xff"), Batch{Messages: []Message{{Value: "b"}, {Value: "c"}}}
	wantConflict(t, errorOf(key.WriteIf(ctx, 0, Message{Value: "x"})), NoOffset)
	at, err := key.WriteIf(ctx, NoOffset, Message{Value: "a"})
	check(t, err)
	at, err = key.WriteBatchIf(ctx, at.Offset, batch)
	check(t, err)
	writer := NewWriter(app.calls, topic.name, ProduceOptions{Partition: -1})
	at, err = writer.WriteIf(ctx, at.Offset, []OutRecord{{Key: []byte(key.key), Value: []byte("d")}})
	check(t, err)
	wantConflict(t, errorOf(key.WriteBatchIf(ctx, 0, batch)), 3)
	wantConflict(t, errorOf(key.WriteIf(ctx, 0, Message{})), 3)
	large := Message{Value: strings.Repeat("x", 600<<10)}
	_, err = key.WriteBatchIf(ctx, 3, Batch{Messages: []Message{large, large}})
	if got := storedValues(t, topic); got != "a b c d" || !at.Duplicate || !IsStatus(err, http.StatusRequestEntityTooLarge) {
		t.Errorf("stored %.20q, last at %+v; a large batch: %v", got, at, err)
	}
	for k, want := range map[*KeyHandle]int64{key: 3, topic.Key("other"): NoOffset, app.Topic("missing").Key("k"): NoOffset} {
		if got, err := k.LastOffset(ctx); got != want || err != nil {
			t.Errorf("LastOffset of %q is %d, want %d: %v", k.key, got, want, err)
		}
	}
}

func TestTTL(t *testing.T) {
	ctx, topic := t.Context(), testTopic(t, AppOptions{}, TopicSpec{Configs: map[string]string{"cleanup.policy": "compact"}})
	key, m := topic.Key("k"), Message{Value: "v", TTL: time.Hour}
	earliest := time.Now().Add(time.Hour).Truncate(time.Millisecond)
	check(t, errorOf(key.PutIf(ctx, NoOffset, m)))
	wantConflict(t, errorOf(key.PutIf(ctx, NoOffset, m)), 0)
	check(t, errorOf(key.Write(ctx, m)))
	check(t, errorOf(key.WriteBatchIf(ctx, 1, Batch{Messages: []Message{{Value: "v"}}, TTL: time.Hour})))
	check(t, errorOf(key.Update(ctx, func(*Record) (any, error) { return m, nil })))
	for _, r := range storedRecords(t, topic) {
		if at := r.ExpiresAt(); at.Before(earliest) || time.Until(at) > time.Hour+time.Millisecond {
			t.Errorf("offset %d expires at %v", r.Offset, at)
		}
	}
	check(t, errorOf(key.PutIf(ctx, 3, Message{Value: "v", TTL: time.Millisecond})))
	wait.Until(t, "the key has expired", func() bool { return errors.Is(errorOf(key.Get(ctx)), ErrNoValue) })
	check(t, errorOf(key.PutIf(ctx, NoOffset, Message{Value: "v"})))
	if r, err := key.Get(ctx); err != nil || !r.ExpiresAt().IsZero() {
		t.Errorf("a permanent value: %+v, %v", r, err)
	}
}

func TestConditionAndTTLAreNeverDropped(t *testing.T) {
	ctx, topic := t.Context(), testTopic(t, AppOptions{}, TopicSpec{})
	key, paths, m := topic.Key("k"), writePaths(topic), Message{Key: "k", Value: "v", TTL: time.Hour}
	for i, err := range []error{
		paths["batch"](ctx, m), paths["transaction"](ctx, m), paths["producer"](ctx, m),
		errorOf(topic.app.Transact(ctx, Batch{TTL: time.Hour})),
		errorOf(key.Put(ctx, Message{Value: "v", TTL: 30})),
		errorOf(key.Write(ctx, Message{TTL: -time.Second})),
		errorOf(key.WriteIf(ctx, -2, m)),
		errorOf(key.WriteBatchIf(ctx, 0, Batch{})),
		errorOf(topic.Key("other").WriteIf(ctx, 0, m)),
	} {
		if !errors.Is(err, ErrArgument) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
