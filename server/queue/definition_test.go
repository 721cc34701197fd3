package queue

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
)

// Clusters have stored entries like the fixture, so it can only gain fields.
func TestStoredDefinition(t *testing.T) {
	want := &Queue{
		Name: "q", ID: ID{1, 2}, CreatedAt: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Generation: 3,
		Subscriptions: map[string]Subscription{"t": {TopicID: server.TopicID{9}, Generation: 1, Earliest: 2, Origins: Origins{1: {7, 3}}, Copied: true}},
		Settings: Settings{
			Topics: []string{"t"}, From: Start{Latest: true, Time: 5, Age: time.Hour}, Lock: time.Second, MaxDeliveries: 5, MaxLocked: 6,
			Backoff: []time.Duration{time.Minute}, DeadLetterTopic: "d", DeadLetterOwner: &Owner{}, OrderByKey: true, Paused: true,
			ReadUncommitted: true, KafkaConfigs: map[string]string{"share.heartbeat.interval.ms": "5000"},
			Timeout: time.Minute, MaxAge: time.Hour, ResultTTL: time.Hour, ByPriority: true, TopicOrder: []string{"t"}, LatestPerKey: true,
			Where:      `json.kind == "paid"`,
			WhereOwner: &Owner{"User:a", Login{UserCreated: 8, Token: "id", Host: netip.MustParseAddr("192.0.2.1")}},
			RateLimit:  &RateLimit{Deliveries: 100, Period: time.Minute},
			Push: &Push{
				URL: "https://example.com", Secret: "new", PreviousSecret: "old", PreviousExpires: 9, Authorization: "Bearer t",
				Headers: &PushHeaders{"X-Key": "k"}, Concurrency: 4, Timeout: time.Second, Decoded: true, GoneAt: 10,
				ContentType: ContentTypeAuto, Owner: "User:b", Login: &Login{External: true, Roles: []string{"r"}},
			},
		},
	}
	written, err := json.MarshalIndent(want, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	stored, err := os.ReadFile("testdata/definition.json")
	if err != nil || !bytes.Equal(bytes.TrimSpace(stored), written) {
		t.Errorf("the fixture differs from %s: %v", written, err)
	}
	if got, err := decodeQueue("q", stored); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the fixture is read as %+v: %v", got, err)
	}
}
