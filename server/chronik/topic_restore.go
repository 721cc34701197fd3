package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

const (
	restorePoll = 250 * time.Millisecond
	// restoreSilence is how long the command waits for a node that does not respond.
	restoreSilence = time.Minute
)

// TopicRestoreCmd restores one topic from the continuous backup.
type TopicRestoreCmd struct {
	Remote            `embed:""`
	Source            string   `arg:"" name:"topic" help:"Name of the topic in the restore point."`
	As                *string  `name:"as" placeholder:"NAME" help:"Name of the new topic, which must not exist. Default: the same name."`
	At                *string  `name:"at" placeholder:"TIME" help:"Use the newest restore point with the topic at or before this time, such as 2026-01-31T12:00:00Z or -2h."`
	Groups            bool     `name:"groups" help:"Also restore the offsets of groups that have no active members."`
	ReplicationFactor replicas `name:"replication-factor" short:"R" placeholder:"N" help:"Number of replicas. Default: that of the original topic."`
	AllowStale        bool     `name:"allow-stale" help:"Restore a point with partitions that were unavailable, although it may have parts of transactions."`
}

// Help shows examples.
func (TopicRestoreCmd) Help() string {
	return `Creates a topic with the records, offsets and configs that it had in a restore point, and waits
until clients can use it. The cluster continues if you interrupt the command, and running it
again shows the progress. To cancel, delete the new topic. If a client has created the deleted
topic again, give --at with a time before the deletion. See docs/operations/TOPIC-RESTORE.md.

Examples:

    chronik topic restore orders --groups
    chronik topic restore orders --as orders-old --at 2026-11-25T09:00Z`
}

// Run starts the restore and waits for it.
func (c TopicRestoreCmd) Run(ctx context.Context, streams Streams) (err error) {
	body := struct {
		Source            string    `json:"source"`
		At                time.Time `json:"at,omitzero"`
		Groups            bool      `json:"groups,omitempty"`
		AllowStale        bool      `json:"allow_stale,omitempty"`
		ReplicationFactor int32     `json:"replication_factor,omitempty"`
	}{Source: c.Source, Groups: c.Groups, AllowStale: c.AllowStale, ReplicationFactor: int32(c.ReplicationFactor)}
	if body.At, err = parsePointTime(c.At); err != nil {
		return err
	}
	name := *cmp.Or(c.As, &c.Source)
	if err := server.CheckTopicName(name); err != nil {
		return usagef("%v", err)
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	var started storestatus.TopicRestore
	if err := api.Call(ctx, http.MethodPost, client.Path("topics", name, "restore"), body, &started); err != nil {
		return err
	}
	fmt.Fprintf(streams.Err, "using the restore point --at %s\n", started.PointTime.Format(restorepoint.TimeLayout))
	for _, w := range started.Warnings {
		fmt.Fprintf(streams.Err, "warning: %s\n", w)
	}
	r, err := awaitTopicRestore(ctx, api, started, newBackupProgress(streams.Err))
	if err != nil {
		return err
	}
	for _, w := range r.Warnings {
		if !slices.Contains(started.Warnings, w) {
			fmt.Fprintf(streams.Err, "warning: %s\n", w)
		}
	}
	if c.JSON() {
		return writeJSON(streams.Out, r)
	}
	groups := ""
	if r.Groups {
		groups = fmt.Sprintf(", and the offsets of %d group(s)", r.RestoredGroups)
	}
	_, err = fmt.Fprintf(streams.Out, "restored topic %s: %d offset(s) in %d partition(s)%s\n", r.Topic, r.TotalOffsets, r.Partitions, groups)
	return err
}

func awaitTopicRestore(ctx context.Context, api *client.Client, started storestatus.TopicRestore, shown *backupProgress) (storestatus.TopicRestore, error) {
	defer shown.clear()
	for responded := time.Now(); retry.Sleep(ctx, restorePoll); {
		var r storestatus.TopicRestore
		err := api.Call(ctx, http.MethodGet, client.Path("topics", started.Topic, "restore"), nil, &r)
		p, isProblem := errors.AsType[*client.Problem](err)
		switch {
		case isProblem && (p.Code == "unknown_topic" || p.Code == "not_restoring") || err == nil && r.TopicID != started.TopicID:
			return r, errors.New("the restore was canceled, because the topic was deleted")
		case isProblem && !p.Retryable || err != nil && time.Since(responded) > restoreSilence:
			return r, fmt.Errorf("the restore continues, but its progress is unknown: %w", err)
		case err != nil:
			continue
		case r.State == storestatus.Complete:
			return r, nil
		case r.State == storestatus.Failed:
			return r, fmt.Errorf("the restore failed: %s", r.Error)
		}
		responded = time.Now()
		shown.print(func() string { return restoreProgress(r) })
	}
	return started, fmt.Errorf("interrupted, but the restore continues; to cancel it, run: chronik topic delete %s", started.Topic)
}

func restoreProgress(r storestatus.TopicRestore) string {
	line := fmt.Sprintf("%d of %d offset(s) copied", r.CopiedOffsets, r.TotalOffsets)
	switch {
	case r.State == storestatus.Failed:
		return "failed: " + r.Error
	case r.Error != "":
		return line + "; waiting: " + r.Error
	}
	return line
}
