package mirror

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
)

func TestNewLinkKeepsTheCommitsOfMovedGroups(t *testing.T) {
	first := time.Unix(1000, 0)
	x, topic := topicSync{runner: &runner{Service: &Service{}}}, mirrors.Topic{Since: first}
	x.link(&topic, &hosted.TopicEntry{}, 1)
	if !topic.Linked() || !topic.Since.Equal(first) {
		t.Errorf("got %+v", topic)
	}
}
