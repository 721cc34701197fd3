package proof

import (
	"context"
	"iter"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/queue"
)

// httpQueues checks the calls of the HTTP API to the queue service.
type httpQueues struct {
	api.Queues
	book *Book
}

// touchQueue checks a call that concerns the records of a queue's topics.
func (j *httpQueues) touchQueue(ctx context.Context, method, name string, topics []string) {
	j.book.touch(ctx, method, name)
	for _, topic := range topics {
		j.book.touch(ctx, method+"/topics", topic)
	}
}

func (j *httpQueues) Get(ctx context.Context, name string) (*queue.Queue, error) {
	j.book.touch(ctx, "Queues.Get", name)
	return j.Queues.Get(ctx, name)
}

func (j *httpQueues) Latest(ctx context.Context, name string) (*queue.Queue, error) {
	j.book.touch(ctx, "Queues.Latest", name)
	return j.Queues.Latest(ctx, name)
}

func (j *httpQueues) Validate(ctx context.Context, name string, s queue.Settings) error {
	j.touchQueue(ctx, "Queues.Validate", name, s.Topics)
	return j.Queues.Validate(ctx, name, s)
}

func (j *httpQueues) Configure(ctx context.Context, name string, change func(*queue.Settings) (queue.Settings, error),
) (q *queue.Queue, created bool, err error) {
	return j.Queues.Configure(ctx, name, j.judgedChange(ctx, name, change))
}

func (j *httpQueues) StateSource(ctx context.Context, name string, added []string) (*queue.Queue, error) {
	j.touchQueue(ctx, "Queues.Receive", name, added)
	return j.Queues.(*queue.Service).StateSource(ctx, name, added)
}

func (j *httpQueues) ConfigureFrom(ctx context.Context, name, source string, change func(*queue.Settings) (queue.Settings, error),
) (q *queue.Queue, created bool, err error) {
	j.book.touch(ctx, "Queues.Receive", source)
	return j.Queues.(*queue.Service).ConfigureFrom(ctx, name, source, j.judgedChange(ctx, name, change))
}

func (j *httpQueues) judgedChange(ctx context.Context, name string, change func(*queue.Settings) (queue.Settings, error),
) func(*queue.Settings) (queue.Settings, error) {
	j.book.touch(ctx, "Queues.Configure", name)
	return func(current *queue.Settings) (queue.Settings, error) {
		next, err := change(current)
		if err != nil {
			return next, err
		}
		j.touchQueue(ctx, "Queues.Configure", name, next.Topics)
		if next.DeadLetterTopic != "" && (current == nil || current.DeadLetterTopic != next.DeadLetterTopic) {
			j.book.touch(ctx, "Queues.Configure/dead", next.DeadLetterTopic)
		}
		if next.ResultTTL > 0 && (current == nil || current.ResultTTL != next.ResultTTL) {
			j.book.touch(ctx, "Queues.Configure/dead", queue.ResultTopic(name)) // It needs the same permission.
		}
		return next, nil
	}
}

func (j *httpQueues) Delete(ctx context.Context, name string) error {
	j.book.touch(ctx, "Queues.Delete", name)
	return j.Queues.Delete(ctx, name)
}

func (j *httpQueues) FinishRestore(ctx context.Context) error {
	j.book.touch(ctx, "Queues.FinishRestore", "")
	return j.Queues.FinishRestore(ctx)
}

func (j *httpQueues) Receive(ctx context.Context, q *queue.Queue, r queue.ReceiveRequest) ([]queue.Received, []error, error) {
	j.touchQueue(ctx, "Queues.Receive", q.Name, q.Settings.Topics)
	return j.Queues.Receive(ctx, q, r)
}

func (j *httpQueues) Ack(ctx context.Context, q *queue.Queue, acks []queue.ReceiptAck) []error {
	j.touchQueue(ctx, "Queues.Ack", q.Name, q.Settings.Topics)
	return j.Queues.Ack(ctx, q, acks)
}

func (j *httpQueues) Status(ctx context.Context, queues ...*queue.Queue) []queue.Status {
	for _, q := range queues {
		j.touchQueue(ctx, "Queues.Status", q.Name, q.Settings.Topics)
	}
	return j.Queues.Status(ctx, queues...)
}

func (j *httpQueues) Redrive(ctx context.Context, q *queue.Queue) (int64, error) {
	j.touchQueue(ctx, "Queues.Redrive", q.Name, q.Settings.Topics)
	return j.Queues.Redrive(ctx, q)
}

func (j *httpQueues) AllowsContentType() bool {
	q, ok := j.Queues.(interface{ AllowsContentType() bool })
	return ok && q.AllowsContentType()
}

// queueJobs has the optional methods of api.Queues. Those that read or change jobs need the permissions of Redrive.
type queueJobs interface {
	Job(ctx context.Context, q *queue.Queue, id queue.JobID) (queue.Job, error)
	ChangeJob(ctx context.Context, q *queue.Queue, id queue.JobID, change queue.JobChange) (queue.Job, error)
	Purge(ctx context.Context, q *queue.Queue, includeDead bool) (int64, error)
	DeadJobs(ctx context.Context, q *queue.Queue, after *queue.DeadPosition, expected int) iter.Seq2[queue.DeadJob, error]
	RedriveJobs(ctx context.Context, q *queue.Queue, jobs []queue.JobID, strict bool) (int64, error)
}

func (j *httpQueues) jobs(ctx context.Context, q *queue.Queue) queueJobs {
	j.touchQueue(ctx, "Queues.Redrive", q.Name, q.Settings.Topics)
	return j.Queues.(queueJobs)
}

// controls checks a call to the methods that only *queue.Service has.
func (j *httpQueues) controls(ctx context.Context, q *queue.Queue) *queue.Service {
	return j.jobs(ctx, q).(*queue.Service)
}

func (j *httpQueues) AwaitJob(ctx context.Context, q *queue.Queue, id queue.JobID, wait time.Duration) (queue.Job, error) {
	return j.controls(ctx, q).AwaitJob(ctx, q, id, wait)
}

func (j *httpQueues) Jobs(ctx context.Context, q *queue.Queue, state string, after *queue.DeadPosition, expected int, whole bool) iter.Seq2[queue.DeadJob, error] {
	return j.controls(ctx, q).Jobs(ctx, q, state, after, expected, whole)
}

func (j *httpQueues) ChangeJobs(ctx context.Context, q *queue.Queue, jobs []queue.JobID, change queue.JobChange, state *string) (int64, error) {
	return j.controls(ctx, q).ChangeJobs(ctx, q, jobs, change, state)
}

func (j *httpQueues) Activity(ctx context.Context, q *queue.Queue) (queue.Activity, error) {
	return j.controls(ctx, q).Activity(ctx, q)
}

func (j *httpQueues) Job(ctx context.Context, q *queue.Queue, id queue.JobID) (queue.Job, error) {
	return j.jobs(ctx, q).Job(ctx, q, id)
}

func (j *httpQueues) ChangeJob(ctx context.Context, q *queue.Queue, id queue.JobID, change queue.JobChange) (queue.Job, error) {
	return j.jobs(ctx, q).ChangeJob(ctx, q, id, change)
}

func (j *httpQueues) DeadJobs(ctx context.Context, q *queue.Queue, after *queue.DeadPosition, expected int) iter.Seq2[queue.DeadJob, error] {
	return j.jobs(ctx, q).DeadJobs(ctx, q, after, expected)
}

func (j *httpQueues) RedriveJobs(ctx context.Context, q *queue.Queue, jobs []queue.JobID, strict bool) (int64, error) {
	return j.jobs(ctx, q).RedriveJobs(ctx, q, jobs, strict)
}

// Purge needs Delete on the group, and Read on the topics.
func (j *httpQueues) Purge(ctx context.Context, q *queue.Queue, includeDead bool) (int64, error) {
	j.book.touch(ctx, "Queues.Delete", q.Name)
	for _, topic := range q.Settings.Topics {
		j.book.touch(ctx, "Queues.Redrive/topics", topic)
	}
	return j.Queues.(queueJobs).Purge(ctx, q, includeDead)
}
