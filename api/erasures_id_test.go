package api

import (
	"reflect"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
)

func TestErasureIDIsNoOption(t *testing.T) {
	for first := range 256 {
		topic := server.Topic{ID: server.TopicID{byte(first)}, Partitions: 2}
		want := server.Erasure{Time: time.UnixMilli(1e12), Purge: first%2 == 0, Markers: map[int32]int64{1: 7}}
		id := erasureID(topic.ID, want)
		if got, ok := parseErasureID(topic, id); !ok || id[0] == '-' || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is %+v, want %+v", id, got, want)
		}
	}
}
