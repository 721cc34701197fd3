package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// The pause between two checks of a spread grows from spreadFirstPause to spreadLastPause,
// because the node plans the remaining moves for each.
const (
	spreadFirstPause = 100 * time.Millisecond
	spreadLastPause  = 2 * time.Second
)

// ClusterSpreadCmd spreads replicas across racks and nodes.
type ClusterSpreadCmd struct {
	Remote   `embed:""`
	Retry    `embed:""`
	DryRun   bool          `name:"dry-run" help:"Show the plan, and change nothing."`
	Throttle *config.Bytes `name:"throttle" placeholder:"BYTES" help:"Limit the bytes per second that each node sends. 0 means no limit."`
	MaxMoves int           `name:"max-moves" placeholder:"N" help:"Move at most this many partitions at once. Default: 16."`
	Stop     bool          `name:"stop" help:"Stop the running spread. Moves in flight continue."`
	Wait     bool          `name:"wait" default:"true" negatable:"" help:"Wait until the spread is complete."`
	Timeout  time.Duration `name:"timeout" default:"0s" help:"Fail if waiting takes longer than this. 0 means no timeout."`
}

// Help shows examples.
func (ClusterSpreadCmd) Help() string {
	return `Moves the replicas of partitions that are in too few racks, and balances replicas and leaders
across all nodes, including new ones. Reads and writes continue meanwhile. The controller does
the work, so interrupting this command does not stop it. To change an option or to resume
waiting, run the command again; options that you omit keep their values.

Examples:

    chronik cluster spread --dry-run
    chronik cluster spread --throttle 20MiB
    chronik cluster spread --stop`
}

// spreadResult is the command's JSON output.
type spreadResult struct {
	Plan   *client.SpreadPlan   `json:"plan,omitempty"`   // unless the spread was stopped
	Status *client.SpreadStatus `json:"status,omitempty"` // after waiting or stopping
}

// Run plans, starts or stops a spread.
func (c ClusterSpreadCmd) Run(ctx context.Context, streams Streams) error {
	switch {
	case c.Stop && (c.DryRun || c.Throttle != nil || c.MaxMoves != 0):
		return usagef("--stop cannot be used with --dry-run, --throttle or --max-moves")
	case c.Timeout != 0 && (c.Stop || c.DryRun || !c.Wait):
		return usagef("--timeout limits the wait, so it cannot be used with --stop, --dry-run or --no-wait")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if c.Stop {
		return c.stop(ctx, api, streams)
	}
	var plan client.SpreadPlan
	if c.DryRun {
		plan, err = api.PlanSpread(ctx)
	} else {
		plan, err = api.StartSpread(ctx, client.SpreadOptions{Throttle: (*int64)(c.Throttle), MaxMoves: c.MaxMoves})
	}
	if err != nil {
		return err
	}
	if !c.JSON() {
		if err := writeSpreadPlan(streams.Out, plan); err != nil {
			return err
		}
	}
	if c.Wait && !c.DryRun {
		return c.finish(ctx, api, streams, plan)
	}
	if c.JSON() {
		return writeJSON(streams.Out, spreadResult{Plan: &plan})
	}
	switch {
	case c.DryRun:
		fmt.Fprintf(streams.Out, "\n%d partition(s) would be moved; nothing was changed\n", plan.TotalMoves)
	case plan.TotalMoves == 0:
		fmt.Fprintln(streams.Err, "nothing to move")
	default:
		fmt.Fprintf(streams.Err, "started to move %d partition(s)\n", plan.TotalMoves)
	}
	return nil
}

func (c ClusterSpreadCmd) stop(ctx context.Context, api *client.Client, streams Streams) error {
	status, err := api.StopSpread(ctx)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, spreadResult{Status: &status})
	}
	_, err = fmt.Fprintln(streams.Err, "no spread is running now:", spreadProgress(status))
	return err
}

// finish waits for the spread, and fails unless it left nothing to do.
func (c ClusterSpreadCmd) finish(ctx context.Context, api *client.Client, streams Streams, plan client.SpreadPlan) error {
	status, err := c.await(ctx, api, streams.Err)
	if err != nil {
		return err
	}
	if c.JSON() {
		if err := writeJSON(streams.Out, spreadResult{Plan: &plan, Status: &status}); err != nil {
			return err
		}
	}
	switch left := status.Remaining; {
	case left.TotalMoves > 0:
		return fmt.Errorf("the spread was stopped, or the cluster has changed: %s; run the command again", spreadProgress(status))
	case len(left.Skipped) > 0:
		first := left.Skipped[0]
		return fmt.Errorf("%d partition(s) were skipped, such as %s/%d: %s", left.TotalSkipped, first.Topic, first.Partition, first.Detail)
	case left.TotalSkipped > 0:
		return fmt.Errorf("%d partition(s) of topics that you may not describe were skipped", left.TotalSkipped)
	case c.JSON():
	case plan.TotalMoves == 0:
		fmt.Fprintln(streams.Err, "nothing to move")
	default:
		fmt.Fprintln(streams.Err, "the spread is complete")
	}
	return nil
}

// await shows the progress until no spread is running. It outlasts a failover, as the spread does.
func (c ClusterSpreadCmd) await(ctx context.Context, api *client.Client, out io.Writer) (client.SpreadStatus, error) {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	shown := newStatusLine(out, 0)
	defer shown.clear()
	retries := c.patience(api, out, false)
	for pause := spreadFirstPause; ; pause = min(2*pause, spreadLastPause) {
		var status client.SpreadStatus
		err := retries.Do(ctx, func(context.Context) (err error) {
			status, err = api.SpreadStatus(ctx)
			return err
		})
		if err != nil {
			return status, fmt.Errorf("the spread continues, but checking its progress failed: %w", err)
		}
		if !status.Running {
			return status, nil
		}
		shown.print(func() string { return "spreading: " + spreadProgress(status) })
		if !retry.Sleep(ctx, pause) {
			return status, fmt.Errorf(`the spread continues until "chronik cluster spread --stop": %s: %w`,
				spreadProgress(status), context.Cause(ctx))
		}
	}
}

func spreadProgress(s client.SpreadStatus) string {
	return fmt.Sprintf("%d partition(s) moving, %d not started", s.Moving, s.Remaining.TotalMoves)
}

// writeSpreadPlan writes the moves, the skipped partitions and each node's share.
func writeSpreadPlan(w io.Writer, plan client.SpreadPlan) error {
	var moves, skipped, nodes [][]any
	for _, m := range plan.Moves {
		moves = append(moves, []any{m.Topic, m.Partition, list(m.From), list(m.To), m.Reason})
	}
	for _, s := range plan.Skipped {
		skipped = append(skipped, []any{s.Topic, s.Partition, s.Detail})
	}
	for _, n := range plan.Nodes {
		nodes = append(nodes, []any{
			n.ID, cmp.Or(n.Excluded, "available"), fmt.Sprint(n.Replicas, " -> ", n.ReplicasAfter),
			fmt.Sprint(n.Leaders, " -> ", n.LeadersAfter), cmp.Or(n.Rack, "-"),
		})
	}
	if err := writePartialTable(w, "TOPIC PARTITION FROM TO REASON", moves, plan.TotalMoves, "move(s)"); err != nil {
		return err
	}
	if err := writePartialTable(w, "TOPIC PARTITION SKIPPED", skipped, plan.TotalSkipped, "skipped partition(s)"); err != nil {
		return err
	}
	return writeTable(w, "NODE STATE REPLICAS LEADERS RACK", nodes)
}

// writePartialTable writes some of total rows, the number of the others, and an empty line.
func writePartialTable(w io.Writer, header string, rows [][]any, total int, unit string) error {
	if total == 0 {
		return nil
	}
	if err := writeTable(w, header, rows); err != nil {
		return err
	}
	if total > len(rows) {
		fmt.Fprintf(w, "(%d %s not listed: too many, or of topics that you may not describe)\n", total-len(rows), unit)
	}
	_, err := fmt.Fprintln(w)
	return err
}
