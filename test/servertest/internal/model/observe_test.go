package model

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// state is what readers of committed records see at one moment.
type state struct {
	ranges map[partitionID]offsetRange
	logs   map[partitionID][]storedRecord
	// views are the table's live values by key, for each way of reading them.
	views map[string]map[string]string
	// groups are the committed offsets, as values of effects.
	groups map[string]string
}

type offsetRange struct {
	Start  int64 `json:"log_start_offset"`
	End    int64 `json:"high_watermark"`
	Stable int64 `json:"last_stable_offset"`
	Epoch  int32 `json:"leader_epoch"`
}

type storedRecord struct {
	Offset     int64
	Key, Value string // the value of a tombstone is empty
}

type partitionState struct {
	topic                 string
	Partition             int32
	Leader                int32
	Replicas, ISR, Target []int32
}

// settled reports whether the partition has so many replicas, all in sync, and is not being moved.
func (s partitionState) settled(replicas int) bool {
	return s.Leader != 0 && len(s.Replicas) == replicas && len(s.ISR) == replicas && len(s.Target) == 0
}

// partitions returns all partitions as a node sees them.
func (c *client) partitions(node int32) (map[partitionID]partitionState, error) {
	states := map[partitionID]partitionState{}
	for _, topic := range c.topics {
		var list struct{ Partitions []partitionState }
		res := c.send(c.ctx, node, "GET /v1/topics/"+topic+"/partitions", "")
		if res.problem.Code == "unknown_topic" && len(c.httpAddrs) == 1 && strings.HasPrefix(topic, "__") {
			continue // a restored node creates them on first use
		}
		if err := res.decode(&list); err != nil {
			return nil, err
		}
		for _, s := range list.Partitions {
			s.topic = topic
			states[partitionID{topic, s.Partition}] = s
		}
	}
	return states, nil
}

// observe waits until no transaction is open, and reads a state during which no log grew
// and no leader changed.
func (r *run) observe(c *client, node int32) (s *state) {
	writes := r.history.snapshot()
	r.await("all transactions are decided and everything can be read", func() error {
		before, err := c.ranges(node)
		if err != nil {
			return err
		}
		if s, err = c.readState(node, before, writes); err != nil {
			return err
		}
		if s.ranges, err = c.ranges(node); err != nil {
			return err
		}
		if !maps.EqualFunc(before, s.ranges, func(a, b offsetRange) bool { return a.End == b.End && a.Epoch == b.Epoch }) {
			return fmt.Errorf("partitions changed from %v to %v", before, s.ranges)
		}
		return nil
	})
	return s
}

func (c *client) ranges(node int32) (map[partitionID]offsetRange, error) {
	states, err := c.partitions(node)
	if err != nil {
		return nil, err
	}
	ranges := map[partitionID]offsetRange{}
	for p := range states {
		var o offsetRange
		if err := c.get(node, p.path()+"/offsets?linearizable=true", &o); err != nil {
			return nil, err
		}
		if o.Stable < o.End {
			open := c.send(c.ctx, node, "GET /v1/transactions?open=true", "")
			return nil, fmt.Errorf("%v has an open transaction: %+v; coordinators know %s", p, o, bytes.TrimSpace(open.body))
		}
		ranges[p] = o
	}
	return ranges, nil
}

func (c *client) readState(node int32, ranges map[partitionID]offsetRange, writes []*write) (*state, error) {
	s := &state{logs: map[partitionID][]storedRecord{}}
	folded, listed, single := map[string]string{}, map[string]string{}, map[string]string{}
	s.views = map[string]map[string]string{"the log": folded, "the key listing": listed, "GET of a key": single}
	var err error
	for p := range ranges {
		if !slices.Contains([]string{events, expiring, table, feed, resized, orders}, p.topic) {
			continue
		}
		if s.logs[p], err = c.readPages(node, p.path()+"/records?from=earliest"); err != nil {
			return nil, err
		}
		for _, record := range s.logs[p] {
			if p.topic == table {
				folded[record.Key] = record.Value
			}
		}
	}
	rows, err := c.readPages(node, "/v1/topics/"+table+"/keys?format=json")
	if err != nil {
		return nil, err
	}
	for _, record := range rows {
		listed[record.Key] = record.Value
	}
	for _, key := range keysOf(table, writes) {
		switch res := c.send(c.ctx, node, "GET "+keyPath(key), ""); {
		case res.ok():
			single[key] = unpadded(string(res.body))
		case res.problem.Code != "unknown_key":
			return nil, res.err()
		}
	}
	s.groups, err = c.readGroups(keysOf(groupOffsets, writes))
	return s, err
}

func (c *client) readPages(node int32, path string) ([]storedRecord, error) {
	return readPagesAs(c, node, path, storedRecord.unpadded)
}

func (r storedRecord) unpadded() storedRecord {
	r.Value = strings.Clone(unpadded(r.Value))
	return r
}

func readPagesAs[Sent, Kept any](c *client, node int32, path string, convert func(Sent) Kept) ([]Kept, error) {
	return readPagesFrom(c, node, path, new(string), convert)
}

// readPagesFrom begins at a cursor unless that is empty, and advances it.
func readPagesFrom[Sent, Kept any](c *client, node int32, path string, cursor *string, convert func(Sent) Kept) (records []Kept, err error) {
	if !strings.Contains(path, "&limit=") {
		path += "&limit=200"
	}
	for {
		next := path
		if *cursor != "" {
			next += "&cursor=" + *cursor
		}
		var page struct {
			Records []Sent
			Cursor  string
			More    bool
		}
		if err := c.get(node, next, &page); err != nil {
			return nil, err
		}
		for _, record := range page.Records {
			records = append(records, convert(record))
		}
		*cursor = page.Cursor
		if !page.More {
			return records, nil
		}
	}
}

// readGroups fails while a group waits for a transaction, as its consumers would.
func (c *client) readGroups(groups []string) (map[string]string, error) {
	cl := c.kafka()
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	committed := map[string]string{}
	for _, group := range groups {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Group, req.RequireStable = group, true
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: input, Partitions: []int32{0}}}
		resp, err := req.RequestWith(ctx, cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return nil, fmt.Errorf("offsets of group %s: %w", group, err)
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, fmt.Errorf("offsets of group %s: %w", group, err)
				}
				if p.Offset >= 0 {
					committed[group] = offsetValue(group, p.Offset)
				}
			}
		}
	}
	return committed, nil
}

// keysOf returns the keys that were written to a topic.
func keysOf(topic string, writes []*write) (keys []string) {
	for _, w := range writes {
		for _, e := range w.effects {
			if e.topic == topic {
				keys = append(keys, e.key)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
