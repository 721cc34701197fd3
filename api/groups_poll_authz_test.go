package api

import (
	"testing"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// deniesTopic is a Security that allows everything except one topic.
type deniesTopic struct {
	fakeSecurity
	topic string
}

func (d *deniesTopic) Allowed(_ *auth.Identity, _ auth.Operation, on auth.Resource) bool {
	return on != authz.Topic(d.topic)
}

func (d *deniesTopic) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	return d.Allowed(who, op, on)
}

func TestAssignmentsAreAuthorized(t *testing.T) {
	t.Parallel()
	security := &deniesTopic{topic: "foreign"}
	d := testDeps(t, &fakeBroker{draining: make(chan struct{})})
	d.Security = security
	s, p := newServer(d), &pollParams{topics: []string{"mine"}}
	member := &authz.Lease{Who: &auth.Identity{Principal: "User:alice"}, Op: auth.Read, On: auth.Resource{Type: auth.Group, Name: "g"}}
	seat := &coordinator.Seat{Assigned: []coordinator.Assigned{
		{TopicPartition: group.TopicPartition{Topic: "foreign"}}, {TopicPartition: group.TopicPartition{Topic: "mine"}},
	}}
	if err := s.authorizeAssignment(member, p, seat); err != nil || len(seat.Assigned) != 1 || seat.Assigned[0].Topic != "mine" {
		t.Errorf("the leader assigned a denied topic: %+v, %v", seat.Assigned, err)
	}
	security.topic = "mine"
	if err := s.authorizeAssignment(member, p, seat); err == nil {
		t.Error("a topic that was denied while the poll waited is served")
	}
}
