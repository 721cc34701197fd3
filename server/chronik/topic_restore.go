package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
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

// TopicRestoreCmd restores one topic from a backup.
type TopicRestoreCmd struct {
	Remote            `embed:""`
	Source            string   `arg:"" name:"topic" help:"Name of the topic in the restore point."`
	As                *string  `name:"as" placeholder:"NAME" help:"Name of the new topic, which must not exist. Default: the same name."`
	At                *string  `name:"at" placeholder:"TIME" help:"Use the newest restore point with the topic at or before this time, such as 2026-01-31T12:00:00Z or -2h."`
	Groups            bool     `name:"groups" help:"Also restore the offsets of groups that have no active members."`
	ReplicationFactor replicas `name:"replication-factor" short:"R" placeholder:"N" help:"Number of replicas. Default: that of the original topic."`
	AllowStale        bool     `name:"allow-stale" help:"Restore a point with partitions that were unavailable, although it may have parts of transactions."`
	AllowGaps         bool     `name:"allow-gaps" help:"Restore the intact records of a damaged topic, and list the missing offsets."`
	From              *string  `name:"from" placeholder:"LOCATION" help:"Directory or URL of a full backup, or another cluster's --object-store. Default: this cluster's restore points."`
	NoTempFile        bool     `name:"no-temp-file" help:"With --from, download the records again after their verification, instead of keeping them in TMPDIR or /var/tmp."`
	Cluster           string   `name:"cluster" placeholder:"ID" help:"Cluster whose restore points to use, if --from has several."`
}

// Help shows examples.
func (TopicRestoreCmd) Help() string {
	return `Creates a topic with the records, offsets and configs that it had in a backup, and waits until
clients can use it. A deleted topic returns as it was at its deletion. The cluster continues if
you interrupt the command, except with --from, where running it again resumes. To cancel, delete
the new topic. See docs/operations/RESTORE.md#restore-a-topic.

Examples:

    chronik topic restore orders --groups
    chronik topic restore orders --as orders-old --at 2026-11-25T09:00Z
    chronik topic restore orders --from /backup/2026-11-25`
}

// Run restores the topic.
func (c TopicRestoreCmd) Run(ctx context.Context, streams Streams) error {
	name, restore := *cmp.Or(c.As, &c.Source), c.fromOwnPoints
	at, err := parsePointTime(c.At)
	switch invalid := server.CheckTopicName(name); {
	case err != nil:
		return err
	case invalid != nil:
		return usagef("%v", invalid)
	case c.From == nil && c.Cluster != "":
		return usagef("--cluster selects a cluster in another location: add --from URL")
	case c.From != nil && strings.TrimSpace(*c.From) == "":
		return usagef("--from is empty: give a directory or a URL")
	case c.From != nil:
		restore = c.fromLocation
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	r, err := restore(ctx, streams, api, name, at)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, r)
	}
	groups := ""
	if r.Groups {
		groups = fmt.Sprintf(", and the offsets of %d group(s)", r.RestoredGroups)
	}
	_, err = fmt.Fprintf(streams.Out, "restored topic %s: %d offset(s) in %d partition(s)%s%s\n", r.Topic, r.TotalOffsets, r.Partitions, groups,
		withoutGaps(r.Gaps, r.GapCount))
	return err
}

func printWarnings(streams Streams, warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintf(streams.Err, "warning: %s\n", w)
	}
}

func (c TopicRestoreCmd) fromLocation(ctx context.Context, streams Streams, api *client.Client, name string, at time.Time) (storestatus.TopicRestore, error) {
	shown := newBackupProgress(streams.Err)
	o := backup.Options{
		At: at, Cluster: c.Cluster, AllowStale: c.AllowStale, AllowGaps: c.AllowGaps, Replication: int16(max(c.ReplicationFactor, 0)),
		NoTempFile: c.NoTempFile, VerifyProgress: shown.showVerify, Warn: func(w string) { shown.clear(); printWarnings(streams, w) },
		Selected: func(cluster string, at time.Time) { printSelected(streams, cluster, at) },
		Progress: func(p backup.Progress) {
			shown.print(func() string {
				return fmt.Sprintf("%d of %d partition(s), %s sent", p.Done, p.Partitions, size(float64(p.Bytes)))
			})
		},
	}
	r, err := backup.RestoreTopic(ctx, api, *c.From, backup.TopicOptions{Options: o, Source: strings.TrimSpace(c.Source), Name: name, Groups: c.Groups})
	shown.clear()
	printWarnings(streams, r.Warnings...)
	return r, invalidURLAsUsage(err)
}

func (c TopicRestoreCmd) fromOwnPoints(ctx context.Context, streams Streams, api *client.Client, name string, at time.Time) (storestatus.TopicRestore, error) {
	body := struct {
		Source            string    `json:"source"`
		At                time.Time `json:"at,omitzero"`
		Groups            bool      `json:"groups,omitempty"`
		AllowStale        bool      `json:"allow_stale,omitempty"`
		AllowGaps         bool      `json:"allow_gaps,omitempty"`
		ReplicationFactor int32     `json:"replication_factor,omitempty"`
	}{c.Source, at, c.Groups, c.AllowStale, c.AllowGaps, int32(c.ReplicationFactor)}
	var started storestatus.TopicRestore
	for started.State == "" {
		err := api.Call(ctx, http.MethodPost, client.Path("topics", name, "restore"), body, &started)
		if p, ok := errors.AsType[*client.Problem](err); ok && strings.Contains(p.Detail, storestatus.StillUploading) && retry.Sleep(ctx, time.Second) {
			fmt.Fprintf(streams.Err, "waiting: %s\n", p.Detail)
		} else if err != nil {
			return started, err
		}
	}
	fmt.Fprintf(streams.Err, "using the restore point --at %s\n", started.AsOf().Format(restorepoint.TimeLayout))
	printWarnings(streams, started.Warnings...)
	r, err := awaitTopicRestore(ctx, api, started, newBackupProgress(streams.Err))
	if err != nil {
		return r, err
	}
	printWarnings(streams, slices.DeleteFunc(slices.Clone(r.Warnings), func(w string) bool { return slices.Contains(started.Warnings, w) })...)
	for _, g := range r.Gaps {
		printWarnings(streams, "damaged in the backup: "+g.String())
	}
	if more := r.GapCount - len(r.Gaps); more > 0 {
		printWarnings(streams, fmt.Sprintf("the controller's log lists %d more damaged part(s)", more))
	}
	return r, nil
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
