package kafka

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/membership"
)

// The name and level of the feature (KIP-584) by which ApiVersions announces that share groups are available.
const (
	shareFeature = "share.version"
	shareLevel   = 1
)

// shareGroup is both the group type and the protocol type that responses report for a share group.
const shareGroup = "share"

// shareAssignor is the name of Kafka's only assignor for share groups.
const shareAssignor = "simple"

// shareTimeout limits requests about share groups, which have no timeout of their own.
const shareTimeout = allocateTimeout

// shareGroupAPIs manage the members and offsets of share groups.
func shareGroupAPIs() []api {
	list := []api{
		{key: keyShareHeartbeat, name: "ShareGroupHeartbeat", min: 1, max: 1, handle: plain((*Listener).shareHeartbeat),
			permissions: permissions{auth.Group: auth.Read, auth.Topic: auth.Describe},
			note:        "Creates the queue and adds topics to it. Members join again when the coordinator changes."},
		{key: 77, name: "ShareGroupDescribe", min: 1, max: 1, handle: plain((*Listener).describeShareGroups),
			permissions: permissions{auth.Group: auth.Describe, auth.Topic: auth.Describe},
			note:        "HTTP workers and push delivery are not members."},
		{key: 90, name: "DescribeShareGroupOffsets", min: 0, max: 1, handle: plain((*Listener).describeShareOffsets),
			permissions: permissions{auth.Group: auth.Describe, auth.Topic: auth.Describe},
			note:        "The lag is the number of waiting, locked and delayed records."},
		{key: 91, name: "AlterShareGroupOffsets", min: 0, max: 0, handle: plain((*Listener).alterShareOffsets),
			permissions: permissions{auth.Group: auth.Read, auth.Topic: auth.Read}},
		{key: 92, name: "DeleteShareGroupOffsets", min: 0, max: 0, handle: plain((*Listener).deleteShareOffsets),
			permissions: permissions{auth.Group: auth.Delete, auth.Topic: auth.Read},
			note:        "Removes the topics from the queue."},
	}
	for i := range list {
		list[i].share = true
	}
	return list
}

// coordinatedQueue returns the queue of a share group that this node coordinates. The error is
// queue.ErrUnknownQueue if the name is free, and group.ErrUnknownGroup if a consumer group has it.
func (k *Listener) coordinatedQueue(ctx context.Context, name string) (*queue.Queue, error) {
	_, err := k.groups.Describe(ctx, name)
	if err != nil && !errors.Is(err, group.ErrUnknownGroup) {
		return nil, err
	}
	if q, ok := k.queues.Catalog.Lookup(name); ok {
		return q, nil
	}
	if err == nil {
		return nil, fmt.Errorf("%w: %q is a consumer group, not a share group; use another group id", group.ErrUnknownGroup, name)
	}
	return k.queues.Catalog.Get(ctx, name)
}

// emptyQueue is like coordinatedQueue, but returns group.ErrNotEmpty if the share group has members.
func (k *Listener) emptyQueue(ctx context.Context, name string) (*queue.Queue, error) {
	q, err := k.coordinatedQueue(ctx, name)
	if err == nil && !k.queues.members.empty(name) {
		return nil, fmt.Errorf("%w: stop the consumers of share group %q first", group.ErrNotEmpty, name)
	}
	return q, err
}

// isQueue reports whether this node knows a queue of that name.
func (k *Listener) isQueue(name string) bool {
	if k.queues == nil {
		return false
	}
	_, ok := k.queues.Catalog.Lookup(name)
	return ok
}

// addTopics adds topics to a queue, and creates the queue if necessary. The caller must have
// checked the client's Read permission on them.
func (k *Listener) addTopics(ctx context.Context, call *call, name string, topics []string) (*queue.Queue, error) {
	return call.configureQueue(ctx, name, func(current *queue.Settings) (queue.Settings, error) {
		s := settingsOrDefaults(current)
		for _, topic := range topics {
			if slices.Contains(s.Topics, topic) {
				continue
			}
			if err := call.authorizeNewTopic(name, &s, topic); err != nil {
				return s, err
			}
			if topic == s.DeadLetterTopic {
				return s, k.rejectOwnDeadLetters(name, topic)
			}
			s.Topics = append(s.Topics, topic)
		}
		return s, nil
	})
}

// rejectOwnDeadLetters also logs its error, because librdkafka shows only the error code of a heartbeat.
func (k *Listener) rejectOwnDeadLetters(name, topic string) error {
	err := fmt.Errorf("%w: share group %q cannot read its own dead-letter topic %q; use another group id, or set the group config %s to another topic",
		queue.ErrInvalidSettings, name, topic, deadLetterTopic)
	k.loopWarning.Do(func() { k.log.Warn("rejected a topic of a share group", "error", err) })
	return err
}

func settingsOrDefaults(current *queue.Settings) queue.Settings {
	if current == nil {
		return queue.KafkaDefaults()
	}
	return *current
}

// errPushQueue means that a Kafka client tried to add a topic to a queue with push delivery.
var errPushQueue = errors.New("a Kafka client cannot add topics to a push queue")

// authorizeNewTopic checks that the client may add a topic to a queue, which may forward that topic's records
// elsewhere. A queue with push delivery is always denied. If the queue has a dead-letter topic, the client needs Write
// permission on that topic, and is stored in s as the DeadLetterOwner.
func (c *call) authorizeNewTopic(name string, s *queue.Settings, topic string) error {
	if s.Push != nil {
		c.denyOther(errPushQueue.Error())
		return fmt.Errorf("%w: %q does not read %q; use another group id, or add the topic over HTTP", errPushQueue, name, topic)
	}
	if s.DeadLetterTopic == "" {
		return nil
	}
	if err := c.require(auth.Write, auth.Resource{Type: auth.Topic, Name: s.DeadLetterTopic}); err != nil {
		return fmt.Errorf("add %q to queue %q, which has a dead-letter topic: %w", topic, name, err)
	}
	c.ownDeadLetters(s)
	return nil
}

// authorizeDeadLetters checks that the client may change where the records of a queue are copied to. As over HTTP, it
// needs Read on the queue's topics and Write on the dead-letter topic, and becomes the DeadLetterOwner.
func (c *call) authorizeDeadLetters(s *queue.Settings) error {
	for _, topic := range s.Topics {
		if err := c.require(auth.Read, auth.Resource{Type: auth.Topic, Name: topic}); err != nil && c.canDescribe(topic) {
			return err
		} else if err != nil { // it names the topic
			return fmt.Errorf("%w: changing dead letters requires Read on all topics of the share group", ErrForbidden)
		}
	}
	s.DeadLetterOwner = nil
	if s.DeadLetterTopic == "" {
		return nil
	}
	c.ownDeadLetters(s)
	return c.require(auth.Write, auth.Resource{Type: auth.Topic, Name: s.DeadLetterTopic})
}

// ownDeadLetters makes the client the owner. The queue writes dead letters only while its owner has the Write permission.
func (c *call) ownDeadLetters(s *queue.Settings) {
	var accounts *auth.Accounts
	if source := c.frame.c.k.ext.accounts; source != nil {
		accounts = source.Accounts()
	}
	s.DeadLetterOwner = queue.NewOwner(c.identity(), accounts)
}

// require is like authorize, but checks the given permission instead of the one that the API table lists.
func (c *call) require(op auth.Operation, on auth.Resource) error {
	if !c.allowed(op, on) {
		return c.deny(&permissionError{who: c.identity(), op: op, on: on})
	}
	if c.frame.c.client.previewing() && !c.granted(op, on) {
		c.preview(auth.ReasonACL, op, on)
	}
	return nil
}

// FindCoordinator's key type for the state of a share partition, and the first version that has it.
const (
	shareCoordinator        = 2
	shareCoordinatorVersion = 6
)

var errShareKey = errors.New("a share coordinator requires version 6 and a key of the form GROUP:TOPIC_ID:PARTITION")

// shareCoordinatorKey matches GROUP:TOPIC_ID:PARTITION and captures GROUP, which may contain colons. The id is base64.
var shareCoordinatorKey = regexp.MustCompile(`^(.+):[\w-]{22}:\d{1,10}$`)

// groupOfShareKey authorizes a key of the type shareCoordinator, and returns its group.
func (c *call) groupOfShareKey(key string) (string, error) {
	if c.version < shareCoordinatorVersion {
		return "", errShareKey
	}
	if err := c.require(auth.ClusterAction, auth.TheCluster()); err != nil {
		return "", err
	}
	parts := shareCoordinatorKey.FindStringSubmatch(key)
	if parts == nil {
		return "", errShareKey
	}
	return parts[1], nil
}

// shareGroupError returns the code and message for an error about a whole share group. Clients would treat a timeout
// or a partition's error code as fatal, so these become the retriable COORDINATOR_NOT_AVAILABLE.
func shareGroupError(err error) (int16, *string) {
	code := requestCode(err)
	switch code {
	case codeRequestTimedOut, codeNotLeader, codeLeaderNotAvailable, codeOffsetNotAvailable, codeNotEnoughReplicas,
		codeStorageError, codeUnknownTopic:
		code = codeCoordinatorNotAvailable
	case codeInvalidConfig, codeInvalidTopic:
		code = codeInvalidRequest
	}
	return code, requestMessage(err)
}

func shareState(empty bool) string {
	if empty {
		return group.Empty.String()
	}
	return group.Stable.String()
}

func (k *Listener) describeShareGroups(ctx context.Context, call *call, req *kmsg.ShareGroupDescribeRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	resp := kmsg.NewPtrShareGroupDescribeResponse()
	seen := seenSet[string]{}
	for _, name := range req.GroupIDs {
		if !seen.repeats(name) {
			resp.Groups = append(resp.Groups, k.describeShareGroup(ctx, call, name, req.IncludeAuthorizedOperations))
		}
	}
	return resp
}

func (k *Listener) describeShareGroup(ctx context.Context, call *call, name string, withOperations bool,
) kmsg.ShareGroupDescribeResponseGroup {
	g := kmsg.NewShareGroupDescribeResponseGroup()
	g.GroupID = name
	err := call.authorize(auth.Group, name)
	if err == nil {
		_, err = k.coordinatedQueue(ctx, name)
	}
	if err != nil {
		g.ErrorCode, g.ErrorMessage = shareGroupError(err)
		return g
	}
	epoch, members := k.queues.members.describe(name)
	for i := range members {
		for _, topic := range members[i].Topics {
			if denied := call.authorize(auth.Topic, topic); denied != nil {
				g.ErrorCode, g.ErrorMessage = codeOf(denied), kmsg.StringPtr(hiddenTopics)
				return g
			}
		}
	}
	g.GroupState, g.GroupEpoch, g.AssignmentEpoch, g.Assignor = shareState(len(members) == 0), epoch, epoch, shareAssignor
	g.AuthorizedOperations = call.operations(withOperations, auth.Resource{Type: auth.Group, Name: name})
	for i := range members {
		g.Members = append(g.Members, describeShareMember(&members[i]))
	}
	return g
}

func describeShareMember(from *membership.Member) kmsg.ShareGroupDescribeResponseGroupMember {
	m := kmsg.NewShareGroupDescribeResponseGroupMember()
	m.MemberID, m.MemberEpoch, m.SubscribedTopicNames = from.ID, from.Epoch, from.Topics
	m.ClientID, m.ClientHost = from.Client.ID, from.Client.Host
	if from.Client.Rack != "" {
		m.RackID = &from.Client.Rack
	}
	for _, share := range from.Assignment {
		t := kmsg.NewShareGroupDescribeResponseGroupMemberAssignmentTopicPartition()
		t.TopicID, t.Topic, t.Partitions = share.Topic.ID, share.Topic.Name, share.Partitions()
		m.Assignment.TopicPartitions = append(m.Assignment.TopicPartitions, t)
	}
	return m
}

// listShareGroups lists the queues that this node coordinates, so that each appears once in the cluster.
// As in Kafka, a group without a coordinator is not listed.
func (k *Listener) listShareGroups(ctx context.Context, call *call, req *kmsg.ListGroupsRequest,
) (list []kmsg.ListGroupsResponseGroup, err error) {
	if k.queues == nil || !matchesFilter(req.TypesFilter, shareGroup) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	self := k.broker.Cluster().NodeID
	for _, q := range k.queues.Catalog.List() {
		state := shareState(k.queues.members.empty(q.Name))
		if !matchesFilter(req.StatesFilter, state) || !call.canList(auth.Group, q.Name) {
			continue
		}
		node, err := k.groups.Find(ctx, q.Name)
		if err != nil && ctx.Err() != nil {
			return nil, err
		}
		if err == nil && node == self {
			g := kmsg.NewListGroupsResponseGroup()
			g.Group, g.ProtocolType, g.GroupState, g.GroupType = q.Name, shareGroup, state, shareGroup
			list = append(list, g)
		}
	}
	return list, nil
}

// deleteShareGroup deletes the queue of a share group without members.
func (k *Listener) deleteShareGroup(ctx context.Context, call *call, name string) error {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	if _, err := k.emptyQueue(ctx, name); err != nil {
		return err
	}
	return call.audited(ctx, func(ctx context.Context) (string, error) {
		return fmt.Sprintf("delete queue %q", name), k.queues.Catalog.Delete(ctx, name)
	})
}
