package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

// shareRecordAPIs deliver and acknowledge the records of share groups (KIP-932).
func shareRecordAPIs() []api {
	read := permissions{auth.Group: auth.Read, auth.Topic: auth.Read}
	return []api{
		{key: 78, name: "ShareFetch", min: 1, max: 2, handle: handleShareFetch, permissions: read, share: true,
			note: "A response can exceed `MaxBytes` by one batch. " +
				"A partition that the queue does not read gets UNKNOWN_TOPIC_OR_PARTITION."},
		{key: 79, name: "ShareAcknowledge", min: 1, max: 2, handle: plain((*Listener).shareAcknowledge), permissions: read, share: true,
			note: "A released record is delivered again after the queue's backoff. " +
				"Any offset that the member does not hold gets INVALID_RECORD_STATE."},
	}
}

// maxShareMemberID is Kafka's limit, the length of a UUID.
const maxShareMemberID = 36

// shareError is the error code and message in the response to a share request, or to one of its partitions.
// A nil *shareError means success.
type shareError struct {
	code    int16
	message *string
}

func shareErrorf(code int16, format string, args ...any) *shareError {
	return &shareError{code: code, message: new(fmt.Sprintf(format, args...))}
}

// shareErrorOf converts an error of the broker or the queue.
func shareErrorOf(err error) *shareError {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, queue.ErrLockExpired):
		return shareErrorf(codeInvalidRecordState, "the member does not hold a record that it acknowledged; its lock may have expired")
	case errors.Is(err, queue.ErrUnknownQueue), errors.Is(err, queue.ErrNotSubscribed):
		return shareErrorf(codeUnknownTopic, "%v", err)
	}
	return &shareError{code: codeOf(err), message: message(err)}
}

// fields returns the error code and message of a response.
func (e *shareError) fields() (int16, *string) {
	if e == nil {
		return codeNone, nil
	}
	return e.code, e.message
}

// shareKey validates the ids of a share request and authorizes its group.
func (c *call) shareKey(group, member *string) (shareKey, *shareError) {
	if group == nil {
		return shareKey{}, shareErrorf(codeInvalidRequest, "the request has no group id")
	}
	if err := c.authorize(auth.Group, *group); err != nil {
		return shareKey{}, shareErrorOf(err)
	}
	if err := queue.CheckName(*group); err != nil {
		return shareKey{}, shareErrorf(codeInvalidRequest, "%v", err)
	}
	if member == nil || *member == "" || len(*member) > maxShareMemberID {
		return shareKey{}, shareErrorf(codeInvalidRequest, "the member id must have 1 to %d characters", maxShareMemberID)
	}
	if p := c.frame.c.client; p != nil {
		p.member.Store(true) // group members get shorter throttle pauses, so that their record locks do not expire
	}
	return shareKey{principal: c.principal(), group: *group, member: *member}, nil
}

// shareTopic finds and authorizes the topic of a partition.
func (c *call) shareTopic(p sharePart) (server.Topic, *shareError) {
	t, err := c.topicByID(p.topic)
	if errors.Is(err, server.ErrUnknownTopic) {
		return t, shareErrorf(codeUnknownTopicID, "no topic has the id %x", p.topic[:])
	}
	return t, shareErrorOf(err)
}

// shareLeader returns the CurrentLeader field for a partition in a share response. As in Kafka, it is zero
// without an error. Other errors than those of leadership name no leader: franz-go would move to node 0, and stay there.
func (k *Listener) shareLeader(p sharePart, errs ...*shareError) leader {
	for _, e := range errs {
		if e != nil && (e.code == codeNotLeader || e.code == codeFencedLeaderEpoch) {
			t, _ := k.broker.TopicByID(p.topic) // a deleted topic has no leader
			if l := k.leaderFor(t.Name, p.index, e.code); l.id != k.broker.Cluster().NodeID {
				return l
			}
			return leader{id: -1, epoch: -1} // name no leader, so that the client refreshes its metadata
		}
	}
	if cmp.Or(errs...) != nil {
		return leader{id: -1, epoch: -1}
	}
	return leader{}
}

// lockDuration returns how long a share group's records stay locked to the member that fetched them.
func (k *Listener) lockDuration(group string) time.Duration {
	if q, ok := k.queues.Catalog.Lookup(group); ok {
		return q.Settings.Lock
	}
	return queue.KafkaDefaults().Lock
}
