package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// MirrorCmd groups the commands for mirrors.
type MirrorCmd struct {
	Create   MirrorCreateCmd   `cmd:"" help:"Start copying topics from another cluster, or change a mirror's settings."`
	List     MirrorListCmd     `cmd:"" aliases:"ls" help:"List mirrors."`
	Describe MirrorDescribeCmd `cmd:"" help:"Show a mirror's state, lag and stop reasons."`
	Pause    MirrorPauseCmd    `cmd:"" help:"Stop copying. The topics stay read-only."`
	Resume   MirrorResumeCmd   `cmd:"" help:"Continue copying."`
	Verify   MirrorVerifyCmd   `cmd:"" help:"Compare the records of mirrored topics with their source."`
	Promote  MirrorPromoteCmd  `cmd:"" help:"End the copy and make the topics writable."`
	Delete   MirrorDeleteCmd   `cmd:"" aliases:"rm" help:"Delete mirrors whose topics are promoted."`
}

// MirrorSelection names a mirror and, optionally, some of its topics.
type MirrorSelection struct {
	Name   string   `arg:"" name:"mirror" help:"Name of the mirror."`
	Topics patterns `name:"topic" short:"t" placeholder:"TOPIC,..." help:"Only these topics, in which * matches anything. Default: the whole mirror."`
}

// check keeps an unset shell variable from selecting the whole mirror.
func (s MirrorSelection) check() error {
	if s.Topics != nil && len(s.Topics) == 0 {
		return usagef("--topic is empty: name a topic, or omit the flag to select the whole mirror")
	}
	return nil
}

func (s MirrorSelection) report(streams Streams, asJSON bool, m *client.Mirror, result string) error {
	if asJSON {
		return writeJSON(streams.Out, m)
	}
	if s.Topics != nil {
		result += " for " + strings.Join(s.Topics, ",")
	}
	_, err := fmt.Fprintf(streams.Err, "mirror %s %s\n", s.Name, result)
	return err
}

// MirrorListCmd lists mirrors.
type MirrorListCmd struct {
	Remote `embed:""`
	Prefix string `arg:"" optional:"" help:"List only mirrors whose names start with this prefix."`
}

// Help shows examples.
func (MirrorListCmd) Help() string {
	return `STOPPED is the number of stopped partitions. With --output json, each line is one mirror.

Examples:

    chronik mirror list
    chronik mirror list eu- --output json`
}

// Run lists the mirrors.
func (c MirrorListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	mirrors, err := api.Mirrors(ctx, c.Prefix)
	if err != nil {
		return err
	}
	if !c.JSON() {
		return writeMirrors(streams.Out, mirrors)
	}
	for i := range mirrors {
		if err := writeJSON(streams.Out, &mirrors[i]); err != nil {
			return err
		}
	}
	return nil
}

// MirrorDescribeCmd shows one mirror.
type MirrorDescribeCmd struct {
	Remote `embed:""`
	Name   string `arg:"" name:"mirror" help:"Name of the mirror."`
}

// Help shows examples.
func (MirrorDescribeCmd) Help() string {
	return `LAG is the number of offsets that are not copied yet, and BEHIND is the same in time. Below the
topics are the partitions that need attention. With --output json, every partition is included.

Examples:

    chronik mirror describe old
    chronik mirror describe old --output json`
}

// Run shows the mirror and its topics.
func (c MirrorDescribeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	m, err := api.Mirror(ctx, c.Name)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, m)
	}
	return writeMirror(streams.Out, &m)
}

// MirrorPauseCmd pauses a mirror or some of its topics.
type MirrorPauseCmd struct {
	Remote          `embed:""`
	MirrorSelection `embed:""`
}

// Help shows examples.
func (MirrorPauseCmd) Help() string {
	return `Resume before the source's retention deletes records that are not copied yet.

Examples:

    chronik mirror pause old
    chronik mirror pause old -t orders,payments`
}

// Run pauses the selected topics.
func (c MirrorPauseCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := c.check(); err != nil {
		return err
	}
	m, err := api.PauseMirror(ctx, c.Name, c.Topics)
	if err != nil {
		return err
	}
	return c.report(streams, c.JSON(), &m, "paused")
}

// MirrorResumeCmd resumes a mirror or some of its topics.
type MirrorResumeCmd struct {
	Remote          `embed:""`
	MirrorSelection `embed:""`
	SkipGap         bool `name:"skip-gap" help:"Continue after records that the source deleted before they were copied."`
}

// Help shows examples.
func (MirrorResumeCmd) Help() string {
	return `After --skip-gap, "chronik mirror describe" lists the lost offsets. If the mirror has --adopt, -t
also adopts the named topics that have stopped with topic_exists.

Examples:

    chronik mirror resume old
    chronik mirror resume old -t orders --skip-gap`
}

// Run resumes the selected topics.
func (c MirrorResumeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := c.check(); err != nil {
		return err
	}
	m, err := api.ResumeMirror(ctx, c.Name, c.Topics, c.SkipGap)
	if err != nil {
		return err
	}
	return c.report(streams, c.JSON(), &m, "resumed")
}

// MirrorVerifyCmd compares topics with their source.
type MirrorVerifyCmd struct {
	Remote          `embed:""`
	MirrorSelection `embed:""`
}

// Help shows examples.
func (MirrorVerifyCmd) Help() string {
	return `The nodes read the committed records that both sides hold, and compare their offsets, timestamps,
keys, values and headers. For a compacted topic, they compare the latest value of each key. Each
line of the output is one partition. The exit code is 1 unless every partition was compared and
is equal. A partition that differs is stopped.

Examples:

    chronik mirror verify old
    chronik mirror verify old -t 'orders*' --output json`
}

// Run prints each result as it arrives.
func (c MirrorVerifyCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := c.check(); err != nil {
		return err
	}
	sum, err := api.VerifyMirror(ctx, c.Name, c.Topics, func(v mirrorspec.Verification) error {
		if c.JSON() {
			return writeJSON(streams.Out, v)
		}
		_, err := fmt.Fprintln(streams.Out, verificationLine(&v))
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("the verification is incomplete: %w", err)
	case sum.Partitions == 0:
		return errors.New("nothing was verified, because the selection has no mirrored partition yet")
	case sum.Equal != sum.Partitions:
		return fmt.Errorf("of %d partition(s), %d differ and %d could not be compared completely", sum.Partitions, sum.Different, sum.Failed)
	}
	_, err = fmt.Fprintf(streams.Err, "mirror %s: all %d partition(s) are equal in the offsets that both sides hold\n", c.Name, sum.Partitions)
	return err
}

// MirrorDeleteCmd deletes mirrors.
type MirrorDeleteCmd struct {
	Remote   `embed:""`
	Names    []string `arg:"" name:"mirror" help:"Names of the mirrors."`
	IfExists bool     `name:"if-exists" help:"Succeed if a mirror does not exist."`
}

// Help shows examples.
func (MirrorDeleteCmd) Help() string {
	return `The topics remain. To abandon a mirror, first run "chronik mirror promote --force".

Examples:

    chronik mirror delete old
    chronik mirror delete test-1 test-2 --if-exists`
}

// Run deletes the mirrors in order and stops at the first that fails.
func (c MirrorDeleteCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return deleteEach(ctx, streams, "mirror", c.Names, api.DeleteMirror, func(err error) bool {
		return c.IfExists && isCode(err, "unknown_mirror")
	})
}
