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
)

// Step changes one resource. None of its exported fields has a secret.
type Step struct {
	Action  Action   `json:"action"`
	Kind    string   `json:"kind"`
	Name    string   `json:"name"`
	Details []string `json:"details,omitempty"`
	// Loss says which records or state the step destroys, if any.
	Loss string `json:"data_loss,omitempty"`
	// Warnings are set when the step is checked and run. They are nil if its requests cannot return any.
	Warnings *Warnings `json:"warnings,omitzero"`

	at    manifest.Position
	check check // nil if there is nothing to ask
	run   request
}

// Warnings are those of the responses to a step's requests.
type Warnings []string

// IsZero reports whether there are none.
func (w *Warnings) IsZero() bool { return w == nil || len(*w) == 0 }

// update replaces the warnings of a validation with those of the change, which has seen the earlier steps.
func (w *Warnings) update(texts []string) { *w = texts }

// request must be safe to repeat.
type request func(context.Context, *client.Client) error

// Title is the step in a few words.
func (s Step) Title() string { return fmt.Sprintf("%s %s %s", s.Action, s.Kind, s.Name) }

// failed adds the step and its place in the files to an error.
func (s Step) failed(err error) error {
	if s.at == (manifest.Position{}) {
		return fmt.Errorf("%s: %w", s.Title(), err)
	}
	return s.at.Errorf("%s: %w", s.Title(), err)
}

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
	// topicUses says what still needs a topic, which Prune then keeps.
	topicUses map[string]string
	// prunedUsers is by principal, and false for a caller that the manifest lacks.
	prunedUsers map[string]bool
	// deadLetterTopics includes those of queues that the manifest lacks.
	deadLetterTopics map[string]bool
	registry         *catalog
}

// NewPlan compares a manifest with a state. It returns every difference that it cannot resolve as an error.
func NewPlan(m *manifest.Manifest, s *State, o Options) (*Plan, error) {
	p := &planner{
		want: m, have: s, o: o, topics: map[string]map[string]string{}, topicUses: map[string]string{},
		prunedUsers: map[string]bool{}, deadLetterTopics: map[string]bool{}, registry: newCatalog(&s.Registry),
	}
	p.findPrunedUsers()
	p.findUses()
	p.checkAuthentication()

	// A resource comes after those that it needs. Deny ACLs are added first and deleted last.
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

// noteUnknown warns of a name that may be a typo. It is no error, because the name may be defined elsewhere.
func (p *planner) noteUnknown(at manifest.Position, what, name string, known map[string]bool) {
	if !known[name] && len(p.Notes) < manifest.MaxErrors {
		p.notef("%s: there is no %s %s%s", at, what, name, manifest.Closest(name, sortedKeys(known)))
	}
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
	useTopics := func(q manifest.Queue) {
		for _, topic := range append([]string{q.Spec.DeadLetterTopic}, q.Spec.Topics...) {
			p.topicUses[topic] = "queue " + q.Name + " uses it"
		}
		p.deadLetterTopics[q.Spec.DeadLetterTopic] = true
	}
	requireOwners := func(resource string, owners ...string) {
		if owner := p.prunedOwner(owners...); owner != "" {
			p.errs = append(p.errs, fmt.Errorf("pruning %s would stop %s, which runs with that user's permissions: "+
				"add one of them to the files", owner, resource))
		}
	}
	for _, q := range p.want.Queues {
		useTopics(q)
	}
	for _, s := range p.want.Schedules {
		p.topicUses[s.Spec.Topic] = "schedule " + s.Name + " uses it"
	}
	if !p.prunes(manifest.Queues) {
		for _, name := range p.extraQueues() {
			useTopics(queueEntry(p.have.Queues[name]))
			requireOwners("queue "+name, queueOwners(p.have.Queues[name])...)
		}
	}
	if !p.prunes(manifest.Schedules) {
		for _, name := range p.extraSchedules() {
			p.topicUses[p.have.Schedules[name].Topic] = "schedule " + name + " uses it"
			requireOwners("schedule "+name, p.have.Schedules[name].Owner)
		}
	}
}

// prunedOwner returns the first of the principals that the plan deletes, or "".
func (p *planner) prunedOwner(owners ...string) string {
	for _, owner := range owners {
		if p.prunedUsers[owner] {
			return owner
		}
	}
	return ""
}

// takeOver returns the detail of an update that makes the caller the owner, if the current one
// can no longer log in, or the plan deletes it.
func (p *planner) takeOver(needsOwner bool, owners ...string) []string {
	if needsOwner {
		return []string{"owner: (can no longer log in) -> " + p.have.Caller.Principal}
	}
	if owner := p.prunedOwner(owners...); owner != "" {
		return []string{"owner: " + owner + " -> " + p.have.Caller.Principal}
	}
	return nil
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
