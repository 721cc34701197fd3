package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// QueueCmd groups the commands for work queues.
type QueueCmd struct {
	Create   QueueCreateCmd   `cmd:"" help:"Create a queue."`
	List     QueueListCmd     `cmd:"" aliases:"ls" help:"List queues."`
	Describe QueueDescribeCmd `cmd:"" help:"Show a queue's settings, counts, failures and workers."`
	Alter    QueueAlterCmd    `cmd:"" help:"Change a queue's settings, or pause or resume it."`
	Delete   QueueDeleteCmd   `cmd:"" aliases:"rm" help:"Delete queues and their delivery state."`
	Work     QueueWorkCmd     `cmd:"" help:"Run a command for each record of a queue."`

	Jobs        QueueJobsCmd        `cmd:"" help:"List or search a queue's jobs."`
	Job         QueueJobCmd         `cmd:"" help:"Show one job, or wait for its result."`
	Sign        QueueSignCmd        `cmd:"" help:"Create a URL that shows one job without credentials."`
	Cancel      QueueCancelCmd      `cmd:"" help:"Cancel jobs, so that they are not delivered again."`
	DeliverNow  QueueDeliverNowCmd  `cmd:"" help:"End the delay or the backoff of jobs."`
	Resend      QueueResendCmd      `cmd:"" help:"Deliver a finished or dead job again."`
	Purge       QueuePurgeCmd       `cmd:"" help:"Cancel all unfinished jobs of a queue."`
	DeadLetters QueueDeadLettersCmd `cmd:"" help:"List or search a queue's dead jobs."`
	Redrive     QueueRedriveCmd     `cmd:"" help:"Deliver all or some of a queue's dead jobs again."`
	Attempts    QueueAttemptsCmd    `cmd:"" help:"List recent webhook requests and their responses."`
	Test        QueueTestCmd        `cmd:"" help:"Send a test request to a queue's endpoint."`
}

// QueueCreateCmd creates one queue.
type QueueCreateCmd struct {
	Remote      `embed:""`
	Name        string   `arg:"" name:"queue" help:"Name of the new queue."`
	Topics      []string `name:"topic" short:"t" required:"" placeholder:"TOPIC" help:"Topic to read. Repeatable."`
	QueueFlags  `embed:""`
	Paused      bool `name:"paused" help:"Deliver nothing until the queue is resumed."`
	IfNotExists bool `name:"if-not-exists" help:"Succeed if the queue already exists, and leave it unchanged."`
	DryRunFlag  `embed:""`
}

// Help shows examples.
func (QueueCreateCmd) Help() string {
	return `By default, a queue starts at the earliest record, locks a record for 30s, delivers it up to
5 times with a backoff of 1s, 10s, 1m and 10m, and then copies it to the topic QUEUE.dead.

With --push-url, the nodes send each record to that URL. The secret that signs the requests
is printed once, to stdout, unless you supply it with --push-secret-file.

Examples:

    chronik queue create workers --topic jobs
    chronik queue create processors --topic jobs --state-from workers --dry-run
    chronik queue create mail --topic orders --ordering key --max-deliveries 10 --backoff 5s,1m
    chronik queue create reports --topic urgent --topic bulk --priority topics --result-ttl 1d
    chronik queue create billing --topic orders --push-url http://localhost:3000/hook
    chronik queue create europe --topic orders --where 'json.region == "eu"' --rate-limit 100/1m`
}

// Run creates the queue unless it exists.
func (c QueueCreateCmd) Run(ctx context.Context, streams Streams) error {
	spec, err := c.spec(streams.In, nil)
	if err != nil {
		return err
	}
	if c.Decode && c.PushURL == "" {
		return usagef("--decode requires --push-url; for workers, use \"chronik queue work --decode\"")
	}
	if spec.Push != nil && spec.Push.URL == "" {
		return usagef("the --push flags require --push-url")
	}
	if spec.Topics = c.Topics; c.Paused {
		spec.Paused = new(true)
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	spec.ValidateOnly = c.DryRun
	q, err := api.CreateQueue(ctx, c.Name, spec)
	result := c.outcome("created")
	if isCode(err, "queue_exists") {
		if !c.IfNotExists {
			return fmt.Errorf("queue %s already exists: change it with \"chronik queue alter\", or add --if-not-exists", c.Name)
		}
		q, err = api.Queue(ctx, c.Name)
		result = "already exists"
	}
	if err != nil {
		return err
	}
	return reportQueue(streams, c.JSON(), &q, result)
}

// reportQueue prints the result of a change, with the signing secret if the change generated one.
func reportQueue(streams Streams, asJSON bool, q *client.Queue, result string) error {
	printWarnings(streams, q.Warnings...)
	if asJSON {
		return writeJSON(streams.Out, q)
	}
	fmt.Fprintf(streams.Err, "queue %s %s\n", q.Name, result)
	if q.Push == nil || q.Push.Secret == "" {
		return nil
	}
	fmt.Fprintln(streams.Err, "save the secret that signs its requests; it is not shown again")
	_, err := fmt.Fprintln(streams.Out, q.Push.Secret)
	return err
}

// QueueAlterCmd changes one queue.
type QueueAlterCmd struct {
	Remote          `embed:""`
	Name            string   `arg:"" name:"queue" help:"Name of the queue."`
	Topics          []string `name:"topic" short:"t" placeholder:"TOPIC" help:"Replace the queue's topics. Repeatable."`
	QueueFlags      `embed:""`
	NoWhere         bool     `name:"no-where" xor:"where" help:"Deliver all records."`
	NoRateLimit     bool     `name:"no-rate-limit" xor:"rate-limit" help:"Remove the rate limit."`
	NoTimeout       bool     `name:"no-timeout" xor:"timeout" help:"Remove the time limit of deliveries."`
	NoMaxAge        bool     `name:"no-max-age" xor:"max-age" help:"Deliver jobs of any age."`
	NoPriority      bool     `name:"no-priority" xor:"priority" help:"Deliver the topics in turn."`
	NoLatestPerKey  bool     `name:"no-latest-per-key" xor:"latest-per-key" help:"Deliver every job of a key."`
	NoResultTTL     bool     `name:"no-result-ttl" xor:"result-ttl" help:"Stop keeping and returning results."`
	NoHeaders       []string `name:"no-push-header" sep:"none" placeholder:"NAME" help:"Stop sending this header. Repeatable."`
	NoAuthorization bool     `name:"no-push-authorization" xor:"authorization" help:"Stop sending an Authorization header."`
	RotateSecret    bool     `name:"rotate-push-secret" xor:"secret" help:"Generate a new signing secret and print it."`
	NoDecode        bool     `name:"no-decode" xor:"decode" help:"Push records as they are stored."`
	NoPush          bool     `name:"no-push" help:"Turn push delivery off."`
	Pause           bool     `name:"pause" xor:"pause" help:"Stop delivering records. Locked records can still be acknowledged."`
	Resume          bool     `name:"resume" xor:"pause" help:"Deliver records again."`
	DryRunFlag      `embed:""`
}

// Help shows examples.
func (QueueAlterCmd) Help() string {
	return `Settings that you do not name stay as they are. --from and --state-from apply only to topics
that are added. A new --push-url discards the Authorization header and the custom headers unless
you set them again. After the secret changes, requests are signed with both secrets for 24 hours.

With a priority, --topic also sets the order of the topics. To turn the priority on for several
topics, name them all, with the most urgent topic first.

Examples:

    chronik queue alter workers --max-deliveries 10 --lock 2m
    chronik queue alter workers --pause
    chronik queue alter reports --priority topics --topic urgent --topic bulk
    chronik queue alter billing --push-authorization-file authorization.txt
    chronik queue alter billing --push-header 'X-Tenant: acme' --no-push-header X-Debug
    chronik queue alter billing --rotate-push-secret`
}

// Run sends the settings that were given.
func (c QueueAlterCmd) Run(ctx context.Context, streams Streams) error {
	spec, err := c.spec(streams.In, c.NoHeaders)
	if err != nil {
		return err
	}
	spec.Topics, spec.NoPush, spec.NoWhere, spec.NoRateLimit = c.Topics, c.NoPush, c.NoWhere, c.NoRateLimit
	spec.NoTimeout, spec.NoMaxAge = c.NoTimeout, c.NoMaxAge
	spec.NoPriority, spec.NoLatestPerKey, spec.NoResultTTL = c.NoPriority, c.NoLatestPerKey, c.NoResultTTL
	if c.Pause || c.Resume {
		spec.Paused = new(c.Pause)
	}
	if c.NoAuthorization || c.RotateSecret || c.NoDecode {
		spec.Push = cmp.Or(spec.Push, &client.PushSpec{})
		spec.Push.NoAuthorization, spec.Push.RotateSecret, spec.Push.NoDecoding = c.NoAuthorization, c.RotateSecret, c.NoDecode
	}
	if spec.NoPush && spec.Push != nil {
		return usagef("--no-push cannot be used with other push flags")
	}
	if reflect.ValueOf(spec).IsZero() {
		return usagef("nothing to change: name a setting, such as --max-deliveries 10 or --pause")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	spec.ValidateOnly = c.DryRun
	q, err := api.AlterQueue(ctx, c.Name, spec)
	if err != nil {
		return err
	}
	return reportQueue(streams, c.JSON(), &q, c.outcome("altered"))
}

// QueueListCmd lists queues.
type QueueListCmd struct {
	Remote `embed:""`
	Prefix string `arg:"" optional:"" help:"List only queues whose names start with this prefix."`
}

// Help shows examples.
func (QueueListCmd) Help() string {
	return `The list includes Kafka share groups. "chronik queue describe --help" explains the columns.
With --output json, each line is one queue.

Examples:

    chronik queue list
    chronik queue list billing. --output json`
}

// Run lists the queues page by page.
func (c QueueListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if c.JSON() {
		return api.Queues(ctx, c.Prefix, func(q client.Queue) error { return writeJSON(streams.Out, q) })
	}
	var rows [][]any
	err := api.Queues(ctx, c.Prefix, func(q client.Queue) error {
		rows = append(rows, slices.Concat([]any{printable(q.Name)}, countCells(q.QueueCounts),
			[]any{queueStatus(&q), orDash(strings.Join(q.Topics, ","))}))
		return nil
	})
	if err != nil {
		return err
	}
	return writeTable(streams.Out, "QUEUE "+countColumns+" STATUS TOPICS", rows)
}

// QueueDescribeCmd shows one queue.
type QueueDescribeCmd struct {
	Remote `embed:""`
	Name   string `arg:"" name:"queue" help:"Name of the queue."`
}

// Help shows examples.
func (QueueDescribeCmd) Help() string {
	return `WAITING records are not delivered yet, and LOCKED ones are with a worker. DELAYED records wait
for their delivery time or a retry. DEAD records were rejected or reached the delivery limit.
EXPIRED records were deleted from the topic before they were done. OLDEST is the age of the
oldest unfinished record that is due. A worker is listed while it holds or waits for jobs, and
for 30s after its last request for a job. Workers are shown only with Read on the queue's group
and topics.

Examples:

    chronik queue describe workers
    chronik queue describe workers --output json`
}

// Run shows the queue, its partitions and its workers.
func (c QueueDescribeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	q, err := api.Queue(ctx, c.Name)
	if err != nil {
		return err
	}
	workers := c.workers(ctx, streams, api)
	if c.JSON() {
		return writeJSON(streams.Out, struct {
			client.Queue
			Workers []client.QueueWorker `json:"workers,omitzero"`
		}{q, workers})
	}
	return cmp.Or(writeQueue(streams.Out, &q), writeWorkers(streams.Out, workers))
}

// activityTime keeps a silent node from holding up the description.
const activityTime = 5 * time.Second

// workers returns nil if they are unknown. They need more permissions than the description, and nodes of a later release.
func (c QueueDescribeCmd) workers(ctx context.Context, streams Streams, api *client.Client) []client.QueueWorker {
	ctx, cancel := context.WithTimeout(ctx, activityTime)
	defer cancel()
	activity, err := api.QueueActivity(ctx, c.Name)
	switch {
	case client.IsStatus(err, http.StatusNotFound), client.IsStatus(err, http.StatusForbidden), isCode(err, "not_upgraded"):
	case err != nil:
		printWarnings(streams, "the workers are not shown: "+err.Error())
	case activity.Incomplete:
		printWarnings(streams, "a node did not respond, so workers may be missing")
	}
	return activity.Workers
}

// QueueDeleteCmd deletes queues.
type QueueDeleteCmd struct {
	Remote   `embed:""`
	Names    []string `arg:"" name:"queue" help:"Names of the queues."`
	IfExists bool     `name:"if-exists" help:"Succeed if a queue does not exist."`
}

// Help shows examples.
func (QueueDeleteCmd) Help() string {
	return `The queue's topics and its dead-letter topic remain. A new queue with the same name delivers
all records again.

Examples:

    chronik queue delete workers
    chronik queue delete scratch-1 scratch-2 --if-exists`
}

// Run deletes the queues in order and stops at the first that fails.
func (c QueueDeleteCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return deleteEach(ctx, streams, "queue", c.Names, api.DeleteQueue, func(err error) bool {
		return c.IfExists && isCode(err, "unknown_queue")
	})
}
