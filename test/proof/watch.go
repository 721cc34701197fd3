package proof

import (
	"context"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
)

// watcher has the optional methods with which reads wait for single partitions.
type watcher interface {
	Watch(topic string, p int32, changed func()) (cancel func(), err error)
	ReadWatched(context.Context, server.ReadRequest) (res server.ReadResult, outdated bool, err error)
	TopicsVersion() uint64
	CutOff() bool
	CheckLeader(ctx context.Context, topic string, p int32) error
}

// watchingBroker is an httpBroker over a watcher. Its methods need the permissions of Subscribe and Read.
type watchingBroker struct {
	*httpBroker
	watcher
}

// withWatcher adds the methods of a watcher if the broker has them.
func (j *httpBroker) withWatcher() api.Broker {
	if w, ok := j.Broker.(watcher); ok {
		return watchingBroker{j, w}
	}
	return j
}

func (j watchingBroker) Watch(topic string, p int32, changed func()) (cancel func(), err error) {
	j.touch(context.Background(), "Broker.Subscribe", topic)
	return j.watcher.Watch(topic, p, changed)
}

func (j watchingBroker) ReadWatched(ctx context.Context, req server.ReadRequest) (res server.ReadResult, outdated bool, err error) {
	j.touch(ctx, "Broker.Read", req.Topic)
	return j.watcher.ReadWatched(ctx, req)
}
