package offsetsync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDescriptions(t *testing.T) {
	streams := func(s ...kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) kmsg.Response {
		return &kmsg.StreamsGroupDescribeResponse{Groups: []kmsg.StreamsGroupDescribeResponseGroup{
			{Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{Subtopologies: s}},
		}}
	}
	type subtopology = kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology
	regex := func(pattern string) kmsg.Response {
		return &kmsg.ConsumerGroupDescribeResponse{Groups: []kmsg.ConsumerGroupDescribeResponseGroup{
			{Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{{SubscribedTopicRegex: &pattern}}},
		}}
	}
	withoutMetadata := func(protocol string) kmsg.Response {
		return &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{
			{ProtocolType: protocol, Members: make([]kmsg.DescribeGroupsResponseGroupMember, 1)},
		}}
	}
	for name, tc := range map[string]struct {
		resp  kmsg.Response
		reads bool
	}{
		"streams source":      {streams(subtopology{SourceTopics: []string{"orders"}}), true},
		"streams repartition": {streams(subtopology{RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "orders"}}}), true},
		"streams elsewhere":   {streams(subtopology{SourceTopics: []string{"other"}}), false},
		"streams starting":    {streams(), true},
		"regex":               {regex("ord.*"), true},
		"partial regex":       {regex("ord"), false},
		"rebalancing":         {withoutMetadata("consumer"), true},
		"connect":             {withoutMetadata("connect"), false},
	} {
		if d, ok := descriptions(tc.resp, setOf([]string{"orders"}))[""]; !ok || d.reads != tc.reads {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
