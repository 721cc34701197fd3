package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/topicconfig"
)

func TestSubtractFromAListWithSpaces(t *testing.T) {
	topic := &configTarget{entries: []topicconfig.Entry{{Name: "cleanup.policy", Kind: topicconfig.KindList, Value: "compact, delete"}}}
	got, err := editList(topic, &kmsg.IncrementalAlterConfigsRequestResourceConfig{
		Name: "cleanup.policy", Op: kmsg.IncrementalAlterConfigOpSubtract, Value: new("delete"),
	})
	if err != nil || got != "compact" {
		t.Errorf("%q: %v", got, err)
	}
}
