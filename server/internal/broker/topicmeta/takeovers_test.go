package topicmeta

import (
	"slices"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

func TestTakeoversAreLimited(t *testing.T) {
	img, topic := meta.NewImage(), domain.TopicID{1}
	for id := int64(1); id <= MaxTakeovers+2; id++ {
		ends := map[domain.TopicID][]int64{topic: {10 * id}, {2, byte(id)}: {1}}
		cmd := &meta.SetEntries{Space: spaces.Takeovers, Changes: AddTakeover(img, id, int32(id), ends)}
		if _, _, _, err := img.Apply(uint64(id), meta.Encode(meta.Request{ID: meta.ID{byte(id)}}, cmd)); err != nil {
			t.Fatal(err)
		}
		if again := AddTakeover(img, id, 0, ends); again != nil {
			t.Fatalf("takeover %d is recorded twice", id)
		}
	}
	h := TakeoversIn(img).Of(topic)
	if h.Has(0) || h.Has(1) || !h.Has(2) || h.Latest() != MaxTakeovers+2 || h.List[0].Epoch != 3 {
		t.Errorf("%+v", h)
	}
	if got := []int64{h.Resume(2, 0, 99), h.Resume(2, 0, 5), h.Resume(2, 1, 5), h.Before(0, 39), h.Before(0, 40)}; !slices.Equal(got, []int64{30, 5, 0, 3, 4}) {
		t.Error(got)
	}
	if n := len(img.Entries(spaces.Takeovers)); n != 2*MaxTakeovers+2 {
		t.Errorf("%d entries are stored", n)
	}
}

func FuzzTakeovers(f *testing.F) {
	f.Add(encodeNumbers(0, 7, 1<<40))
	f.Fuzz(func(t *testing.T, value []byte) {
		h := TakeoverSpace(func(string) []byte { return value }).Of(domain.TopicID{})
		if next := h.Resume(0, 1, 100); next < 0 || next > 100 {
			t.Errorf("a reader continues at %d", next)
		}
	})
}
