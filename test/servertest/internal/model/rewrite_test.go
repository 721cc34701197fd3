package model

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server"
	apiclient "github.com/chroniklog/chronik/server/client"
)

const (
	// rewritten loses acknowledged records at the source, so it is not part of the history.
	rewritten = "rewritten"

	uncleanElection = "unclean-election"
	newTopic        = "new-topic"
)

// verifyRewrite gives the source other records at offsets that were copied. The standby must stop, and keep the
// old ones. It is cut off meanwhile, so that it never sees a shorter log.
func (s *standby) verifyRewrite() {
	if s.plan.rewrite == "" {
		return
	}
	r, p, ids := s.r, partitionID{rewritten, 0}, shuffled(s.rng)
	witness, leader, follower := ids[0], ids[1], ids[2]
	r.note("the source rewrites a topic: %s", s.plan.rewrite)
	create := func() {
		r.await(rewritten+" is created", func() error {
			_, err := r.cluster.node(witness).Broker.CreateTopic(r.ctx, server.TopicSpec{
				Name: rewritten, Assignment: [][]server.NodeID{{leader, follower}}, Configs: map[string]string{"min.insync.replicas": "1"},
			})
			if errors.Is(err, server.ErrTopicExists) {
				return nil
			}
			return err
		})
	}
	write := func(value string, count int) {
		for range count {
			req := appendRequest(effect{partitionID: p, value: value}, "")
			r.await(rewritten+" accepts a write", func() error { return r.cluster.send(r.ctx, witness, req.line, req.body).err() })
		}
	}
	awaitEqual := func() (here []copiedRecord) {
		r.await("the standby has "+rewritten, func() error {
			there, err := r.cluster.readExactly(witness, p)
			if err == nil {
				here, err = s.readExactly(s.anyNode(), p)
			}
			if err == nil && (len(here) == 0 || !slices.Equal(here, there)) {
				err = fmt.Errorf("it has %v instead of %v", here, there)
			}
			return err
		})
		return here
	}

	create()
	write("first", s.rng.IntN(3))
	if s.plan.rewrite == uncleanElection {
		r.shutDown(s.rng, follower)
	}
	write("old", 2)
	old, reconnect, reason := awaitEqual(), s.cutSource(), "source_replaced"
	if s.plan.rewrite == uncleanElection {
		reason = "diverged"
		r.crash(s.rng, leader)
		r.cluster.start(follower)
		r.await("the incomplete replica leads", func() error {
			var state partitionState
			if err := r.cluster.get(witness, p.path(), &state); err == nil && state.Leader == follower {
				return nil
			}
			return r.cluster.send(r.ctx, witness, "POST /v1/cluster/elections", toJSON(object{"topic": rewritten, "partition": 0, "unclean": true}), jsonType).err()
		})
		r.cluster.start(leader)
	} else {
		s.deleteTopic(r.cluster.client, rewritten)
		create()
	}
	write("new", len(old)+1)
	if s.rng.IntN(2) == 0 && r.plan.mutation == "" { // the next leader knows only what was stored
		s.crash(1, 2, 3)
	}
	reconnect()

	m := s.awaitStatus(rewritten+" has stopped", func(m *apiclient.Mirror) error {
		if at := partitionsOf(m)[p]; at.Reason == "" && at.LocalEnd <= int64(len(old)) {
			return fmt.Errorf("%+v", at)
		}
		return nil
	})
	r.await("the standby's "+rewritten+" is read", func() error {
		here, err := s.readExactly(s.anyNode(), p)
		if at := partitionsOf(m)[p]; err == nil && (at.Reason != reason || !slices.Equal(here, old)) {
			r.violate("missed stop: %v is %+v, and has %v; want %s and %v", p, at, here, reason, old)
		}
		return err
	})
	r.wait(0)
	s.deleteTopic(s.client, rewritten)
	awaitEqual()
}
