package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
)

// Options select what a plan includes.
type Options struct {
	// Prune deletes resources that the manifest lacks, of the kinds that it lists.
	Prune bool
}

// Action is what a step does to a resource.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
	// Resend sends secrets that could not be compared. It is not drift: a node stores nothing if it has them.
	Resend Action = "resend"
)

// Step changes one resource. None of its exported fields has a secret.
type Step struct {
	Action  Action   `json:"action"`
	Kind    string   `json:"kind"`
	Name    string   `json:"name"`
	Details []string `json:"details,omitempty"`
	// Loss says which records or state the step destroys, if any.
	Loss string `json:"data_loss,omitempty"`

	at  manifest.Position
	run request
}

// request must be safe to repeat.
type request func(context.Context, *client.Client) error

// Title is the step in a few words.
func (s Step) Title() string { return fmt.Sprintf("%s %s %s", s.Action, s.Kind, s.Name) }

// Plan is what makes a cluster match a manifest.
type Plan struct {
	Steps []Step
	// Notes name differences that the plan leaves on purpose.
	Notes []string
}

type planner struct {
	Plan
	want *manifest.Manifest
	have *State
	o    Options
	errs []error
	// topics has the configs of each topic that exists after the steps so far.
	topics map[string]map[string]string
	// topicUses and principalUses say what still needs a topic or a user, which Prune then keeps.
	topicUses, principalUses map[string]string
	// deadLetterTopics includes those of queues that the manifest lacks.
	deadLetterTopics map[string]bool
	registry         *catalog
}

// NewPlan compares a manifest with a state. It returns every difference that it cannot resolve as an error.
func NewPlan(m *manifest.Manifest, s *State, o Options) (*Plan, error) {
	p := &planner{
		want: m, have: s, o: o, topics: map[string]map[string]string{}, topicUses: map[string]string{},
		principalUses: map[string]string{}, deadLetterTopics: map[string]bool{}, registry: newCatalog(&s.Registry),
	}
	p.findUses()
	p.checkAuthentication()

	// A resource comes after those that it needs, and no user is ever allowed more than before or after.
	p.planSchemas()
	p.planTopics()
	p.planQueues()
	p.planSchedules()
	p.addACLs(true)
	ownPassword := p.planUsers()
	p.addACLs(false)
	p.planQuotas()

	p.pruneSchedules()
	p.pruneQueues()
	p.pruneTopics()
	p.pruneSubjects()
	p.pruneQuotas()
	p.pruneAccess()
	p.noteUnlistedKinds()

	p.Steps = append(p.Steps, ownPassword...) // it ends the caller's access
	if len(p.errs) > 0 {
		return nil, manifest.JoinErrors(p.errs)
	}
	return &p.Plan, nil
}

func (p *planner) add(s Step) { p.Steps = append(p.Steps, s) }

func (p *planner) failf(at manifest.Position, format string, args ...any) {
	p.errs = append(p.errs, at.Errorf(format, args...))
}

func (p *planner) notef(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func (p *planner) prunes(kind manifest.Kind) bool { return p.o.Prune && p.want.Listed[kind] }

func (p *planner) noteUnlistedKinds() {
	if unlisted := slices.DeleteFunc(manifest.Kinds(), p.prunes); p.o.Prune && len(unlisted) > 0 {
		p.notef("the kinds %v are not pruned, because no file has a list of them", unlisted)
	}
}

// extra returns the names, in order, that the cluster has and the manifest lacks.
func extra[H, W any](have map[string]H, want []W, name func(W) string) []string {
	rest := maps.Clone(have)
	for _, w := range want {
		delete(rest, name(w))
	}
	return sortedKeys(rest)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// findUses records what the queues and schedules need that exist after the run.
func (p *planner) findUses() {
	useQueue := func(q manifest.Queue) {
		for _, topic := range append([]string{q.Spec.DeadLetterTopic}, q.Spec.Topics...) {
			p.topicUses[topic] = "queue " + q.Name + " uses it"
		}
		p.deadLetterTopics[q.Spec.DeadLetterTopic] = true
		have := p.have.Queues[q.Name]
		p.principalUses[have.DeadLetterOwner] = "it owns queue " + q.Name
		if have.Push != nil {
			p.principalUses[have.Push.Owner] = "it owns queue " + q.Name
		}
	}
	useSchedule := func(name, topic string) {
		p.topicUses[topic] = "schedule " + name + " uses it"
		p.principalUses[p.have.Schedules[name].Owner] = "it owns schedule " + name
	}
	for _, q := range p.want.Queues {
		useQueue(q)
	}
	for _, s := range p.want.Schedules {
		useSchedule(s.Name, s.Spec.Topic)
	}
	if !p.prunes(manifest.Queues) {
		for _, name := range p.extraQueues() {
			useQueue(queueEntry(p.have.Queues[name]))
		}
	}
	if !p.prunes(manifest.Schedules) {
		for _, name := range p.extraSchedules() {
			useSchedule(name, p.have.Schedules[name].Topic)
		}
	}
	p.principalUses[p.have.Caller.Principal] = "this command runs as that user"
}

// keepPaused returns whether a resource is paused after the run. A plan never resumes one, because
// an operator or a failing endpoint may have paused it.
func (p *planner) keepPaused(kind, name, resume string, have, want bool) bool {
	if have && !want {
		p.notef("%s %s stays paused; to resume it, use %q", kind, name, resume)
	}
	return have || want
}

// pause returns the field paused of a request.
func pause(have, want bool) *bool {
	if want && !have {
		return new(true)
	}
	return nil
}
