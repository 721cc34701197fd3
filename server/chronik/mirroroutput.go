package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// mirrorPage writes fields and tables. It quotes every value that is not printable, because
// names and errors come from the source. Flush returns the first error.
type mirrorPage struct{ *bufio.Writer }

// field writes one line for each value that is not empty.
func (w mirrorPage) field(name string, values ...string) {
	for _, value := range values {
		if value != "" {
			fmt.Fprintf(w, "%-19s %s\n", name, printable(value))
		}
	}
}

// table writes nothing if there are no rows.
func (w mirrorPage) table(header string, rows [][]any) {
	if len(rows) > 0 {
		fmt.Fprintln(w)
		_ = writeTable(w, header, printableRows(rows)) // see Flush
	}
}

func printableRows(rows [][]any) [][]any {
	for _, row := range rows {
		for i, cell := range row {
			row[i] = orDash(printable(fmt.Sprint(cell)))
		}
	}
	return rows
}

// writeMirrors prints the output of "mirror list".
func writeMirrors(w io.Writer, mirrors []client.Mirror) error {
	var rows [][]any
	for i := range mirrors {
		m := &mirrors[i]
		failure := m.Error
		for _, s := range m.Sync {
			failure = cmp.Or(failure, s.Error)
		}
		rows = append(rows, []any{
			m.Name, m.State, m.TopicCount, m.StoppedPartitions, lagRecords(m.LagRecords), lagTime(m.LagSeconds), strings.Join(m.Settings.Source, ","), failure,
		})
	}
	return writeTable(w, "MIRROR STATE TOPICS STOPPED LAG BEHIND SOURCE ERROR", printableRows(rows))
}

// writeMirror prints the output of "mirror describe".
func writeMirror(out io.Writer, m *client.Mirror) error {
	w := mirrorPage{bufio.NewWriter(out)}
	w.field("mirror", m.Name)
	w.field("state", m.State)
	w.field("error", m.Error)
	w.field("warning", m.Warnings...)
	if m.LagRecords < 0 {
		w.field("lag", "unknown")
	} else {
		w.field("lag", fmt.Sprintf("%d offset(s), %v", m.LagRecords, lagTime(m.LagSeconds)))
	}
	w.field("stopped partitions", strconv.Itoa(m.StoppedPartitions))
	w.field("source cluster", m.SourceClusterID)
	if m.Settings.Standby {
		w.field("standby", "yes")
	}
	w.settings(&m.Settings)
	for _, note := range m.SetAside {
		w.field("set aside", note)
	}

	var synced, skipped, topics, notes [][]any
	for _, s := range m.Sync {
		synced = append(synced, []any{s.Kind, s.Count, timeBefore(s.SyncedAt, time.Now(), "ago"), s.Error})
		for _, item := range s.Skipped {
			skipped = append(skipped, []any{s.Kind, item})
		}
	}
	var configs []string
	withConfig := map[string][]string{} // most topics skip the same configs
	for i := range m.Topics {
		t := &m.Topics[i]
		topics = append(topics, []any{t.Name, t.State, len(t.Partitions), lagRecords(t.LagRecords), lagTime(t.LagSeconds), explain(t.Reason, t.Detail)})
		for _, c := range t.SkippedConfigs {
			if withConfig[c] == nil {
				configs = append(configs, c)
			}
			withConfig[c] = append(withConfig[c], t.Name)
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			for _, note := range partitionNotes(p) {
				notes = append(notes, []any{t.Name, p.Partition, p.State, knownOffset(p.LocalEnd), knownOffset(p.SourceEnd), note})
			}
		}
	}
	for _, c := range configs {
		where := strings.Join(withConfig[c], ",")
		if len(withConfig[c]) == len(m.Topics) && len(m.Topics) > 1 {
			where = "all topics"
		}
		skipped = append(skipped, []any{"configs", c + " of " + where})
	}
	w.table("SYNC COUNT LAST-SUCCESS ERROR", synced)
	w.table("TOPIC STATE PARTITIONS LAG BEHIND REASON", topics)
	w.table("TOPIC PARTITION STATE LOCAL-END SOURCE-END NOTE", notes)
	w.table("KIND NOT-COPIED", skipped)
	if m.Promotion != nil {
		fmt.Fprintln(w)
		w.promotion(m.Promotion)
	}
	return w.Flush()
}

func (w mirrorPage) settings(s *client.MirrorSettings) {
	w.field("source", strings.Join(s.Source, ","))
	w.field("source user", strings.TrimSpace(s.SourceUser+" "+s.SourceMechanism))
	w.field("token URL", s.SourceTokenURL)
	w.field("topics", strings.Join(s.Topics, ","))
	w.field("excluded topics", strings.Join(s.ExcludeTopics, ","))
	w.field("groups", cmp.Or(strings.Join(s.Groups, ","), "none"))
	w.field("schemas", s.Schemas)
	w.field("schemas user", s.SchemasUser)
	if s.ReplicationFactor > 0 {
		w.field("replication factor", fmt.Sprint(s.ReplicationFactor))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Configs)) {
		w.field("config", name+"="+s.Configs[name])
	}
	if s.Throttle > 0 {
		w.field("throttle", fmt.Sprintf("%v/s", config.Bytes(s.Throttle)))
	}
	flags := map[string]bool{"--acls": s.ACLs, "--adopt": s.Adopt, "--allow-plaintext": s.AllowPlaintext, "--source-tls": s.SourceTLS}
	maps.DeleteFunc(flags, func(_ string, set bool) bool { return !set })
	w.field("options", strings.Join(slices.Sorted(maps.Keys(flags)), " "))
}

func partitionNotes(p *client.MirrorPartition) (notes []string) {
	if note := explain(p.Reason, p.Detail); note != "" {
		notes = append(notes, note)
	}
	for _, r := range p.Lost {
		notes = append(notes, "lost "+offsetRange(r))
	}
	if p.NeedsVerify {
		notes = append(notes, "tombstones may be missing: run chronik mirror verify")
	}
	return notes
}

// writePromotion prints the output of "mirror promote".
func writePromotion(out io.Writer, p *client.MirrorPromotion) error {
	w := mirrorPage{bufio.NewWriter(out)}
	w.promotion(p)
	return w.Flush()
}

// promotion shows ages as of the promotion, so that a stored report does not change.
func (w mirrorPage) promotion(p *client.MirrorPromotion) {
	kind, at := "planned", cmp.Or(p.EndedAt, p.StartedAt)
	if p.Force {
		kind = "forced"
	}
	w.field("promotion", kind+", "+strings.ReplaceAll(p.State, "_", " "))
	w.field("promotion time", at.Local().Format(time.DateTime))
	w.field("promotion topics", strings.Join(p.Topics, ","))
	w.field("blocker", p.Blockers...)
	if p.State == mirrorspec.PromotionDryRun && len(p.Blockers) == 0 {
		w.field("blocker", "none")
	}
	w.field("warning", p.Warnings...)
	if !p.Force && !slices.ContainsFunc(p.Partitions, func(at mirrorspec.PromotedPartition) bool { return !slices.Contains(p.Topics, at.Topic) }) {
		return // no earlier promotion was forced either
	}
	w.field("clamped group", p.ClampedGroups...)
	if !p.SchemasSyncedAt.IsZero() {
		w.field("last schema import", timeBefore(p.SchemasSyncedAt, at, "earlier"))
	}
	var rows [][]any
	for _, part := range p.Partitions {
		missing := strconv.FormatInt(part.Missing, 10)
		if part.LocalEnd < 0 || part.SourceEnd < 0 {
			missing = "unknown"
		}
		rows = append(rows, []any{
			part.Topic, part.Partition, knownOffset(part.LocalEnd), knownOffset(part.SourceEnd), timeBefore(part.SourceSeenAt, at, "earlier"), missing,
		})
	}
	w.table("TOPIC PARTITION LOCAL-END SOURCE-END SOURCE-SEEN MISSING", rows)
}

func verificationLine(v *client.MirrorVerification) string {
	line := fmt.Sprintf("%s/%d %s", printable(v.Topic), v.Partition, printable(v.Result))
	switch {
	case v.Offset != nil:
		line += fmt.Sprintf(" at offset %d, in %s", *v.Offset, offsetRange(v.Range))
	case v.Result != mirrorspec.Equal:
	case v.Compacted:
		line += fmt.Sprintf(": %d key(s) in %s", v.Records, offsetRange(v.Range))
	default:
		line += fmt.Sprintf(": %d record(s) in %s", v.Records, offsetRange(v.Range))
	}
	return explain(line, printable(v.Detail))
}

func explain(reason, detail string) string {
	if reason == "" || detail == "" {
		return reason + detail
	}
	return reason + ": " + detail
}

func offsetRange(r client.MirrorRange) string {
	if r.To <= r.From {
		return "an empty range"
	}
	return fmt.Sprintf("offsets %d to %d", r.From, r.To-1)
}

func knownOffset(offset int64) string {
	if offset < 0 {
		return "unknown"
	}
	return strconv.FormatInt(offset, 10)
}

func lagRecords(records int64) any {
	if records < 0 {
		return "unknown"
	}
	return records
}

func lagTime(seconds float64) any {
	if seconds < 0 {
		return "unknown"
	}
	return time.Duration(seconds * float64(time.Second)).Round(100 * time.Millisecond)
}

func timeBefore(t, now time.Time, suffix string) string {
	if t.IsZero() {
		return "never"
	}
	return max(now.Sub(t), 0).Round(time.Second).String() + " " + suffix
}
