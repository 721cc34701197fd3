package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
)

// drainEvery is how often a draining is looked at.
const drainEvery = 250 * time.Millisecond

// voteTimeout is how long a drained node may take to hand over the only vote, which needs a few seconds.
const voteTimeout = 20 * time.Second

// ClusterDrainCmd drains a node, or ends that.
type ClusterDrainCmd struct {
	Remote   `embed:""`
	Node     int32         `arg:"" help:"ID of the node."`
	Replicas bool          `name:"replicas" help:"Also move the node's replicas to other nodes, so that it can be removed."`
	Throttle config.Bytes  `name:"throttle" help:"With --replicas, limit the bytes per second that each node sends for the move. 0 means no limit."`
	End      bool          `name:"end" help:"Stop draining, so that the node can lead partitions again."`
	Wait     bool          `name:"wait" help:"Wait until the node is drained."`
	Timeout  time.Duration `name:"timeout" default:"0s" help:"Fail if --wait takes longer than this. 0 means no timeout."`
}

// Help shows examples.
func (ClusterDrainCmd) Help() string {
	return `Without --replicas, the node gives up leadership but keeps its data. Use this before a
restart. With --replicas, every replica is first copied to another live node. To change the
throttle, run the command again.

Examples:

    chronik cluster drain 2 --wait               # before restarting node 2
    chronik cluster drain 2 --end                # after the restart
    chronik cluster drain 3 --replicas --wait    # before removing node 3
    chronik cluster drain 3 --replicas --wait --throttle 20MiB`
}

// Run begins or ends the draining and, if asked to, waits for its end.
func (c ClusterDrainCmd) Run(ctx context.Context, streams Streams) error {
	if err := checkNode(c.Node); err != nil {
		return err
	}
	if c.End && (c.Replicas || c.Wait) {
		return usagef("--end cannot be used with --replicas or --wait")
	}
	if c.Throttle != 0 && !c.Replicas {
		return usagef("--throttle limits how fast replicas move: add --replicas")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if c.Replicas {
		if err := c.mind(ctx, api, streams); err != nil {
			return err
		}
	}
	var n client.Node
	if c.End {
		n, err = api.EndDrain(ctx, c.Node)
	} else {
		n, err = c.drain(ctx, api, streams.Err)
	}
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, n)
	}
	_, err = fmt.Fprintln(streams.Err, c.report(n))
	return err
}

// drain starts the drain. With --wait, it repeats a request that timed out, as one does while an evicted node
// catches up, and then waits until the node is drained.
func (c ClusterDrainCmd) drain(ctx context.Context, api *client.Client, out io.Writer) (client.Node, error) {
	n, err := api.Drain(ctx, c.Node, c.Replicas, int64(c.Throttle))
	if !c.Wait {
		return n, err
	}
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	var problem *client.Problem
	for errors.As(err, &problem) && problem.Code == "outcome_unknown" {
		fmt.Fprintf(out, "repeating the request: %s\n", problem.Detail)
		select {
		case <-time.After(drainEvery):
			n, err = api.Drain(ctx, c.Node, c.Replicas, int64(c.Throttle))
		case <-ctx.Done():
		}
		if err != nil && ctx.Err() != nil {
			return n, fmt.Errorf("node %d is not drained yet: %w", c.Node, context.Cause(ctx))
		}
	}
	if err != nil {
		return n, err
	}
	n, err = c.await(ctx, api, out, n)
	if err != nil || !c.Replicas {
		return n, err
	}
	n.Voter, err = c.awaitQuorum(ctx, api)
	return n, err
}

// awaitQuorum waits until the cluster can have a controller without the node, because its removal needs one.
func (c ClusterDrainCmd) awaitQuorum(ctx context.Context, api *client.Client) (voter bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	var reason error
	for {
		cluster, err := api.Cluster(ctx)
		switch {
		case err == nil:
			reason = checkQuorumWithout(cluster, c.Node)
		case reason == nil || ctx.Err() == nil:
			return false, fmt.Errorf("check the metadata quorum: %w", err)
		}
		if reason == nil {
			return slices.Contains(cluster.Raft.Voters, c.Node), nil
		}
		select {
		case <-time.After(drainEvery):
		case <-ctx.Done():
			return true, reason
		}
	}
}

// checkQuorumWithout returns an error unless a majority of the voters is alive without the node.
func checkQuorumWithout(cluster client.Cluster, id int32) error {
	voters, left := cluster.Raft.Voters, 0
	for _, n := range cluster.Nodes {
		if n.ID != id && n.Alive && slices.Contains(voters, n.ID) {
			left++
		}
	}
	if !slices.Contains(voters, id) || 2*left > len(voters) {
		return nil
	}
	return fmt.Errorf("node %d holds no replicas, but do not stop it: without it, %d of the %d voter(s) are alive, and there would "+
		"be no controller. Check that the other nodes are up, healthy and not draining, and that this one runs 0.5.0 or later. "+
		"Then run this command again", id, left, len(voters))
}

// mind tells what is lost when no node is left for a third copy, and asks a
// person whether that is meant. Scripts go on.
func (c ClusterDrainCmd) mind(ctx context.Context, api *client.Client, streams Streams) error {
	cluster, err := api.Cluster(ctx)
	if err != nil {
		return err
	}
	left := 0
	for _, n := range cluster.Nodes {
		if n.ID != c.Node && n.Alive && !n.Draining {
			left++
		}
	}
	topics := 0
	err = api.Topics(ctx, "", func(t client.Topic) error {
		if int(t.ReplicationFactor) > left {
			topics++
		}
		return nil
	})
	if err != nil || topics == 0 {
		return err
	}
	fmt.Fprintf(streams.Err, "%d topic(s) have more replicas than the %d remaining node(s). Topics with the default replication\n"+
		"factor keep %d, and acks=all may then need fewer in-sync replicas. If a topic has an explicit one, the drain is rejected.\n",
		topics, left, left)
	if !isInteractive(streams) {
		return nil
	}
	return agreed(streams.In, streams.Err)
}

var errNotAgreed = errors.New("nothing was changed")

// agreed asks a person whether to go on.
func agreed(in io.Reader, out io.Writer) error {
	fmt.Fprint(out, "Continue? [y/N] ")
	answer, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && err != io.EOF {
		return err
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return nil
	}
	return errNotAgreed
}

// await looks at the node until it is drained, and shows how far it has come:
// at a terminal in one line that changes, elsewhere in a line now and then.
func (c ClusterDrainCmd) await(
	ctx context.Context, api *client.Client, out io.Writer, n client.Node,
) (client.Node, error) {
	shown, rest := newStatusLine(out, 0), drainProgress{}
	defer shown.clear()
	tick := time.NewTicker(drainEvery)
	defer tick.Stop()
	for !c.done(n) {
		left := rest.left(time.Now(), n.BytesLeft)
		shown.print(func() string { return c.report(n) + left })
		select {
		case <-tick.C:
		case <-ctx.Done():
			return n, fmt.Errorf("%s%s: %w", c.report(n), left, context.Cause(ctx))
		}
		next, err := c.look(ctx, api)
		switch {
		case err == nil:
			n = next
		case ctx.Err() == nil:
			return n, fmt.Errorf("check node %d: %w", c.Node, err)
		} // else the time is over, which the next turn tells with what was seen last
	}
	return n, nil
}

// drainProgress estimates the rest of a draining.
type drainProgress struct {
	// began is when first bytes were left; the rate since tells when none is.
	began time.Time
	first int64
}

// left tells how many bytes are to be copied and how long that will take, as
// far as it is known.
func (p *drainProgress) left(now time.Time, bytes *int64) string {
	if bytes == nil || *bytes <= 0 {
		return ""
	}
	if *bytes > p.first { // the first look, or there is more than before
		p.began, p.first = now, *bytes
	}
	text := fmt.Sprintf(", %.1f MB to copy", float64(*bytes)/1e6)
	if done := p.first - *bytes; done > 0 {
		rest := time.Duration(float64(now.Sub(p.began)) * float64(*bytes) / float64(done))
		text += fmt.Sprintf(", about %v left", rest.Round(time.Second))
	}
	return text
}

// look asks for the node. What it was given since the draining began, by a
// topic that was created meanwhile, has to go, too.
func (c ClusterDrainCmd) look(ctx context.Context, api *client.Client) (client.Node, error) {
	n, err := api.Node(ctx, c.Node)
	if err == nil && c.Replicas && n.Draining && n.Replicas > 0 && n.Reassigning == 0 {
		return api.Drain(ctx, c.Node, true, int64(c.Throttle))
	}
	return n, err
}

func (c ClusterDrainCmd) done(n client.Node) bool {
	return n.Leaders == 0 && (!c.Replicas || n.Replicas == 0)
}

// report tells what the node still has.
func (c ClusterDrainCmd) report(n client.Node) string {
	switch {
	case !n.Draining:
		return fmt.Sprintf("node %d is not draining", n.ID)
	case c.done(n) && c.Replicas:
		return fmt.Sprintf("node %d is drained: it leads no partitions and holds no replicas", n.ID)
	case c.done(n):
		return fmt.Sprintf("node %d is drained: it leads no partitions and holds %d replica(s)", n.ID, n.Replicas)
	}
	return fmt.Sprintf("node %d is draining: it leads %d partition(s) and holds %d replica(s), %d of them being moved",
		n.ID, n.Leaders, n.Replicas, n.Reassigning)
}
