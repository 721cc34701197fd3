package api

import (
	"errors"
	"slices"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
)

// authorizeAcks checks the acknowledged topics that a poll no longer subscribes to. An ack
// proves what was served, not that its holder may still commit it.
func (s *Server) authorizeAcks(who *auth.Identity, p *pollParams, acks []coordinator.Acked) error {
	for i := range acks {
		if _, subscribed := slices.BinarySearch(p.topics, acks[i].Topic); subscribed {
			continue // knownTopics has checked it
		}
		if err := s.requireAcked(who, acks[i].Topic); err != nil {
			return err
		}
	}
	return nil
}

// requireAcked requires Read on a topic of an ack. An ack contains topic ids, so the error
// names the topic only to a caller who may describe it.
func (s *Server) requireAcked(who *auth.Identity, topic string) error {
	err := s.authz.Require(who, auth.Read, authz.Topic(topic))
	if denial, ok := errors.AsType[*problem.Error](err); ok && !s.authz.MayDescribe(who, auth.Topic, topic) {
		denial.Detail = "the ack covers a topic that you are not allowed to read; nothing was committed: poll without ack"
	}
	return err
}

// authorizeAssignment checks a poll again after it has waited for its assignment, and removes
// partitions that the member may not read. The group's leader can be a Kafka client, which
// may assign any topic.
func (s *Server) authorizeAssignment(member *authz.Lease, p *pollParams, seat *coordinator.Seat) error {
	if s.security == nil {
		return nil
	}
	if err := member.Check(s.authz); err != nil {
		return err
	}
	for _, topic := range p.topics {
		if err := s.authz.Require(member.Who, auth.Read, authz.Topic(topic)); err != nil {
			return err
		}
	}
	seat.Assigned = slices.DeleteFunc(seat.Assigned, func(a coordinator.Assigned) bool {
		_, subscribed := slices.BinarySearch(p.topics, a.Topic)
		return !subscribed && !s.authz.May(member.Who, auth.Read, authz.Topic(a.Topic))
	})
	return nil
}
