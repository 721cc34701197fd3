package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// commitMemberEpochs is the first version of OffsetCommit whose generation field may hold a member epoch (KIP-848).
const commitMemberEpochs = 9

// offsetTopicIDs is the first version of OffsetCommit and OffsetFetch that identifies topics by id.
const offsetTopicIDs = 10

// offsetTopic looks up and authorizes a topic: by name, or by id from version offsetTopicIDs.
func (k *Listener) offsetTopic(call *call, name string, id [16]byte) (server.Topic, int16) {
	if call.version < offsetTopicIDs {
		if err := call.authorize(auth.Topic, name); err != nil {
			return server.Topic{}, codeOf(err)
		}
		t, err := k.broker.Topic(name)
		return t, codeOf(err)
	}
	t, err := call.topicByID(id)
	if errors.Is(err, server.ErrUnknownTopic) {
		return t, codeUnknownTopicID
	}
	return t, codeOf(err)
}

// offsetCommit handles OffsetCommit. It responds once all in-sync replicas have the offsets. An
// invalid partition does not prevent the others from being committed.
func (k *Listener) offsetCommit(ctx context.Context, call *call, req *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetCommitResponse()
	commits := make(map[group.TopicPartition]group.Commit)
	denied := call.authorize(auth.Group, req.Group)
	for i := range req.Topics {
		want := &req.Topics[i]
		t := kmsg.NewOffsetCommitResponseTopic()
		t.Topic, t.TopicID = want.Topic, want.TopicID
		topic, code := k.offsetTopic(call, want.Topic, want.TopicID)
		for j := range want.Partitions {
			p := kmsg.NewOffsetCommitResponseTopicPartition()
			p.Partition, p.ErrorCode = want.Partitions[j].Partition, code
			if code == codeNone {
				p.ErrorCode = commitOf(commits, topic, &want.Partitions[j])
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	err := denied
	if err == nil && k.standbys != nil && k.standbys.SwitchesOver() {
		// Clients commit on a timer, so the standby would skip records whose output this cluster has rejected.
		err = coordinator.ErrLoading
	}
	if err == nil {
		err = k.groups.Commit(ctx, coordinator.Committer{
			Group: req.Group, MemberID: req.MemberID, Instance: text(req.InstanceID), Generation: req.Generation,
			Old: req.Version < commitMemberEpochs,
		}, commits)
	}
	if code := codeOf(err); code != codeNone {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				if p := &resp.Topics[i].Partitions[j]; denied != nil || reachesCoordinator(p.ErrorCode) {
					p.ErrorCode = code
				}
			}
		}
	}
	return resp
}

// reachesCoordinator reports whether an error for the whole group should overwrite a partition's error code in a commit
// response. A partition that is unknown or not authorized keeps its own code.
func reachesCoordinator(code int16) bool { return code == codeNone || code == codeMetadataTooLarge }

// commitOf validates a partition's offset and adds it to commits, or returns an error code.
func commitOf(commits map[group.TopicPartition]group.Commit, t server.Topic,
	p *kmsg.OffsetCommitRequestTopicPartition,
) int16 {
	metadata := text(p.Metadata)
	switch {
	case p.Partition < 0 || p.Partition >= t.Partitions:
		return codeUnknownTopic
	case len(metadata) > group.MaxOffsetMetadata:
		return codeOf(group.ErrMetadataTooLarge)
	}
	commits[group.TopicPartition{Topic: t.Name, Partition: p.Partition}] = group.Commit{
		Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: metadata, TopicID: t.ID,
	}
	return codeNone
}

// offsetFetch handles OffsetFetch. From version 8, a request can name several groups.
func (k *Listener) offsetFetch(ctx context.Context, call *call, req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetFetchResponse()
	if req.Version >= 8 {
		for i := range req.Groups {
			resp.Groups = append(resp.Groups, k.fetchGroup(ctx, call, &req.Groups[i], req.RequireStable))
		}
		return resp
	}
	one := kmsg.NewOffsetFetchRequestGroup()
	one.Group = req.Group
	if req.Topics != nil {
		one.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for i := range req.Topics {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.Partitions = req.Topics[i].Topic, req.Topics[i].Partitions
		one.Topics = append(one.Topics, t)
	}
	found := k.fetchGroup(ctx, call, &one, req.RequireStable)
	resp.ErrorCode = found.ErrorCode
	// There is no top-level error code before version 2. aiokafka ignores it in later ones, and would reset its offsets.
	if req.Version >= 2 && found.ErrorCode == codeCoordinatorNotAvailable { // it does not retry this code
		found.Topics = failedTopics(&one, codeNotCoordinator)
	} else if coordinatorCode(found.ErrorCode) || req.Version < 2 && found.ErrorCode != codeNone {
		found.Topics = failedTopics(&one, found.ErrorCode)
	}
	for i := range found.Topics {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = found.Topics[i].Topic
		for _, from := range found.Topics[i].Partitions {
			p := kmsg.NewOffsetFetchResponseTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch = from.Partition, from.Offset, from.LeaderEpoch
			p.Metadata, p.ErrorCode = from.Metadata, from.ErrorCode
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func failedTopics(want *kmsg.OffsetFetchRequestGroup, code int16) (list []kmsg.OffsetFetchResponseGroupTopic) {
	for i := range want.Topics {
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic = want.Topics[i].Topic
		for _, index := range want.Topics[i].Partitions {
			p := offsetOf(nil, group.TopicPartition{Partition: index})
			p.ErrorCode = code
			t.Partitions = append(t.Partitions, p)
		}
		list = append(list, t)
	}
	return list
}

// fetchedTopic authorizes a topic of an OffsetFetch, and returns its name.
func (k *Listener) fetchedTopic(call *call, t *kmsg.OffsetFetchRequestGroupTopic) (name string, code int16) {
	if call.version < offsetTopicIDs { // the topic is not looked up, so the offsets of a deleted one can be returned
		return t.Topic, codeOf(call.authorize(auth.Topic, t.Topic))
	}
	topic, code := k.offsetTopic(call, "", t.TopicID)
	return topic.Name, code
}

// fetchGroup returns a group's offsets for the requested partitions, or all of them if the list is null.
func (k *Listener) fetchGroup(ctx context.Context, call *call, want *kmsg.OffsetFetchRequestGroup, stable bool,
) kmsg.OffsetFetchResponseGroup {
	result := kmsg.NewOffsetFetchResponseGroup()
	result.Group = want.Group
	var reads []string
	who := coordinator.Committer{Group: want.Group, Generation: -1, Reads: &reads}
	if want.MemberID != nil {
		who.MemberID, who.Generation = *want.MemberID, want.MemberEpoch
	}
	var all map[group.TopicPartition]group.Commit
	var undecided map[group.TopicPartition]bool // read before the offsets, to not miss a concurrent commit
	err := call.authorize(auth.Group, want.Group)
	names, codes := make([]string, len(want.Topics)), make([]int16, len(want.Topics))
	for i := 0; err == nil && i < len(want.Topics); i++ {
		names[i], codes[i] = k.fetchedTopic(call, &want.Topics[i])
		if codes[i] == codeNone {
			reads = append(reads, names[i])
		}
	}
	if err == nil && stable {
		undecided, err = k.groups.Undecided(ctx, want.Group)
	}
	if err == nil {
		all, err = k.groups.OffsetsFor(ctx, who)
	}
	if result.ErrorCode = codeOf(err); err != nil {
		return result
	}
	if want.Topics == nil {
		result.Topics = k.allOffsets(call, all)
		for i := range result.Topics {
			t := &result.Topics[i]
			for j := range t.Partitions {
				markUnstable(undecided, t.Topic, &t.Partitions[j])
			}
		}
		return result
	}
	for i := range want.Topics {
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic, t.TopicID = want.Topics[i].Topic, want.Topics[i].TopicID
		name, code, found := names[i], codes[i], all
		if code != codeNone {
			found = nil
		}
		for _, index := range want.Topics[i].Partitions {
			p := offsetOf(found, group.TopicPartition{Topic: name, Partition: index})
			if p.ErrorCode = code; code == codeNone {
				markUnstable(undecided, name, &p)
			}
			t.Partitions = append(t.Partitions, p)
		}
		result.Topics = append(result.Topics, t)
	}
	return result
}

// markUnstable replaces an offset that an open transaction may still change with UNSTABLE_OFFSET_COMMIT.
func markUnstable(undecided map[group.TopicPartition]bool, topic string, p *kmsg.OffsetFetchResponseGroupTopicPartition) {
	if undecided[group.TopicPartition{Topic: topic, Partition: p.Partition}] {
		p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = -1, -1, kmsg.StringPtr(""), codeUnstableOffset
	}
}

// allOffsets lists a group's offsets for all topics that the client may describe. Versions that
// use topic ids omit deleted topics.
func (k *Listener) allOffsets(call *call, all map[group.TopicPartition]group.Commit,
) (list []kmsg.OffsetFetchResponseGroupTopic) {
	at := make(map[string]int)
	for tp := range all {
		if !call.canDescribe(tp.Topic) {
			continue
		}
		i, seen := at[tp.Topic]
		if !seen {
			t := kmsg.NewOffsetFetchResponseGroupTopic()
			t.Topic = tp.Topic
			if call.version >= offsetTopicIDs {
				topic, err := k.broker.Topic(tp.Topic)
				if err != nil {
					continue
				}
				t.TopicID = topic.ID
			}
			i = len(list)
			at[tp.Topic] = i
			list = append(list, t)
		}
		list[i].Partitions = append(list[i].Partitions, offsetOf(all, tp))
	}
	return list
}

// offsetOf returns the response entry for a partition. Its offset is -1 if none was committed.
func offsetOf(all map[group.TopicPartition]group.Commit, tp group.TopicPartition,
) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = tp.Partition, -1, -1, kmsg.StringPtr("")
	if c, ok := all[tp]; ok {
		p.Offset, p.LeaderEpoch, p.Metadata = c.Offset, c.LeaderEpoch, &c.Metadata
	}
	return p
}

func (k *Listener) offsetDelete(ctx context.Context, call *call, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetDeleteResponse()
	if err := call.authorize(auth.Group, req.Group); err != nil {
		resp.ErrorCode = codeOf(err)
		return resp
	}
	var which []group.TopicPartition
	denied := make([]int16, len(req.Topics))
	for i := range req.Topics {
		if denied[i] = codeOf(call.authorize(auth.Topic, req.Topics[i].Topic)); denied[i] != codeNone {
			continue
		}
		for j := range req.Topics[i].Partitions {
			which = append(which, group.TopicPartition{
				Topic: req.Topics[i].Topic, Partition: req.Topics[i].Partitions[j].Partition,
			})
		}
	}
	results, err := k.groups.DeleteOffsets(ctx, req.Group, which)
	if resp.ErrorCode = codeOf(err); err != nil {
		return resp
	}
	n := 0
	for i := range req.Topics {
		t := kmsg.NewOffsetDeleteResponseTopic()
		t.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			p := kmsg.NewOffsetDeleteResponseTopicPartition()
			if denied[i] != codeNone {
				p.Partition, p.ErrorCode = req.Topics[i].Partitions[j].Partition, denied[i]
				t.Partitions = append(t.Partitions, p)
				continue
			}
			p.Partition, p.ErrorCode = which[n].Partition, codeOf(results[n])
			if _, err := k.broker.PartitionState(t.Topic, p.Partition); err != nil {
				p.ErrorCode = codeOf(err)
			}
			t.Partitions = append(t.Partitions, p)
			n++
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}
