package apply

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/queue"
)

// Export returns the resources of the given kinds, sorted by name, and notes about what it omits.
func (c *Cluster) Export(ctx context.Context, kinds []manifest.Kind) (m *manifest.Manifest, notes []string, err error) {
	listed := map[manifest.Kind]bool{}
	for _, kind := range kinds {
		listed[kind] = true
	}
	needed := maps.Clone(listed)
	needed[manifest.Queues] = listed[manifest.Queues] || listed[manifest.Topics]
	s, err := c.list(ctx, needed)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range sortedKeys(s.Schedules) {
		if err := c.readRecord(ctx, s, name); err != nil {
			return nil, nil, err
		}
	}
	known := newCatalog(&s.Registry)
	for _, name := range sortedKeys(known.bySubject) {
		if err := c.readConfig(ctx, &s.Registry, name); err != nil {
			return nil, nil, err
		}
	}
	e := exporter{State: s, out: &manifest.Manifest{Listed: listed}, variables: map[string]bool{}}
	if s.Caller.Enforced && !s.callerIsAdmin() {
		e.notes = append(e.notes, "the export has only what these credentials may describe")
	}
	if err := e.topics(); err != nil {
		return nil, nil, err
	}
	e.queues()
	for _, name := range sortedKeys(s.Schedules) {
		e.out.Schedules = append(e.out.Schedules, scheduleEntry(s.Schedules[name]))
	}
	e.subjects(known)
	e.access()
	return e.out, e.notes, nil
}

type exporter struct {
	*State
	out       *manifest.Manifest
	notes     []string
	variables map[string]bool
}

var notInVariable = regexp.MustCompile(`[^A-Z0-9]+`)

// variable returns a secret that is read from a new variable, and needed only if the cluster lacks it.
func (e *exporter) variable(parts ...string) *manifest.Secret {
	base := notInVariable.ReplaceAllString(strings.ToUpper(strings.Join(parts, "_")), "_")
	name := base
	for n := 2; e.variables[name]; n++ {
		name = base + "_" + strconv.Itoa(n)
	}
	e.variables[name] = true
	return &manifest.Secret{Env: name, Optional: true}
}

func (e *exporter) topics() error {
	deadLetters := map[string]bool{}
	for _, q := range e.Queues {
		deadLetters[queueEntry(q).Spec.DeadLetterTopic] = true
	}
	for _, name := range sortedKeys(e.Topics) {
		t := e.Topics[name]
		if managedElsewhere(t) {
			continue
		}
		if t.ConfigsHidden {
			return fmt.Errorf("exporting topic %s requires DescribeConfigs on it", name)
		}
		entry := topicEntry(t)
		if deadLetters[name] && t.Configs[messageLimit] == "" { // see wantedConfigs
			entry.Unset = []string{messageLimit}
		}
		e.out.Topics = append(e.out.Topics, entry)
	}
	return nil
}

func (e *exporter) queues() {
	if !e.out.Listed[manifest.Queues] {
		return
	}
	for _, name := range sortedKeys(e.Queues) {
		q := e.Queues[name]
		if len(q.Topics) == 0 {
			e.notes = append(e.notes, fmt.Sprintf("queue %s is omitted, because %s", name, noVisibleTopic))
			continue
		}
		entry := queueEntry(q)
		if q.Push != nil {
			e.webhook(name, q.Push, entry.Push)
		}
		e.out.Queues = append(e.out.Queues, entry)
	}
}

func (e *exporter) webhook(name string, stored *client.QueuePush, out *manifest.Push) {
	out.URL, out.Secret = &manifest.Secret{Value: stored.URL}, e.variable("queue", name, "secret")
	if strings.Contains(stored.URL, "?") { // a query often has a key
		out.URL = e.variable("queue", name, "url")
	}
	if out.ContentType == queue.ContentTypeAuto {
		out.ContentType = ""
	}
	if stored.HasAuthorization {
		out.Authorization = e.variable("queue", name, "authorization")
	}
	out.Headers = map[string]*manifest.Secret{}
	for _, header := range headerNames(stored) {
		out.Headers[header] = e.variable("queue", name, "header", header)
	}
}

// subjects numbers the versions from 1, as an empty registry would.
func (e *exporter) subjects(known *catalog) {
	global := inherit(settingsOf("", e.Registry.Configs[""]), manifest.Subject{Compatibility: defaultLevel})
	if global.Normalize != nil && !*global.Normalize {
		global.Normalize = nil
	}
	if global.Compatibility != defaultLevel || global.Normalize != nil {
		e.out.Subjects = append(e.out.Subjects, global)
	}
	for _, name := range sortedKeys(known.bySubject) {
		subject, live := settingsOf(name, e.Registry.Configs[name]), known.live(name)
		var previous client.Schema
		for i, v := range live {
			entry := manifest.Version{Label: int32(i + 1), Schema: v.Schema}
			entry.Metadata, entry.RuleSet = withoutInheriting(v.Metadata, previous.Metadata), withoutInheriting(v.RuleSet, previous.RuleSet)
			entry.References = slices.Clone(v.References)
			for j, ref := range entry.References {
				if at := slices.Index(known.live(ref.Subject), known.find(ref.Subject, ref.Version)); at >= 0 {
					entry.References[j].Version = int32(at + 1)
				}
			}
			if len(known.incompatibilities(v, live[:i], inherit(subject, global).Compatibility)) > 0 {
				entry.Compatibility = "NONE" // it was registered under another level
			}
			subject.Versions, previous = append(subject.Versions, entry), v.Schema
		}
		if len(live) > 0 {
			e.out.Subjects = append(e.out.Subjects, subject)
		}
	}
}

// withoutInheriting returns the metadata or rule set with which a registration stores own after previous.
func withoutInheriting(own, previous json.RawMessage) json.RawMessage {
	switch empty := manifest.EmptyObject(); {
	case len(own) > len(empty):
		return own
	case len(previous) > len(empty):
		return empty
	}
	return nil
}

func (e *exporter) access() {
	if e.NoAuthentication {
		for _, kind := range []manifest.Kind{manifest.Users, manifest.ACLs, manifest.Quotas} {
			delete(e.out.Listed, kind)
		}
	}
	for _, name := range sortedKeys(e.Users) {
		entry := userEntry(e.Users[name])
		if entry.NoPassword = e.Users[name].Password == "none"; !entry.NoPassword {
			entry.Password = e.variable("user", name, "password")
		}
		e.out.Users = append(e.out.Users, entry)
	}
	for _, a := range sortedACLs(e.ACLs) {
		e.out.ACLs = append(e.out.ACLs, manifest.ACL{ACL: a})
	}
	quotas := quotasByName(e.Quotas)
	for _, name := range sortedKeys(quotas) {
		e.out.Quotas = append(e.out.Quotas, manifest.Quota{Quota: quotas[name]})
	}
}
