package main

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// ClusterRecoverCmd elects leaders for all offline partitions.
type ClusterRecoverCmd struct {
	Remote         `embed:""`
	Topic          *string `name:"topic" placeholder:"TOPIC" help:"Recover only this topic. Default: all, including internal topics."`
	DryRun         bool    `name:"dry-run" help:"Show which replica would lead and what could be lost, and change nothing."`
	AcceptDataLoss bool    `name:"accept-data-loss" help:"Run the elections, although acknowledged records may be lost."`
}

// Help shows examples.
func (ClusterRecoverCmd) Help() string {
	return `Runs an unclean election for each offline partition, and chooses the live replica with the
latest log. Records that only other nodes have are lost, even if those nodes return later.
If you can, start the nodes in the DOWN column instead.

Exits with 1 if a partition stays offline, or would after a dry run. It is safe to run again.

Examples:

    chronik cluster recover --dry-run
    chronik cluster recover --accept-data-loss`
}

// Run plans or runs the elections.
func (c ClusterRecoverCmd) Run(ctx context.Context, streams Streams) error {
	o := client.RecoveryOptions{DryRun: c.DryRun, AcceptDataLoss: c.AcceptDataLoss}
	switch {
	case !c.DryRun && !c.AcceptDataLoss:
		return usagef("acknowledged records may be lost: see which with --dry-run, then pass --accept-data-loss")
	case c.Topic != nil && *c.Topic == "":
		return usagef("--topic is empty: omit it to select all topics")
	case c.Topic != nil:
		o.Topic = *c.Topic
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	r, err := api.Recover(ctx, o)
	if err != nil {
		return err
	}
	if c.JSON() {
		err = writeJSON(streams.Out, r)
	} else {
		err = c.write(streams, r)
	}
	switch {
	case err != nil || r.Failed == 0:
		return err
	case c.DryRun:
		return fmt.Errorf("%d of %d partition(s) would stay offline", r.Failed, r.Offline)
	}
	return fmt.Errorf("%d of %d partition(s) are still offline", r.Failed, r.Offline)
}

func (c ClusterRecoverCmd) write(streams Streams, r client.Recovery) error {
	var rows [][]any
	for _, p := range r.Partitions {
		if p.Plan != nil {
			missing, loss := describeLoss(p.Plan)
			rows = append(rows, []any{p.Topic, p.Partition, p.Plan.Leader, missing, loss})
		}
	}
	if len(rows) > 0 {
		if err := writeTable(streams.Out, "TOPIC PARTITION LEADER DOWN LOSS", rows); err != nil {
			return err
		}
	}
	for _, p := range r.Partitions {
		if p.Error != "" {
			fmt.Fprintf(streams.Err, "%s/%d: %s\n", p.Topic, p.Partition, p.Error)
		}
	}
	if hidden := r.Offline - len(r.Partitions); hidden > 0 {
		fmt.Fprintf(streams.Err, "%d partition(s) are not listed, because you may not describe their topics\n", hidden)
	}
	switch {
	case r.Offline == 0:
		fmt.Fprintln(streams.Err, "no partition is offline")
	case c.DryRun:
		fmt.Fprintf(streams.Err, "dry run: %d partition(s) would be recovered\n", r.Offline-r.Failed)
	default:
		fmt.Fprintf(streams.Err, "%d partition(s) recovered\n", r.Offline-r.Failed)
	}
	return nil
}

// describeLoss lists the replicas that are down, and says which acknowledged records an election can lose.
func describeLoss(plan *client.ElectionPlan) (down, loss string) {
	loss = "unknown"
	if plan.LostFromOffset != nil {
		loss = fmt.Sprintf("any records from offset %d", *plan.LostFromOffset)
	}
	var nodes []int32
	for _, r := range plan.Replicas {
		switch {
		case !r.Alive:
			nodes = append(nodes, r.Node)
		case r.Node == plan.Leader && r.Complete:
			loss += fmt.Sprintf(", only if node %d has lost data on its disk", r.Node)
		}
	}
	for _, r := range plan.Replicas {
		if r.TruncatedOffsets != nil && *r.TruncatedOffsets > 0 {
			loss += fmt.Sprintf("; node %d discards at least %d offset(s)", r.Node, *r.TruncatedOffsets)
		}
	}
	return list(nodes), loss
}
