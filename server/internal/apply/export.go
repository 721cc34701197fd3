package apply

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
)

// Export encodes the resources of the given kinds, sorted by name. The notes say what would differ or
// fail if the text were applied to an empty cluster.
func (c *Cluster) Export(ctx context.Context, kinds []manifest.Kind, encode func(*manifest.Manifest) ([]byte, error),
) (text []byte, notes []string, err error) {
	listed := map[manifest.Kind]bool{}
	for _, kind := range kinds {
		listed[kind] = true
	}
	needed := maps.Clone(listed)
	needed[manifest.Queues] = listed[manifest.Queues] || listed[manifest.Topics]
	needed[manifest.Topics] = needed[manifest.Queues] || listed[manifest.Schedules]
	s, err := c.list(ctx, needed)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range sortedKeys(s.Schedules) {
		if err := c.readRecord(ctx, s, name); err != nil {
			return nil, nil, err
		}
	}
	e := exporter{State: s, out: &manifest.Manifest{Listed: listed}, variables: map[string]string{}}
	known := newCatalog(&s.Registry)
	for _, name := range sortedKeys(known.bySubject) {
		if err := c.readConfig(ctx, &s.Registry, name); err != nil {
			return nil, nil, err
		}
		mode, err := c.registry().Mode(ctx, name, false)
		if err := unlessMissing(err); err != nil {
			return nil, nil, fmt.Errorf("read the mode of subject %q: %w", name, err)
		}
		e.noteMode("subject "+name, mode)
	}
	e.noteMode("the registry", s.Registry.Mode)
	if s.Caller.Enforced && !s.callerIsAdmin() {
		e.notef("the export has only what these credentials may describe")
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
	if text, err = encode(e.out); err != nil {
		return nil, nil, err
	}
	e.rehearse(text)
	return text, e.notes, nil
}

type exporter struct {
	*State
	out   *manifest.Manifest
	notes []string
	// variables has a valid example of each secret.
	variables map[string]string
}

func (e *exporter) notef(format string, args ...any) {
	e.notes = append(e.notes, fmt.Sprintf(format, args...))
}

func (e *exporter) noteMode(of, mode string) {
	if mode != "" && mode != string(schema.ReadWrite) {
		e.notef("the mode %s of %s is omitted", mode, of)
	}
}

// rehearse plans the export for a cluster that lacks the exported kinds, and notes each error.
func (e *exporter) rehearse(text []byte) {
	empty := &State{Caller: e.Caller, Nodes: math.MaxInt}
	if !e.out.Listed[manifest.Topics] {
		empty.Topics = e.Topics
	}
	m, err := manifest.Load([]string{"-"}, manifest.Environment{Stdin: bytes.NewReader(text), Getenv: func(name string) string { return e.variables[name] }})
	if err == nil {
		_, err = NewPlan(m, empty, Options{})
	}
	if err != nil && len(e.out.Listed) > 0 {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			e.notef("the export cannot be applied to an empty cluster: %s", strings.Replace(line, "stdin:", "line ", 1))
		}
	}
}

// exampleSecret is valid as a password, a signing secret and a header.
const exampleSecret = "whsec_exampleexampleexampleexampleexam"

var notInVariable = regexp.MustCompile(`[^A-Z0-9]+`)

// variable returns a secret that is read from a new variable, and needed only if the cluster lacks it.
func (e *exporter) variable(example string, parts ...string) *manifest.Secret {
	base := notInVariable.ReplaceAllString(strings.ToUpper(strings.Join(parts, "_")), "_")
	name := base
	for n := 2; e.variables[name] != ""; n++ {
		name = base + "_" + strconv.Itoa(n)
	}
	e.variables[name] = example
	return &manifest.Secret{Env: name, Optional: true}
}

func (e *exporter) topics() error {
	if !e.out.Listed[manifest.Topics] {
		return nil
	}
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
		if t.AutomaticReplication { // another cluster has its own default
			entry.ReplicationFactor = 0
		}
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
			e.notef("queue %s is omitted, because %s", name, noVisibleTopic)
			continue
		}
		entry := queueEntry(q)
		if q.HasKafkaConfigs {
			e.notef("the settings of queue %s that only Kafka clients see, such as share.isolation.level, are omitted", name)
		}
		if dead := entry.Spec.DeadLetterTopic; dead != "" && e.Topics[dead].Name == "" {
			e.notef("the dead-letter topic %s of queue %s does not exist, and a copy would create it", dead, name)
		}
		if q.Push != nil {
			e.webhook(name, q.Push, entry.Push)
		}
		e.out.Queues = append(e.out.Queues, entry)
	}
}

func (e *exporter) webhook(name string, stored *client.QueuePush, out *manifest.Push) {
	out.URL = e.variable(stored.URL, "queue", name, "url") // any part of it can be a key
	out.Secret = e.variable(exampleSecret, "queue", name, "secret")
	if out.ContentType == queue.ContentTypeAuto {
		out.ContentType = ""
	}
	if stored.HasAuthorization {
		out.Authorization = e.variable(exampleSecret, "queue", name, "authorization")
	}
	out.Headers = map[string]*manifest.Secret{}
	for _, header := range headerNames(stored) {
		out.Headers[header] = e.variable(exampleSecret, "queue", name, "header", header)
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
		normalizes := *cmp.Or(inherit(subject, global).Normalize, new(false))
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
			if slices.ContainsFunc(live[:i], func(old *version) bool { return reflect.DeepEqual(old.Schema, v.Schema) }) {
				e.notef("version %d of subject %s repeats an earlier one, so a copy would lack it", v.Version, name)
			} else if normalizes && known.parse(v) == nil && v.draft != nil && v.draft.Normalized() != v.Text {
				e.notef("version %d of subject %s is not normalized, so a copy would rewrite it, or merge it with an equivalent one", v.Version, name)
			}
			subject.Versions, previous = append(subject.Versions, entry), v.Schema
		}
		if len(live) > 0 {
			e.out.Subjects = append(e.out.Subjects, subject)
		}
	}
	for _, name := range sortedKeys(e.Registry.Configs) {
		others := slices.DeleteFunc(sortedKeys(e.Registry.Configs[name].Other), func(field string) bool { return field == normalizeKey })
		if name != "" && len(known.live(name)) == 0 {
			e.notef("the config of subject %s is omitted, because its versions are deleted", name)
		} else if len(others) > 0 {
			e.notef("the fields %v of the config of %s are omitted", others, cmp.Or(name, "the registry"))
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
			entry.Password = e.variable(exampleSecret, "user", name, "password")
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
