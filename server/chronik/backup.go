package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/when"
)

// ClusterBackupCmd backs a cluster up.
type ClusterBackupCmd struct {
	Remote    `embed:""`
	Dir       string `arg:"" name:"location" help:"New or empty directory, or s3:// or file:// URL, for the backup. With --verify, the backup to check."`
	Parallel  int    `name:"parallel" default:"4" help:"Number of partitions to read in parallel. Each uses 8 MiB of buffers. With a URL, allow 128 MiB of memory for each."`
	Copies    bool   `name:"copies" help:"After quorum loss, back up the local replicas of the nodes in --server."`
	AllowGaps bool   `name:"allow-gaps" help:"Leave out records that are damaged in the cluster, and list them, instead of failing."`
	Verify    bool   `name:"verify" help:"Verify every file, checksum and batch of an existing backup or restore point. Does not contact a cluster."`

	PointFlags `embed:""`
}

// PointFlags select a restore point, and the topics of any backup.
type PointFlags struct {
	At      *string `name:"at" placeholder:"TIME" help:"Use the newest restore point at or before this time, such as 2026-01-31T12:00:00Z or -2h. Default: the newest."`
	Cluster string  `name:"cluster" placeholder:"ID" help:"Cluster whose restore points to use, if the location has several."`

	Topics         []string `name:"topic" sep:"none" placeholder:"NAME" help:"Verify or restore only this topic. Repeatable."`
	ExcludedTopics []string `name:"exclude-topic" sep:"none" placeholder:"NAME" help:"Leave this topic out of the verification or restore. Repeatable."`

	gaps     []backup.Gap
	selected string // the exact time of the point
	attached *backup.Attached
}

func (f *PointFlags) apply(o *backup.Options, streams Streams) (err error) {
	o.Cluster, o.Topics, o.ExcludedTopics = f.Cluster, splitNames(f.Topics), splitNames(f.ExcludedTopics)
	o.Damaged = func(gaps []backup.Gap) { f.gaps = gaps }
	o.Selected = func(cluster string, at time.Time) {
		f.selected = at.Format(restorepoint.TimeLayout)
		printSelected(streams, cluster, at)
	}
	o.At, err = parsePointTime(f.At)
	return err
}

func printSelected(streams Streams, cluster string, at time.Time) {
	fmt.Fprintf(streams.Err, "using the restore point --cluster %s --at %s\n", cluster, at.Format(restorepoint.TimeLayout))
}

// splitNames keeps an empty name, so that an unset variable does not select all topics.
func splitNames(values []string) (names []string) {
	for _, v := range values {
		names = append(names, strings.Split(v, ",")...)
	}
	return names
}

// parsePointTime returns the zero time for the newest point.
func parsePointTime(flag *string) (at time.Time, err error) {
	if flag == nil || strings.EqualFold(strings.TrimSpace(*flag), "latest") {
		return at, nil
	}
	if at, err = when.Parse(strings.TrimSpace(*flag), time.Now()); err != nil {
		return at, usagef("--at %q: %v", *flag, err)
	}
	return at, nil
}

// Help shows examples.
func (ClusterBackupCmd) Help() string {
	return `Backs up topics with their configs and records, committed group offsets, producer state and
settings while the cluster is running. Each partition is backed up to a committed offset.
See docs/operations/BACKUP.md.

A damaged batch that no node can repair fails the backup. --allow-gaps leaves it out instead.

--copies works without a quorum. List all surviving nodes in --server. For each partition,
the backup uses the replica that has the most recent records.

Examples:

    chronik cluster backup /backup/2026-11-25
    chronik cluster backup /backup/2026-11-25 --verify
    chronik cluster backup 's3://backups/2026-11-25?region=eu-central-1&credentials=env'
    chronik cluster backup /backup/rescued --copies --server http://10.0.0.7:8080,http://10.0.0.8:8080
    tar -C /backup -czf - 2026-11-25 | ssh vault 'cat > chronik.tgz'`
}

// Run takes or checks a backup.
func (c ClusterBackupCmd) Run(ctx context.Context, streams Streams) error {
	if c.Parallel < 1 || c.Parallel > 64 {
		return usagef("--parallel is %d: use 1 to 64", c.Parallel)
	}
	shown := newBackupProgress(streams.Err)
	var warnings []string
	o := backup.Options{
		Parallel: c.Parallel, Progress: shown.show, UploadProgress: shown.showUpload, Release: buildVersion(), Now: time.Now,
		Warn: func(w string) { warnings = append(warnings, w) },
	}
	if !c.Verify && len(c.Topics)+len(c.ExcludedTopics) > 0 {
		return usagef("a backup has all topics: --topic and --exclude-topic need --verify")
	}
	if c.Verify && c.AllowGaps {
		return usagef("--allow-gaps applies to a new backup or a restore: a verification always lists all gaps")
	}
	o.AllowGaps = c.AllowGaps
	if !c.Verify && (c.At != nil || c.Cluster != "") {
		return usagef("--at and --cluster select a restore point to verify: add --verify")
	}
	if c.Verify {
		if err := c.apply(&o, streams); err != nil {
			return err
		}
		m, err := backup.Verify(ctx, c.Dir, o)
		shown.clear()
		return c.reportBackup(c.Remote, streams, m, warnings, err, "is intact: it has")
	}
	way, err := c.way(ctx, streams)
	if err != nil {
		return err
	}
	o.SecretFile = c.authenticatingSecretFile()
	if !signal.Ignored(syscall.SIGHUP) { // clean up if the terminal closes, but keep running under nohup
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	var m *backup.Manifest
	if c.Copies {
		m, err = takeCopies(ctx, way, c.Dir, o)
	} else {
		m, err = take(ctx, way, c.Dir, o)
	}
	shown.clear()
	return c.reportBackup(c.Remote, streams, m, warnings, err, "has")
}

// authenticatingSecretFile returns --secret-file if it is the credential. Otherwise it may be another cluster's.
func (r Remote) authenticatingSecretFile() string {
	if by, _ := r.credential(); by != bySecret {
		return ""
	}
	return r.SecretFile
}

func take(ctx context.Context, way *way, dir string, o backup.Options) (*backup.Manifest, error) {
	api, err := way.client(way.server)
	if err != nil {
		return nil, err
	}
	defer api.Close()
	return backup.Take(ctx, api, dir, o)
}

// takeCopies asks each node at --server for what it has.
func takeCopies(ctx context.Context, way *way, dir string, o backup.Options) (*backup.Manifest, error) {
	var nodes []*client.Client
	for address := range strings.SplitSeq(way.server, ",") {
		node, err := way.client(address)
		if err != nil {
			return nil, err
		}
		defer node.Close()
		nodes = append(nodes, node)
	}
	return backup.TakeCopies(ctx, nodes, dir, o)
}

// ClusterRestoreCmd restores a backup.
type ClusterRestoreCmd struct {
	Remote      `embed:""`
	Dir         string `arg:"" name:"location" help:"Directory, or s3:// or file:// URL, of a full backup. For a continuous backup, the old nodes' --object-store."`
	Parallel    int    `name:"parallel" default:"4" help:"Number of partitions to restore in parallel. Each uses 8 MiB of memory."`
	Replication int16  `name:"replication-factor" help:"Replication factor for every topic. 0 keeps each topic's original value."`

	BackupSecretFile string `name:"backup-secret-file" placeholder:"FILE" help:"Secret file of the cluster that was backed up, if the new nodes have another. It decrypts webhook secrets and mirror credentials."`

	PointFlags `embed:""`
	AllowStale bool `name:"allow-stale" help:"Restore a point with partitions that were unavailable, although it may have parts of transactions."`
	AllowGaps  bool `name:"allow-gaps" help:"Restore the intact records of a damaged backup, and list the missing offsets."`
	NoTempFile bool `name:"no-temp-file" help:"Download the records from S3 again after their verification, instead of keeping them in TMPDIR or /var/tmp."`
	Attach     bool `name:"attach" help:"Read tiered records in place instead of copying them. The new nodes need the same --object-store. They take over the backup, and the old cluster stops uploading."`
}

// Help shows examples.
func (ClusterRestoreCmd) Help() string {
	return `The cluster must be empty: new data directories and no topics. The backup is verified before
anything is written. Offsets, keys, timestamps and topic IDs are preserved, and groups resume
from their committed offsets. Do not let clients connect until the restore has finished. If
it is interrupted, run the same command again to resume. For a restore point, add the
--cluster and --at that it printed.

Without --attach, the command writes nothing to the backup. Do not use --attach for a trial.

Examples:

    chronik cluster restore /backup/2026-11-25 --server http://10.0.0.7:8080
    chronik cluster restore 's3://backups/2026-11-25?region=eu-central-1&credentials=env'
    chronik cluster restore 's3://backups/chronik?region=eu-central-1&credentials=env' --at 2026-11-25T09:00Z
    chronik cluster restore 's3://backups/chronik?region=eu-central-1&credentials=env' --attach
    chronik cluster restore /backup/2026-11-25 --exclude-topic debug
    chronik cluster restore /backup/2026-11-25 --replication-factor 1    # into a single node`
}

// Run restores a backup.
func (c ClusterRestoreCmd) Run(ctx context.Context, streams Streams) error {
	if c.Parallel < 1 || c.Parallel > 64 {
		return usagef("--parallel is %d: use 1 to 64", c.Parallel)
	}
	if c.Replication < 0 {
		return usagef("--replication-factor is %d: use 1 or more, or 0 to keep the original values", c.Replication)
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	shown := newBackupProgress(streams.Err)
	var warnings []string
	o := backup.Options{
		Parallel: c.Parallel, Progress: shown.show, VerifyProgress: shown.showVerify, AllowStale: c.AllowStale, AllowGaps: c.AllowGaps,
		NoTempFile: c.NoTempFile, Attach: c.Attach, Attached: func(a backup.Attached) { c.attached = &a },
		Replication: c.Replication, SecretFile: c.authenticatingSecretFile(), BackupSecretFile: c.BackupSecretFile,
		Warn: func(w string) { warnings = append(warnings, w) },
	}
	if err := c.apply(&o, streams); err != nil {
		return err
	}
	m, err := backup.Restore(ctx, api, c.Dir, o)
	shown.clear()
	return c.reportBackup(c.Remote, streams, m, warnings, err, "is restored:")
}

// reportBackup tells what a backup has.
func (f *PointFlags) reportBackup(r Remote, streams Streams, m *backup.Manifest, warnings []string, err error, verb string) error {
	if err != nil {
		return invalidURLAsUsage(err)
	}
	for _, s := range m.Skipped {
		fmt.Fprintf(streams.Err, "not in the backup: %s\n", s)
	}
	printWarnings(streams, warnings...)
	partitions, records, bytes := m.Totals()
	if r.JSON() {
		out := map[string]any{
			"id": m.ID, "cluster_id": m.Cluster.ClusterID, "began": m.Began, "ended": m.Ended,
			"topics": len(m.Cluster.Topics), "partitions": partitions, "records": records, "bytes": bytes,
			"groups": len(m.Groups), "queues": m.Queues(), "schedules": m.Schedules(), "schemas": m.Schemas(), "mirrors": m.Mirrors(),
			"skipped": len(m.Skipped), "warnings": append([]string{}, warnings...),
		}
		if len(f.gaps) > 0 {
			out["gaps"] = f.gaps
		}
		if a := f.attached; a != nil {
			out["attached_partitions"], out["attached_offsets"], out["attached_bytes"] = a.Partitions, a.Offsets, a.Bytes
		}
		return writeJSON(streams.Out, out)
	}
	others := ""
	if n := m.Queues(); n > 0 {
		others = fmt.Sprintf("; %d queue(s)", n)
	}
	if n := m.Schedules(); n > 0 {
		others += fmt.Sprintf("; %d schedule(s)", n)
	}
	if n := m.Schemas(); n > 0 {
		others += fmt.Sprintf("; %d schema(s)", n)
	}
	if n := m.Mirrors(); n > 0 {
		others += fmt.Sprintf("; %d mirror(s)", n)
	}
	if a := f.attached; a != nil {
		others += fmt.Sprintf("; attached in place: %d offset(s), %.1f MB, in %d partition(s)", a.Offsets, float64(a.Bytes)/1e6, a.Partitions)
	}
	others += withoutGaps(f.gaps, len(f.gaps))
	_, err = fmt.Fprintf(streams.Err, "backup %s of %s %s %d record(s), %.1f MB, in %d partition(s) of %d topic(s); "+
		"offsets of %d group(s)%s\n", m.ID, cmp.Or(f.selected, m.Ended.Format(time.RFC3339)), verb, records, float64(bytes)/1e6, partitions,
		len(m.Cluster.Topics), len(m.Groups), others)
	return err
}

// withoutGaps summarizes n gaps, of which some may not be listed.
func withoutGaps(gaps []backup.Gap, n int) string {
	if n == 0 {
		return ""
	}
	text := fmt.Sprintf("; %d offset(s) are lost in %d damaged part(s)", storestatus.LostOffsets(gaps), n)
	if len(gaps) < n || slices.ContainsFunc(gaps, func(g backup.Gap) bool { return g.Partial }) {
		text += ", and more may be: see the warnings"
	}
	return text
}

// backupProgress shows how far a backup or restoration has come.
type backupProgress struct{ *statusLine }

func newBackupProgress(out io.Writer) *backupProgress {
	return &backupProgress{newStatusLine(out, progressEvery)}
}

func (p *backupProgress) show(now backup.Progress) { p.showPartitions("", now) }

func (p *backupProgress) showVerify(now backup.Progress) { p.showPartitions("verifying: ", now) }

func (p *backupProgress) showPartitions(phase string, now backup.Progress) {
	p.print(func() string {
		return fmt.Sprintf("%s%d of %d partition(s), %d record(s), %.1f MB", phase, now.Done, now.Partitions, now.Records, float64(now.Bytes)/1e6)
	})
}

func (p *backupProgress) showUpload(now backup.Progress) {
	p.print(func() string { return fmt.Sprintf("uploading the remaining files: %.1f MB", float64(now.Bytes)/1e6) })
}
