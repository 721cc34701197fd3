package coordinator

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/storage/record"
)

// ConsumerHeartbeat takes a member of the consumer protocol (KIP-848) in, one
// step further, or out. The reply comes when what it tells is stored.
func (c *Coordinator) ConsumerHeartbeat(
	ctx context.Context, id string, e group.ConsumerHeartbeat,
) (group.Reply, error) {
	r, err := c.ask(ctx, id, e.Epoch == 0, func(t group.Token) group.Event { e.Token = t; return e })
	if errors.Is(err, group.ErrUnknownGroup) && errors.Is(err, group.ErrUnknownMember) {
		err = fmt.Errorf("%w: %q", group.ErrUnknownGroup, id)
	}
	return r, err
}

// suit prepares a group for a member that joins with the other protocol. Called with mu held.
func (s *shard) suit(e *entry, ev group.Event) error {
	_, consumer := e.g.(*group.ConsumerGroup)
	if e.g.State() != group.Empty {
		return s.mixProtocols(e, ev)
	}
	if consumer && !e.g.Idle() && s.c.o.StoresMixedGroups() {
		return nil // replies may wait for a further write of the group, so it takes the member and is downgraded
	}
	id := e.g.ID()
	switch x := ev.(type) {
	case group.ConsumerHeartbeat:
		if x.Epoch == 0 && !consumer {
			return s.become(e, group.NewConsumerGroup(id, s.c.o.Group, catalog{s.c.o.Topics}))
		}
	case group.Join:
		if x.MemberID == "" && consumer {
			return s.become(e, group.New(id, s.c.o.Group))
		}
	case group.Attend:
		if consumer {
			return s.become(e, group.New(id, s.c.o.Group))
		}
	}
	return nil
}

// mixProtocols lets a member join a group whose members use the other protocol. Called with mu held.
func (s *shard) mixProtocols(e *entry, ev group.Event) error {
	switch x := ev.(type) {
	case group.ConsumerHeartbeat:
		if g, classic := e.g.(*group.Group); classic && x.Epoch == 0 {
			return s.upgrade(e, g, &x)
		}
	case group.Join, group.Attend:
		if g, consumer := e.g.(*group.ConsumerGroup); consumer && !s.c.o.StoresMixedGroups() && !g.Mixed() {
			return s.rejectMixing(g.ID(), "consumer")
		}
	}
	return nil
}

// rejectMixing also logs its error, because a JoinGroup response has no message.
func (s *shard) rejectMixing(id, protocol string) error {
	s.c.o.Logger.Warn("a group cannot mix protocols until all nodes are upgraded", "group", id, "protocol", protocol)
	return fmt.Errorf("%w: the members use the %s protocol, and a group cannot mix protocols until all nodes are upgraded; "+
		"finish the upgrade, or stop all members first", group.ErrInconsistentProtocol, protocol)
}

// upgrade converts a classic group with members. The caller holds mu, and passes the heartbeat to the new group.
func (s *shard) upgrade(e *entry, g *group.Group, joining *group.ConsumerHeartbeat) error {
	if !s.c.o.StoresMixedGroups() {
		return s.rejectMixing(g.ID(), "classic")
	}
	next, replies, err := g.Upgrade(s.c.steady(), joining, catalog{s.c.o.Topics})
	if err != nil {
		return err
	}
	s.apply(e, replies)
	e.g = next
	s.c.o.Logger.Info("group switched protocols", "group", g.ID(), "protocol", "consumer", "members", next.Size())
	return nil
}

// downgrade converts a consumer protocol group that has only classic members left. Called with mu held.
func (s *shard) downgrade(e *entry) {
	g, consumer := e.g.(*group.ConsumerGroup)
	if !consumer {
		return
	}
	next, effects := g.Downgrade(s.c.steady())
	if next == nil {
		return
	}
	e.g = next
	s.c.o.Logger.Info("group switched protocols", "group", g.ID(), "protocol", "classic", "members", next.Size())
	s.apply(e, effects)
}

// become replaces an empty group and deletes the records of what it was: those
// of its next life come after. Called with mu held.
func (s *shard) become(e *entry, next machine) error {
	keys := e.g.Keys()
	if e.g.Generation() == 0 {
		e.g = next
		return nil // it was never stored
	}
	pending, err := s.Write(func(b *record.Builder, now int64) {
		for _, key := range keys {
			b.Append(now, key, nil, nil)
		}
	})
	if err != nil {
		return err
	}
	e.g = next
	e.writes++
	s.Go(func() {
		_, err := s.Await(pending)
		s.mu.Lock()
		defer s.mu.Unlock()
		e.wrote()
		if err != nil {
			s.Drop() // which of its lives the log has is not known
		}
	})
	return nil
}

// catalog shows the cluster's topics to groups.
type catalog struct{ topics Topics }

// Version implements group.Catalog.
func (c catalog) Version() uint64 { return c.topics.TopicsVersion() }

// Topic implements group.Catalog.
func (c catalog) Topic(name string) (group.CatalogTopic, bool) {
	t, err := c.topics.Topic(name)
	return show(&t), err == nil
}

// TopicByID implements group.Catalog.
func (c catalog) TopicByID(id [16]byte) (group.CatalogTopic, bool) {
	t, err := c.topics.TopicByID(id)
	return show(&t), err == nil
}

// configSource is an optional method of Topics.
type configSource interface {
	GroupConfigs(group string) map[string]string
}

var _ configSource = (*server.Broker)(nil)

// GroupConfig returns the value of a group's integer config, or 0 if it is not set.
func (c catalog) GroupConfig(id, name string) (n int64) {
	if source, ok := c.topics.(configSource); ok {
		if value := source.GroupConfigs(id)[name]; value != "" {
			n, _ = strconv.ParseInt(value, 10, 32) // it was validated before it was stored
		}
	}
	return n
}

// catalogPage is how many topics are looked at at once.
const catalogPage = 1000

// Each implements group.Catalog.
func (c catalog) Each(visit func(group.CatalogTopic)) {
	after := ""
	for {
		list, more := c.topics.Topics("", after, catalogPage)
		for i := range list {
			visit(show(&list[i]))
			after = list[i].Name
		}
		if !more {
			return
		}
	}
}

func show(t *server.Topic) group.CatalogTopic {
	return group.CatalogTopic{ID: t.ID, Name: t.Name, Partitions: t.Partitions}
}
