package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server/client"
)

// ClusterRecoverCmd elects leaders for all offline partitions, and sets damaged records aside.
type ClusterRecoverCmd struct {
	Remote         `embed:""`
	Topic          *string `name:"topic" placeholder:"TOPIC" help:"Recover only this topic. Default: all, including internal topics."`
	DryRun         bool    `name:"dry-run" help:"Show which replica would lead and what could be lost, and change nothing."`
	AcceptDataLoss bool    `name:"accept-data-loss" help:"Run the elections and set damaged records aside, although acknowledged records may be lost."`
}

// Help shows examples.
func (ClusterRecoverCmd) Help() string {
	return `Runs an unclean election for each offline partition, and chooses the live replica with the
latest log. Records that only other nodes have are lost, even if those nodes return later.
If you can, start the nodes in the DOWN column instead.

Sets aside damaged batches of which neither a replica nor the continuous backup has a copy.
Readers then continue after them, and get their offsets in "missed".

Exits with 1 if a partition stays offline or damaged, or would after a dry run. It is safe to
run again.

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
		err = errors.Join(c.write(streams, r), c.writeDamage(streams, r))
	}
	switch {
	case err == nil && r.Failed == 0 && r.StillDamaged > 0:
		return fmt.Errorf("%d of %d damaged partition(s) cannot be recovered yet", r.StillDamaged, r.Damaged)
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

func (c ClusterRecoverCmd) writeDamage(streams Streams, r client.Recovery) error {
	var rows [][]any
	for _, d := range r.Damage {
		if d.Error != "" {
			fmt.Fprintf(streams.Err, "%s/%d: %s\n", d.Topic, d.Partition, d.Error)
		}
		if d.BackupError != "" {
			fmt.Fprintf(streams.Err, "%s/%d: the continuous backup may have a copy, but was not read: %s\n", d.Topic, d.Partition, d.BackupError)
		}
		loss := "none, repaired from an intact copy"
		if len(d.Lost) > 0 {
			loss = "offsets " + describeRanges(d.Lost)
		} else if d.Error != "" {
			continue
		} else if len(d.UnreachableNodes) > 0 {
			loss = "none; a node that is down repairs its replica when it returns"
		}
		if len(d.Aborted) > 0 {
			loss += "; transactions without a marker in offsets " + describeRanges(d.Aborted)
		}
		if len(d.Lost) > 0 {
			loss += describeInternalLoss(d.Topic)
		}
		rows = append(rows, []any{d.Topic, d.Partition, list(d.UnreachableNodes), loss})
	}
	if len(rows) > 0 {
		if err := writeTable(streams.Out, "DAMAGED PARTITION DOWN LOSS", rows); err != nil {
			return err
		}
	}
	if hidden := r.Damaged - len(r.Damage); hidden > 0 {
		fmt.Fprintf(streams.Err, "%d damaged partition(s) are not listed, because you may not describe their topics\n", hidden)
	}
	switch {
	case r.Damaged == 0:
	case c.DryRun:
		fmt.Fprintf(streams.Err, "dry run: %d damaged partition(s) would be recovered\n", r.Damaged-r.StillDamaged)
	default:
		fmt.Fprintf(streams.Err, "%d damaged partition(s) recovered\n", r.Damaged-r.StillDamaged)
	}
	return nil
}

// describeInternalLoss says what applications notice if a topic of the cluster itself loses records.
func describeInternalLoss(topic string) string {
	switch topic {
	case "__consumer_offsets":
		return "; a group may repeat records, or lose its offsets and skip to the end: check its offsets before its consumers start"
	case "__share_group_state":
		return "; a queue may deliver all of its jobs again"
	case "__transaction_state":
		return "; a transaction may be repeated or stay open: see `chronik transaction hanging`"
	}
	return ""
}

func describeRanges(ranges []client.OffsetRange) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = fmt.Sprintf("%d to %d", r.FirstOffset, r.LastOffset)
	}
	return strings.Join(texts, ", ")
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
