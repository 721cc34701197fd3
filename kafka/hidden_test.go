package kafka_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// OffsetFetch returns offsets only for the topics that the client may describe, whether the
// request selects all topics or lists them by name or id.
func TestHiddenOffsets(t *testing.T) {
	t.Parallel()
	b := startWith(t, guarded(newGuard(allow(auth.Describe, auth.Group, theGroup), allow(auth.Describe, auth.Topic, "mine"))))
	admin := b.as(t, "admin")
	ids := map[string][16]byte{}
	for _, name := range []string{"mine", "hidden"} {
		ids[name] = b.topic(t, name, 1, nil).ID
		admin.makeGroup(name)
	}
	r := b.as(t, "alice")
	for version := int16(8); version <= 10; version++ {
		fetch := func(r *raw, topics []kmsg.OffsetFetchRequestGroupTopic) (shown int) {
			req := kmsg.NewPtrOffsetFetchRequest()
			group := kmsg.NewOffsetFetchRequestGroup()
			group.Group, group.Topics = theGroup, topics
			req.Version, req.Groups = version, []kmsg.OffsetFetchRequestGroup{group}
			for _, topic := range r.ask(req).(*kmsg.OffsetFetchResponse).Groups[0].Topics {
				for _, p := range topic.Partitions {
					if p.Offset >= 0 {
						shown++
					}
				}
			}
			return shown
		}
		var named []kmsg.OffsetFetchRequestGroupTopic
		for name, id := range ids {
			topic := kmsg.NewOffsetFetchRequestGroupTopic()
			topic.Topic, topic.TopicID, topic.Partitions = name, id, []int32{0}
			named = append(named, topic)
		}
		for _, topics := range [][]kmsg.OffsetFetchRequestGroupTopic{nil, named} {
			if all, seen := fetch(admin, topics), fetch(r, topics); all != 2 || seen != 1 {
				t.Errorf("version %d, %d named: alice sees %d of %d", version, len(topics), seen, all)
			}
		}
	}
}
