package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// StorageStatusCmd shows the state of the continuous backup.
type StorageStatusCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (StorageStatusCmd) Help() string {
	return `Exits with 1 if the backup has a problem, or the nodes have no --object-store.

Examples:

    chronik storage status
    chronik storage status -o json`
}

func storageStatus(ctx context.Context, api *client.Client) (s storestatus.Status, err error) {
	err = api.Call(ctx, http.MethodGet, client.Path("storage"), nil, &s)
	return s, err
}

// Run shows the status.
func (c StorageStatusCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	s, err := storageStatus(ctx, api)
	if err != nil {
		return err
	}
	return c.show(streams, &s)
}

// show returns the backup's problem.
func (c StorageStatusCmd) show(streams Streams, s *storestatus.Status) (err error) {
	if c.JSON() {
		err = writeJSON(streams.Out, s)
	} else if s.Configured {
		err = writeStorageStatus(streams, s)
	}
	switch {
	case err != nil || s.OK:
		return err
	case s.Error == "":
		return storestatus.ErrNotConfigured
	}
	return errors.New(s.Error)
}

func writeStorageStatus(streams Streams, s *storestatus.Status) error {
	seconds := func(ms int64) time.Duration { return time.Duration(ms/1000) * time.Second }
	newest := "none"
	if s.Newest != nil && s.NewestAgeMs != nil {
		newest = fmt.Sprintf("%s (%v ago)", s.Newest.Time.Format(restorepoint.TimeLayout), seconds(*s.NewestAgeMs))
		if s.CurrentAt.After(s.Newest.Time) {
			newest += ", still current at " + s.CurrentAt.Format(time.RFC3339)
		}
	}
	fmt.Fprintf(streams.Out, "store          %s\ndirectory      %s\nrestore point  %s\n", s.Store, s.Directory, newest)
	if s.Verification != nil {
		writeVerification(streams.Out, s.Verification)
	}
	if s.StoredBytes > 0 {
		fmt.Fprintf(streams.Out, "stored         %s\n", size(float64(s.StoredBytes)))
	}
	if s.InProgress != nil {
		fmt.Fprintf(streams.Out, "in progress    %s\n", pointProgress(s))
	}
	if s.PendingDeletions > 0 {
		fmt.Fprintf(streams.Out, "deleted        %d topic(s) stay on the disks until the next restore point\n", s.PendingDeletions)
	}
	for _, r := range s.TopicRestores {
		fmt.Fprintf(streams.Out, "topic restore  %s: %s\n", r.Topic, restoreProgress(r))
	}
	fmt.Fprintln(streams.Out)
	var rows [][]any
	for _, n := range s.Nodes {
		if n.Alive {
			rows = append(rows, []any{n.ID, size(float64(n.PendingBytes)), seconds(n.UploadLagMs), cmp.Or(n.Error, "ok")})
		} else {
			rows = append(rows, []any{n.ID, "-", "-", "down"})
		}
	}
	return writeTable(streams.Out, "NODE\tPENDING\tLAG\tSTATE", rows)
}

func pointProgress(s *storestatus.Status) string {
	var pending int64
	for _, n := range s.Nodes {
		pending += n.PendingBytes
	}
	line := "about " + size(float64(pending)) + " pending"
	if p := s.InProgress; p != nil && p.Partitions > 0 {
		line += fmt.Sprintf(", %d of %d partition(s) done", p.Done, p.Partitions)
	}
	if p := s.InProgress; p != nil && p.Retries > 0 {
		line += "; retrying because a partition was unavailable"
	}
	return line
}

// StorageBackupCmd creates a restore point.
type StorageBackupCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (StorageBackupCmd) Help() string {
	return `Waits until everything that was acknowledged before the command is in the object store.
Exits with 1 if that fails, a partition is unavailable, or the point has known damage.
See docs/operations/BACKUP.md#turn-on-a-continuous-backup.

Examples:

    chronik storage backup
    chronik storage backup -o json`
}

// Run creates a point and waits for it.
func (c StorageBackupCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	p, err := createPoint(ctx, api, newBackupProgress(streams.Err))
	if err != nil {
		return err
	}
	if c.JSON() {
		err = writeJSON(streams.Out, p)
	} else {
		_, err = fmt.Fprintf(streams.Out, "restore point %s has %d partition(s) of %d topic(s)\n", p.Time.Format(restorepoint.TimeLayout), p.Partitions, p.Topics)
	}
	for _, s := range p.Stale {
		fmt.Fprintf(streams.Err, "warning: %s\n", restorepoint.Stale(s))
	}
	if err == nil && p.StalePartitions > 0 {
		err = fmt.Errorf("the restore point has %d stale partition(s)", p.StalePartitions)
	}
	if err == nil && p.Damage != "" {
		err = fmt.Errorf("the restore point shares damaged objects: %s; if you have repaired them, run chronik storage verify", p.Damage)
	}
	return err
}

func createPoint(ctx context.Context, api *client.Client, shown *backupProgress) (*storestatus.Point, error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer func() { cancel(); wg.Wait(); shown.clear() }()
	wg.Go(func() {
		sent, seen := int64(0), map[int32]int64{}
		retry.Every(ctx, time.Second, func() {
			s, err := storageStatus(ctx, api)
			for _, n := range s.Nodes {
				sent += max(n.SentBytes-cmp.Or(seen[n.ID], n.SentBytes), 0)
				seen[n.ID] = n.SentBytes
			}
			if err == nil {
				shown.print(func() string { return size(float64(sent)) + " sent, " + pointProgress(&s) })
			}
		})
	})
	var requested storestatus.Requested
	if err := api.Call(ctx, http.MethodPost, client.Path("storage", "points"), nil, &requested); err != nil || requested.Point != nil {
		return requested.Point, err
	}
	for retry.Sleep(ctx, 500*time.Millisecond) {
		switch s, err := storageStatus(ctx, api); {
		case err != nil:
			return nil, err
		case s.Newest != nil && !s.CurrentAt.Before(requested.At):
			return s.Newest, nil
		case s.InProgress == nil:
			return nil, errors.New(cmp.Or(s.Error, "the controller changed before the restore point was complete: run the command again"))
		}
	}
	return nil, context.Cause(ctx)
}

// StoragePointsCmd lists restore points.
type StoragePointsCmd struct {
	Remote `embed:""`
	URL    *string `arg:"" optional:"" help:"Store to read from this machine, without a cluster. Without it, a node lists its cluster's points."`
	Topic  string  `name:"topic" help:"List only the points that have this topic."`
	Limit  int     `name:"limit" default:"20" help:"Maximum number of points for each cluster."`
}

// Help shows examples.
func (StoragePointsCmd) Help() string {
	return `Lists the newest points first. Give a point's time to the --at of a cluster or topic restore.

Examples:

    chronik storage points --topic orders
    chronik storage points 's3://backups/chronik?region=eu-central-1&credentials=env'`
}

// Run lists the points.
func (c StoragePointsCmd) Run(ctx context.Context, streams Streams) error {
	if c.Limit < 1 || c.Limit > 1_000_000 {
		return usagef("--limit is %d: use 1 to 1000000", c.Limit)
	}
	list := c.fromNode
	if c.URL != nil {
		list = c.fromStore
	}
	points, more, err := list(ctx, streams)
	if err != nil {
		return err
	}
	if more {
		defer fmt.Fprintln(streams.Err, "there are older points: raise --limit to see them")
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string][]storestatus.Point{"points": append([]storestatus.Point{}, points...)})
	}
	if len(points) == 0 {
		fmt.Fprintln(streams.Err, "no restore points were found")
		return nil
	}
	var rows [][]any
	described := map[string]bool{}
	for _, p := range points {
		if c.URL != nil && p.Error == "" && !described[p.ClusterID] {
			described[p.ClusterID] = true
			fmt.Fprintf(streams.Err, "cluster %s: %s\n", p.ClusterID, restorepoint.Origin(p))
		}
		state := cmp.Or(p.Error, "complete")
		if p.StalePartitions > 0 {
			state = fmt.Sprintf("%d stale partition(s)", p.StalePartitions)
		}
		if p.Damage != "" {
			state = fmt.Sprintf("damaged (number %d)", p.Number)
		}
		for _, d := range p.Deleted {
			if c.Topic != "" {
				state += "; has the topic that was deleted at " + d.DeletedAt.Format(restorepoint.TimeLayout)
			}
		}
		rows = append(rows, []any{p.Time.Format(restorepoint.TimeLayout), p.ClusterID, p.Topics, p.Partitions, state})
	}
	return writeTable(streams.Out, "TIME\tCLUSTER\tTOPICS\tPARTITIONS\tSTATE", rows)
}

func (c StoragePointsCmd) fromStore(ctx context.Context, _ Streams) (points []storestatus.Point, more bool, err error) {
	store, err := objstore.OpenLocation(*c.URL)
	if err != nil {
		return nil, false, invalidURLAsUsage(err)
	}
	defer store.Close()
	clusters, err := restorepoint.Clusters(ctx, store, "")
	for _, cluster := range clusters {
		list, err := cluster.Summaries(ctx, strings.TrimSpace(c.Topic), c.Limit+1)
		if err != nil {
			return nil, false, err
		}
		points, more = append(points, list[:min(len(list), c.Limit)]...), more || len(list) > c.Limit
	}
	return points, more, err
}

func (c StoragePointsCmd) fromNode(ctx context.Context, streams Streams) (points []storestatus.Point, more bool, err error) {
	api, err := c.client(ctx, streams)
	if err != nil {
		return nil, false, err
	}
	defer api.Close()
	query := url.Values{}
	if c.Topic != "" {
		query.Set("topic", c.Topic)
	}
	for more = true; more && err == nil && len(points) < c.Limit; {
		var page struct {
			Points []storestatus.Point `json:"points"`
			Next   string              `json:"next_page_token"`
		}
		query.Set("limit", strconv.Itoa(min(c.Limit-len(points), 100)))
		err = api.Call(ctx, http.MethodGet, client.Path("storage", "points")+"?"+query.Encode(), nil, &page)
		query.Set("page_token", page.Next)
		points, more = append(points, page.Points...), page.Next != ""
	}
	if c.Topic != "" && err == nil {
		if s, _ := storageStatus(ctx, api); s.PendingDeletions > 0 { // a failure only omits the warning
			printWarnings(streams, fmt.Sprintf("the last records of %d deleted topic(s) are in no point yet", s.PendingDeletions))
		}
	}
	return points, more, err
}
