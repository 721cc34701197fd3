package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// ClusterCmd groups the commands over the cluster.
type ClusterCmd struct {
	Status   ClusterStatusCmd   `cmd:"" help:"Show the nodes, their racks, the controller, the Raft state and unhealthy partitions."`
	ID       ClusterIDCmd       `cmd:"" name:"id" help:"Print the cluster's ID."`
	Drain    ClusterDrainCmd    `cmd:"" help:"Move leadership, and optionally replicas, off a node."`
	Spread   ClusterSpreadCmd   `cmd:"" help:"Spread replicas across racks, and balance them across nodes."`
	Remove   ClusterRemoveCmd   `cmd:"" help:"Remove a stopped node that has no replicas."`
	Transfer ClusterTransferCmd `cmd:"" help:"Transfer the controller role to another node."`
	Recover  ClusterRecoverCmd  `cmd:"" help:"Recover offline and damaged partitions, which may lose records."`
	Unfence  ClusterUnfenceCmd  `cmd:"" help:"Accept writes again after a standby has taken over."`
	Backup   ClusterBackupCmd   `cmd:"" help:"Back up topics, records and group offsets to a directory or an object store, or verify a backup."`
	Restore  ClusterRestoreCmd  `cmd:"" help:"Restore a backup into an empty cluster."`
}

// maxClockOffsetMs is the threshold of the alert ChronikClockSkew.
const maxClockOffsetMs = 2000

// ClusterStatusCmd shows the cluster's state.
type ClusterStatusCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (ClusterStatusCmd) Help() string {
	return `Examples:

    chronik cluster status
    chronik cluster status --server http://10.0.0.7:8080 --output json`
}

// Run asks one node what it knows of the cluster.
func (c ClusterStatusCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	s, err := api.Cluster(ctx)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, s)
	}
	controller := "none"
	switch {
	case s.Controller != 0:
		controller = fmt.Sprint(s.Controller)
	case s.AsOf != nil:
		controller = "none since " + s.AsOf.Format(time.RFC3339)
	}
	fmt.Fprintf(streams.Out, "cluster            %s\nasked node         %d\ncontroller         %s\n",
		s.ClusterID, s.NodeID, controller)
	if s.ReadOnly != "" {
		fmt.Fprintf(streams.Out, "read-only          %s\n", s.ReadOnly)
	}
	fmt.Fprintf(streams.Out, "raft               term %d, last index %d, commit %d, applied %d\n",
		s.Raft.Term, s.Raft.LastIndex, s.Raft.Commit, s.Raft.Applied)
	fmt.Fprintf(streams.Out, "voters             %s\nlearners           %s\n", list(s.Raft.Voters), list(s.Raft.Learners))
	fmt.Fprintf(streams.Out, "partitions         %d of %d topic(s)\n", s.Partitions, s.Topics)
	if s.AsOf == nil {
		fmt.Fprintf(streams.Out, "offline            %d partition(s)\nunder-replicated   %d partition(s)\n\n",
			s.OfflinePartitions, s.UnderReplicatedPartitions)
	} else {
		fmt.Fprintf(streams.Out, "offline            unknown (%d partition(s) then)\n"+
			"under-replicated   unknown (%d partition(s) then)\n\n", s.OfflinePartitions, s.UnderReplicatedPartitions)
	}
	rows := make([][]any, 0, len(s.Nodes))
	for _, n := range s.Nodes {
		state := nodeState(n)
		if s.AsOf != nil && n.ID != s.NodeID {
			state = "unknown"
		}
		row := []any{n.ID, state, n.Leaders, n.Replicas, n.HTTP, n.Kafka, n.Peer}
		if len(s.Racks) > 0 {
			row = append(row, cmp.Or(n.Rack, "-"))
		}
		rows = append(rows, row)
	}
	header := "NODE STATE LEADERS REPLICAS HTTP KAFKA PEER"
	if len(s.Racks) > 0 {
		header += " RACK"
	}
	if err := writeTable(streams.Out, header, rows); err != nil {
		return err
	}
	for _, n := range s.Nodes {
		if n.HealthReason != "" {
			fmt.Fprintf(streams.Out, "\nnode %d is unhealthy (%s): %s\n", n.ID, n.Health, n.HealthReason)
		}
		if ms := n.ClockOffsetMs; ms != nil && max(*ms, -*ms) > maxClockOffsetMs {
			fmt.Fprintf(streams.Out, "\nthe clock of node %d differs by %+.1fs from the median of the nodes; synchronize it\n", n.ID, float64(*ms)/1000)
		}
	}
	if err := writeIntegrity(streams.Out, s); err != nil || len(s.Racks) == 0 {
		return err
	}
	return writeRacks(streams.Out, s)
}

// writeIntegrity shows the age of the oldest last pass of scrubbing, and the damage that no node has repaired.
func writeIntegrity(w io.Writer, s client.Cluster) error {
	var oldest *client.Node
	for i, n := range s.Nodes {
		if n.VerifiedSince != nil && (oldest == nil || n.VerifiedSince.Before(*oldest.VerifiedSince)) {
			oldest = &s.Nodes[i]
		}
	}
	if oldest != nil {
		fmt.Fprintf(w, "\nlast full scrub    %v ago (node %d)\n", max(time.Since(*oldest.VerifiedSince), 0).Round(time.Second), oldest.ID)
	}
	if s.DamagedRanges == 0 {
		return nil
	}
	fmt.Fprintf(w, "damaged            %d range(s); see `chronik cluster recover --dry-run`\n\n", s.DamagedRanges)
	var rows [][]any
	for _, d := range s.Damage {
		rows = append(rows, []any{d.Topic, d.Partition, d.Node, describeRanges([]client.OffsetRange{d.OffsetRange})})
	}
	return writeTable(w, "DAMAGED PARTITION NODE OFFSETS", rows)
}

// ClusterIDCmd prints the cluster's id.
type ClusterIDCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (ClusterIDCmd) Help() string {
	return `Pass the ID to each node as --cluster-id, so that a node whose disk was replaced cannot
create a new, empty cluster.

Examples:

    chronik cluster id
    chronik cluster id --server http://10.0.0.7:8080`
}

// Run prints only the id, for use in scripts.
func (c ClusterIDCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	s, err := api.Cluster(ctx)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]string{"cluster_id": s.ClusterID})
	}
	_, err = fmt.Fprintln(streams.Out, s.ClusterID)
	return err
}

// nodeState is how a node is, in a word or two.
func nodeState(n client.Node) string {
	state := "alive"
	if !n.Alive {
		state = "away"
	}
	if n.Draining {
		state += ",draining"
	}
	if n.HealthReason != "" {
		state += "," + n.Health
	}
	if !n.Voter {
		state += ",learner"
	}
	return state
}

// ClusterRemoveCmd removes a node.
type ClusterRemoveCmd struct {
	Remote `embed:""`
	Node   int32 `arg:"" help:"ID of the node."`
}

// Help shows examples.
func (ClusterRemoveCmd) Help() string {
	return `The node must be stopped and have no replicas, so drain it first. Drain a permanently lost
node in the same way: its replicas are then rebuilt from the other nodes.

Examples:

    chronik cluster drain 3 --replicas --wait
    chronik cluster remove 3`
}

// Run removes the node.
func (c ClusterRemoveCmd) Run(ctx context.Context, streams Streams) error {
	if err := checkNode(c.Node); err != nil {
		return err
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if err := api.RemoveNode(ctx, c.Node); err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]int32{"removed": c.Node})
	}
	_, err = fmt.Fprintf(streams.Err, "node %d removed\n", c.Node)
	return err
}

// ClusterTransferCmd moves the controller.
type ClusterTransferCmd struct {
	Remote `embed:""`
	Node   int32 `arg:"" help:"ID of the new controller."`
}

// Help shows examples.
func (ClusterTransferCmd) Help() string {
	return `Examples:

    chronik cluster transfer 2`
}

// Run moves the controller and waits until it has moved.
func (c ClusterTransferCmd) Run(ctx context.Context, streams Streams) error {
	if err := checkNode(c.Node); err != nil {
		return err
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	s, err := api.MoveController(ctx, c.Node)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, s)
	}
	_, err = fmt.Fprintf(streams.Err, "node %d is the controller, term %d\n", s.Controller, s.Term)
	return err
}

// checkNode refuses what is no node id.
func checkNode(id int32) error {
	if id < 1 {
		return usagef("%d is not a valid node ID: \"chronik cluster status\" lists them", id)
	}
	return nil
}
