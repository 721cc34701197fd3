package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	defaultListedJobs = 50
	maxListedJobs     = 1000
	// jobScanBytes limits the records that one request reads to search them.
	jobScanBytes = 1 << 30
	// maxListSteps limits the time slices that a page without where spends on records in other states.
	maxListSteps = 10
	stateDead    = "dead"
)

// jobToken is the content of a page_token of a list of jobs.
type jobToken struct {
	After queue.DeadPosition
	Began int64  // Unix milliseconds, at the first page
	Scope uint32 // see jobSearch.scope
}

// jobSearch is one request's pass over the jobs of a queue.
type jobSearch struct {
	queue *queue.Queue
	state string // empty for all unfinished jobs
	text  string // of where
	where *search.Expression
	token *jobToken // nil on the first page
	whole bool      // jobs that cannot be read yet are an error
	brief bool      // the page ends after maxListSteps

	stats read.SearchStats
	next  string // the token of the next page, if there is one
}

// setWhere returns the error of a wrong expression through invalid, which names a field or a parameter.
func (d *jobSearch) setWhere(text string, invalid func(name, format string, args ...any) *problem.Error) (err error) {
	if d.text = strings.TrimSpace(text); d.text == "" {
		return invalid("where", "is empty; omit it to select all %s", d.noun())
	}
	d.where, err = search.Compile(text)
	if _, ok := errors.AsType[*search.SyntaxError](err); ok {
		return invalid("where", "%v", err)
	}
	return err
}

func (d *jobSearch) setState(text string, invalid func(name, format string, args ...any) *problem.Error) error {
	d.state = strings.ToLower(strings.TrimSpace(text))
	if !slices.Contains([]string{"waiting", "delayed", "locked", "retrying", stateDead}, d.state) {
		return invalid("state", "expected waiting, delayed, locked, retrying or dead, got %s", problem.Quote(text))
	}
	return nil
}

func (d *jobSearch) noun() string { return cmp.Or(d.state, "unfinished") + " jobs" }

// scope ties a token to its queue, state and expression. The tokens of dead jobs are those of earlier releases.
func (d *jobSearch) scope() uint32 {
	scope := crc32.ChecksumIEEE(slices.Concat(d.queue.ID[:], []byte(d.text)))
	if d.state == stateDead {
		return scope
	}
	return crc32.Update(scope, crc32.IEEETable, []byte("\x00"+d.state))
}

func (d *jobSearch) setToken(text string, invalid func(name, format string, args ...any) *problem.Error) error {
	if text = strings.TrimSpace(text); text == "" {
		return nil
	}
	d.token = new(jobToken)
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || json.Unmarshal(b, d.token) != nil || d.token.Scope != d.scope() ||
		d.token.After.Offset < 0 || d.token.After.Offset > server.MaxOffset {
		return invalid("page_token", "%s is not the next_page_token of a request with this queue and the same where and state", problem.Quote(text))
	}
	return nil
}

// searchJobs passes the matching jobs to take until that reports a full page, or the request has used its time or
// bytes. An error after the first job only ends the page: the next one starts at that error.
func (s *Server) searchJobs(ctx context.Context, who *auth.Identity, d *jobSearch, expected int, take func(*queue.DeadJob) (full bool)) error {
	token := jobToken{Began: s.now().UnixMilli(), Scope: d.scope()}
	var after *queue.DeadPosition
	if d.token != nil {
		token, after = *d.token, &d.token.After
	}
	var scan *read.Scan
	if d.where != nil {
		scan, expected = s.reads.NewScan(search.Query{Where: d.where, Decoder: s.newDecoder(ctx, who)}), max(expected, maxListedJobs)
		defer func() { d.stats = scan.Close() }()
	}
	deadline := time.NewTimer(s.limits.AppendTimeout / 3) // leaves time to respond or to redrive
	defer deadline.Stop()
	var jobs iter.Seq2[queue.DeadJob, error]
	if d.state == stateDead {
		jobs = s.ext.jobs.DeadJobs(ctx, d.queue, after, expected)
	} else {
		jobs = s.ext.controls.Jobs(ctx, d.queue, d.state, after, expected, d.whole)
	}
	progressed, over, full, size, steps := false, false, false, 0, 0
	for job, err := range jobs {
		matches := job.State != "" // Otherwise it is only the position of the search.
		endsPartition := !matches && job.Position.Offset == server.MaxOffset
		if err == nil && !over && !full && matches && scan != nil {
			matches, err = scan.Match(ctx, job.Topic, job.Partition, job.Offset, withDeadHeaders(&job))
		}
		if err != nil && !progressed {
			return err
		}
		if err != nil || over || full && !endsPartition { // A full page has a token only if more jobs may follow.
			b, err := json.Marshal(token)
			d.next = base64.RawURLEncoding.EncodeToString(b)
			return err
		}
		token.After, progressed, size = job.Position, true, size+listedJobBytes(&job)
		if job.State == "" && !endsPartition {
			steps++
		}
		full = full || matches && take(&job)
		over = size >= jobScanBytes || scan != nil && scan.Over() || d.brief && steps >= maxListSteps
		select {
		case <-deadline.C:
			over = true
		default:
		}
	}
	return nil
}

func withDeadHeaders(job *queue.DeadJob) *record.Record {
	if job.Record == nil {
		return nil
	}
	rec := *job.Record
	rec.Headers = slices.Concat(rec.Headers, job.DeadHeaders)
	return &rec
}

func listedJobBytes(job *queue.DeadJob) int {
	if job.Record == nil {
		return 0
	}
	return quota.RecordBytes(job.Record.Key, job.Record.Value, job.Record.Headers)
}

// jobListQuery is the query of a list of jobs.
type jobListQuery struct {
	jobSearch
	form      recordjson.ValueForm
	limit     int64
	pageToken string
}

func (q *jobListQuery) Names() []string {
	return []string{"state", "where", "value", "limit", "page_token"}
}

func (q *jobListQuery) Set(name, v string) (err error) {
	switch name {
	case "state":
		err = q.setState(v, problem.InvalidParameter)
	case "where":
		err = q.setWhere(v, problem.InvalidParameter)
	case "value":
		var reason string
		if q.form, reason = recordjson.ParseValueForm(v); reason != "" {
			return problem.InvalidParameter(name, "%s", reason)
		}
	case "limit":
		q.limit, err = parseCount(name, v, maxListedJobs)
	case "page_token":
		q.pageToken = v
	}
	return err
}

// listDeadLetters implements GET /v1/queues/{queue}/dead-letters.
func (s *Server) listDeadLetters(w http.ResponseWriter, r *http.Request, name string) error {
	return s.listJobsIn(w, r, name, stateDead)
}

// listJobs implements GET /v1/queues/{queue}/jobs.
func (s *Server) listJobs(w http.ResponseWriter, r *http.Request, name string) error {
	return s.listJobsIn(w, r, name, "")
}

// listJobsIn lists the jobs in a state, unless the query names another.
func (s *Server) listJobsIn(w http.ResponseWriter, r *http.Request, name, state string) (err error) {
	query, who := jobListQuery{jobSearch: jobSearch{state: state}, limit: defaultListedJobs}, middleware.Identity(w)
	if err := request.ParseQuery(r.URL.RawQuery, &query); err != nil {
		return err
	}
	if query.queue, err = s.queueForJobs(w, r, name, func(*queue.Queue) bool { return true }); err != nil {
		return err
	}
	if err := query.setToken(query.pageToken, problem.InvalidParameter); err != nil {
		return err
	}
	account := s.readAccountOf(r, who)
	if err := account.Admit(auth.ConsumerByteRate); err != nil {
		return err
	}
	query.brief = query.where == nil
	var jobs []queue.DeadJob
	size, maxBytes := 0, int(account.PageSize(s.limits.MaxReadBytes))
	memory := middleware.Memory(w)
	if err := memory.Wait(r.Context(), receiveBytes); err != nil {
		return err
	}
	err = s.searchJobs(r.Context(), who, &query.jobSearch, int(query.limit), func(job *queue.DeadJob) bool {
		jobs, size = append(jobs, *job), size+listedJobBytes(job)
		memory.Hold(size)
		return len(jobs) == int(query.limit) || size >= maxBytes || size >= receiveBytes && memory.Full()
	})
	if err != nil {
		return err
	}
	account.Charge(auth.ConsumerByteRate, size)
	return s.writeJobList(w, r, &query, jobs)
}

func (s *Server) writeJobList(w http.ResponseWriter, r *http.Request, query *jobListQuery, jobs []queue.DeadJob) error {
	setReadHeaders(w.Header())
	pg := page{out: s.newResponse(w, response.JSON)}
	defer pg.out.Release()
	style := recordStyle{withTopic: true, form: query.form}
	style.decoder = s.decoderFor(r.Context(), pg.out, query.form, s.newDecoder(r.Context(), middleware.Identity(w)))
	buf := pg.out.Buf
	buf.B = append(buf.B, `{"jobs":[`...)
	for i := range jobs {
		job := &jobs[i]
		fields, err := json.Marshal(newJobJSON(&job.Job))
		if err != nil {
			return err
		}
		if i > 0 {
			buf.B = append(buf.B, ',')
		}
		if buf.B = append(buf.B, fields...); job.Record != nil {
			b := append(buf.B[:len(buf.B)-1], `,"record":`...)
			buf.B = append(style.AppendRecord(b, job.Topic, job.Partition, job.Record), '}')
		}
		if !pg.EndRound() {
			break
		}
	}
	if buf.B = append(buf.B, ']'); query.stats.Failed > 0 {
		buf.B = appendNumber(buf.B, `,"failed":`, query.stats.Failed)
		buf.B = recordjson.AppendText(append(buf.B, `,"first_failure":`...), query.stats.FirstFailure)
	}
	if query.next != "" {
		buf.B = fmt.Appendf(buf.B, `,"next_page_token":%q`, query.next)
	}
	buf.B = append(buf.B, "}\n"...)
	pg.out.Finish()
	return nil
}
