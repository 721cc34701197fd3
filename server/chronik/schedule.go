package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// ScheduleCmd groups the commands for schedules.
type ScheduleCmd struct {
	Create   ScheduleCreateCmd   `cmd:"" help:"Create a schedule."`
	List     ScheduleListCmd     `cmd:"" aliases:"ls" help:"List schedules."`
	Describe ScheduleDescribeCmd `cmd:"" help:"Show a schedule's settings, next runs and last runs."`
	Alter    ScheduleAlterCmd    `cmd:"" help:"Change a schedule's settings."`
	Pause    SchedulePauseCmd    `cmd:"" help:"Stop writing records until the schedule is resumed."`
	Resume   ScheduleResumeCmd   `cmd:"" help:"Write records again, from the next due time."`
	Run      ScheduleRunCmd      `cmd:"" help:"Write a schedule's record now."`
	Delete   ScheduleDeleteCmd   `cmd:"" aliases:"rm" help:"Delete schedules."`
}

// ScheduleSelection names one schedule.
type ScheduleSelection struct {
	Remote `embed:""`
	Name   string `arg:"" name:"schedule" help:"Name of the schedule."`
}

// alter changes the schedule and prints the result.
func (s ScheduleSelection) alter(ctx context.Context, streams Streams, api *client.Client, spec client.ScheduleSpec, result string) error {
	altered, err := api.AlterSchedule(ctx, s.Name, spec)
	if err != nil {
		return err
	}
	if altered.Owner != "" && !spec.ValidateOnly {
		result += "; it now writes as " + printable(altered.Owner)
	}
	return s.report(streams, &altered, result)
}

// report prints the result of a change with the next run, which shows a wrong expression or time zone early.
func (s ScheduleSelection) report(streams Streams, schedule *client.Schedule, result string) error {
	if s.JSON() {
		return writeJSON(streams.Out, schedule)
	}
	if len(schedule.NextRuns) > 0 {
		result += fmt.Sprintf("; the next run is at %s (%s)", schedule.NextRuns[0].Format(time.RFC3339), schedule.Timezone)
	}
	_, err := fmt.Fprintf(streams.Err, "schedule %s %s\n", printable(s.Name), result)
	return err
}

// ScheduleCreateCmd creates one schedule.
type ScheduleCreateCmd struct {
	ScheduleSelection `embed:""`
	Cron              nonEmpty `name:"cron" required:"" placeholder:"EXPRESSION" help:"When to write, such as '0 6 * * MON-FRI' or '@hourly'."`
	Topic             nonEmpty `name:"topic" short:"t" required:"" placeholder:"TOPIC" help:"Topic to write to."`
	ScheduleFlags     `embed:""`
	Paused            bool `name:"paused" help:"Write nothing until the schedule is resumed."`
	IfNotExists       bool `name:"if-not-exists" help:"Succeed if the schedule already exists, and leave it unchanged."`
}

// Help shows examples.
func (ScheduleCreateCmd) Help() string {
	return `The fields of --cron are minute, hour, day of the month, month and day of the week. Its times are
in UTC unless you set --timezone. Each due time writes one record, with your permissions at that
time. Without --value or --file, its value is empty. A queue on the topic turns the records into
recurring jobs or webhooks.

Examples:

    chronik schedule create cleanup --cron '*/15 * * * *' --topic jobs --value cleanup
    chronik schedule create report --cron '0 6 * * MON' --timezone Europe/Berlin -t jobs -f job.json
    chronik schedule create ping --cron @hourly -t pings --value '{}' -H content-type=application/json`
}

// Run creates the schedule unless it exists.
func (c ScheduleCreateCmd) Run(ctx context.Context, streams Streams) error {
	spec, err := c.spec(streams.In)
	if err != nil {
		return err
	}
	spec.Cron, spec.Topic, spec.Record = string(c.Cron), string(c.Topic), withDefaults(spec.Record, emptyRecord())
	if c.Paused {
		spec.Paused = new(true)
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	s, err := api.CreateSchedule(ctx, c.Name, spec)
	result := "created"
	if isCode(err, "schedule_exists") {
		if !c.IfNotExists {
			return fmt.Errorf("schedule %s already exists: change it with \"chronik schedule alter\", or add --if-not-exists", c.Name)
		}
		s, err = api.Schedule(ctx, c.Name)
		result = "already exists"
	}
	if err != nil {
		return err
	}
	return c.report(streams, &s, result)
}

// ScheduleAlterCmd changes one schedule.
type ScheduleAlterCmd struct {
	ScheduleSelection `embed:""`
	Cron              nonEmpty `name:"cron" placeholder:"EXPRESSION" help:"When to write, such as '0 6 * * MON-FRI' or '@hourly'."`
	Topic             nonEmpty `name:"topic" short:"t" placeholder:"TOPIC" help:"Topic to write to."`
	ScheduleFlags     `embed:""`
	ReplaceRecord     bool `name:"replace-record" help:"Remove the key, headers and partition that you do not name. Requires --value or --file."`
	TakeOver          bool `name:"take-over" help:"Become the owner, even if you change no setting."`
	DryRunFlag        `embed:""`
}

// Help shows examples.
func (ScheduleAlterCmd) Help() string {
	return `Settings that you do not name stay as they are, and so do the parts of the record. --header
replaces all headers. You become the owner, whose permissions apply to the schedule's writes.

Examples:

    chronik schedule alter report --cron '30 7 * * MON' --timezone America/New_York
    chronik schedule alter cleanup --value 'cleanup all'
    chronik schedule alter cleanup --value cleanup --replace-record
    chronik schedule alter cleanup --take-over`
}

// Run sends the settings that were given.
func (c ScheduleAlterCmd) Run(ctx context.Context, streams Streams) error {
	spec, err := c.spec(streams.In)
	if err != nil {
		return err
	}
	if c.ReplaceRecord && (spec.Record == nil || spec.Record.Value == nil) {
		return usagef("--replace-record requires --value or --file")
	}
	if spec.Cron, spec.Topic = string(c.Cron), string(c.Topic); spec == (client.ScheduleSpec{}) && !c.TakeOver {
		return usagef("nothing to change: name a setting, such as --cron '0 6 * * *', or add --take-over to become the owner")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if spec.Record != nil && !c.ReplaceRecord { // a node replaces the whole record
		current, err := api.Schedule(ctx, c.Name)
		if err != nil {
			return err
		}
		if current.Record == nil {
			return fmt.Errorf("you may not read the record of schedule %s: give the whole record, and add --replace-record", c.Name)
		}
		spec.Record = withDefaults(spec.Record, current.Record)
	}
	spec.ValidateOnly = c.DryRun
	return c.alter(ctx, streams, api, spec, c.outcome("altered"))
}

// ScheduleListCmd lists schedules.
type ScheduleListCmd struct {
	Remote `embed:""`
	Prefix string `arg:"" optional:"" help:"List only schedules whose names start with this prefix."`
	Topic  string `name:"topic" short:"t" placeholder:"TOPIC" help:"List only schedules that write to this topic."`
}

// Help shows examples.
func (ScheduleListCmd) Help() string {
	return `Times are in each schedule's time zone. With --output json, each line is one schedule.

Examples:

    chronik schedule list
    chronik schedule list --topic jobs --output json`
}

// Run lists the schedules page by page.
func (c ScheduleListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if c.JSON() {
		return api.Schedules(ctx, c.Prefix, c.Topic, func(s client.Schedule) error { return writeJSON(streams.Out, s) })
	}
	var rows [][]any
	err := api.Schedules(ctx, c.Prefix, c.Topic, func(s client.Schedule) error {
		rows = append(rows, scheduleRow(&s))
		return nil
	})
	if err != nil {
		return err
	}
	return writeTable(streams.Out, scheduleColumns, rows)
}

// ScheduleDescribeCmd shows one schedule.
type ScheduleDescribeCmd struct {
	ScheduleSelection `embed:""`
}

// Help shows examples.
func (ScheduleDescribeCmd) Help() string {
	return `Runs are in the schedule's time zone. SKIPPED is the number of due times before a run that were
missed and not written. To see what became of a RECORD, pass it to "chronik queue job".

Examples:

    chronik schedule describe report
    chronik schedule describe report --output json`
}

// Run shows the schedule and its runs.
func (c ScheduleDescribeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	s, err := api.Schedule(ctx, c.Name)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, s)
	}
	return writeSchedule(streams.Out, &s)
}

// SchedulePauseCmd pauses one schedule.
type SchedulePauseCmd struct {
	ScheduleSelection `embed:""`
}

// Help shows examples.
func (SchedulePauseCmd) Help() string {
	return `Due times during a pause are never written. As with any change, you become the schedule's owner.

Examples:

    chronik schedule pause report`
}

// Run pauses the schedule.
func (c SchedulePauseCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return c.alter(ctx, streams, api, client.ScheduleSpec{Paused: new(true)}, "paused")
}

// ScheduleResumeCmd resumes one schedule.
type ScheduleResumeCmd struct {
	ScheduleSelection `embed:""`
}

// Help shows examples.
func (ScheduleResumeCmd) Help() string {
	return `You become the owner, whose permissions apply to the schedule's writes.

Examples:

    chronik schedule resume report`
}

// Run resumes the schedule.
func (c ScheduleResumeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return c.alter(ctx, streams, api, client.ScheduleSpec{Paused: new(false)}, "resumed")
}

// runTimeout limits one attempt of "schedule run", so that a node that hangs is replaced.
const runTimeout = time.Minute

// ScheduleRunCmd writes the record of one schedule.
type ScheduleRunCmd struct {
	ScheduleSelection `embed:""`
	IdempotencyKey    nonEmpty `name:"idempotency-key" placeholder:"KEY" help:"Write nothing if an earlier run had this key. Default: a random key."`
	Retry             `embed:""`
}

// Help shows examples.
func (ScheduleRunCmd) Help() string {
	return `Writes the record even if the schedule is paused, and prints its TOPIC/PARTITION/OFFSET. The due
times do not change. If a node fails, the command retries, and still writes only one record.

Examples:

    chronik schedule run report
    chronik schedule run report --idempotency-key release-42`
}

// Run writes the record once.
func (c ScheduleRunCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := c.checkDeduplicated(); err != nil {
		return err
	}
	key := cmp.Or(string(c.IdempotencyKey), rand.Text())
	var run client.ScheduleRun
	uncertain := false
	err := c.patience(api, streams.Err, false).Do(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, runTimeout)
		defer cancel()
		run, err = api.RunSchedule(ctx, c.Name, key)
		uncertain = uncertain || mayBeApplied(err)
		return err
	})
	switch {
	case err != nil && uncertain:
		return fmt.Errorf("%w\nthe record may have been written; to retry safely, add --idempotency-key %s", err, shellWord(key))
	case err != nil:
		return err
	case c.JSON():
		return writeJSON(streams.Out, run)
	}
	_, err = fmt.Fprintln(streams.Out, jobID(run.JobID))
	return err
}

// ScheduleDeleteCmd deletes schedules.
type ScheduleDeleteCmd struct {
	Remote   `embed:""`
	Names    []string `arg:"" name:"schedule" help:"Names of the schedules."`
	IfExists bool     `name:"if-exists" help:"Succeed if a schedule does not exist."`
}

// Help shows examples.
func (ScheduleDeleteCmd) Help() string {
	return `The records that a schedule has written remain.

Examples:

    chronik schedule delete report
    chronik schedule delete test-1 test-2 --if-exists`
}

// Run deletes the schedules in order and stops at the first that fails.
func (c ScheduleDeleteCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return deleteEach(ctx, streams, "schedule", c.Names, api.DeleteSchedule, func(err error) bool {
		return c.IfExists && isCode(err, "unknown_schedule")
	})
}
