package api

import (
	"reflect"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
)

func FuzzParseErasureID(f *testing.F) {
	topic := server.Topic{ID: server.TopicID{1, 2, 3, 4}, Partitions: 3}
	want := server.Erasure{Time: time.UnixMilli(1 << 40), Purge: true, Markers: map[int32]int64{0: 7, 2: 1 << 50}}
	id := erasureID(topic.ID, want)
	if got, _ := parseErasureID(topic, id); !reflect.DeepEqual(got, want) {
		f.Errorf("got %+v, want %+v", got, want)
	}
	if _, ok := parseErasureID(server.Topic{Partitions: 3}, id); ok {
		f.Error("a topic accepts the erasure of another topic")
	}
	f.Add(id)
	f.Fuzz(func(t *testing.T, id string) {
		if e, ok := parseErasureID(topic, id); ok {
			if again, _ := parseErasureID(topic, erasureID(topic.ID, e)); !reflect.DeepEqual(again, e) {
				t.Errorf("%+v is parsed as %+v", e, again)
			}
		}
	})
}
