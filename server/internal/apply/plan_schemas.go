package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/topicconfig"
)

const (
	defaultLevel = "BACKWARD"
	normalizeKey = "normalize"
)

// settingsOf returns a config as the entry of a subject without versions.
func settingsOf(subject string, c client.RegistryConfig) manifest.Subject {
	s := manifest.Subject{Name: subject, Compatibility: c.Compatibility}
	if value, ok := c.Other[normalizeKey]; ok {
		s.Normalize = new(string(value) == "true")
	}
	return s
}

// inherit fills in the settings that s lacks.
func inherit(s, from manifest.Subject) manifest.Subject {
	return manifest.Subject{
		Name: s.Name, Compatibility: cmp.Or(s.Compatibility, from.Compatibility), Normalize: cmp.Or(s.Normalize, from.Normalize),
	}
}

func (p *planner) planSchemas() {
	declared, defaults := declaredSubjects(p.want), manifest.Subject{Compatibility: defaultLevel, Normalize: new(false)}
	global := inherit(settingsOf("", p.have.Registry.Configs[""]), defaults)
	if want, ok := declared[""]; ok {
		before := global
		global = inherit(want, defaults)
		if details := manifest.Differences(before, global); len(details) > 0 {
			p.add(Step{
				Action: Update, Kind: "schema", Name: "settings", Details: details, at: want.At, check: changesRegistry, run: setConfig(global),
			})
		}
	}
	configure := map[string]request{}
	for _, want := range p.want.Subjects {
		if want.Name != "" {
			configure[want.Name] = p.planSettings(want, global)
		}
	}
	order, err := declared.order(p.want)
	if err != nil {
		p.errs = append(p.errs, err)
		return
	}
	for _, id := range order {
		if p.registry.declared[id] == nil {
			p.planVersion(declared, id, inherit(declared[id.Subject], global).Compatibility, configure[id.Subject])
		}
	}
	for _, want := range p.want.Subjects {
		last, latest := p.registry.declared[VersionID{want.Name, len(want.Versions) - 1}], p.registry.find(want.Name, client.LatestVersion)
		if last != nil && last != latest && last.ID != latest.ID {
			p.failf(want.At, "the last schema of subject %s is its version %d, but version %d would stay the latest: "+
				"add that to the files, or remove the later versions with \"chronik schema delete\"", want.Name, last.Version, latest.Version)
		}
	}
}

func setConfig(s manifest.Subject) request {
	config := client.RegistryConfig{Compatibility: s.Compatibility}
	if s.Normalize != nil {
		config.Other = map[string]json.RawMessage{normalizeKey: strconv.AppendBool(nil, *s.Normalize)}
	}
	return func(ctx context.Context, api *client.Client) error {
		return api.Registry().SetConfig(ctx, s.Name, config)
	}
}

// planSettings returns the request that gives a subject its settings, whether or not they differ now.
func (p *planner) planSettings(want, global manifest.Subject) (configure request) {
	config, hasOwn := p.have.Registry.Configs[want.Name]
	before, after := settingsOf(want.Name, config), inherit(want, manifest.Subject{})
	hasOtherFields := slices.ContainsFunc(sortedKeys(config.Other), func(field string) bool { return field != normalizeKey })
	if after.Compatibility == "" && after.Normalize == nil && !hasOtherFields {
		configure = func(ctx context.Context, api *client.Client) error {
			return unlessMissing(api.Registry().DeleteConfig(ctx, want.Name))
		}
	} else {
		// The API cannot remove a single field, and shows a level in every config.
		after.Compatibility = cmp.Or(after.Compatibility, global.Compatibility)
		if hasOwn && before.Normalize != nil {
			after = inherit(after, global)
		}
		configure = setConfig(after)
	}
	if details := manifest.Differences(before, after); len(details) > 0 {
		p.add(Step{
			Action: Update, Kind: "subject", Name: want.Name, Details: details, at: want.At, check: changesSubject(auth.AlterConfigs, want.Name), run: configure,
		})
	}
	return configure
}

func (p *planner) planVersion(declared subjects, id VersionID, level string, configure request) {
	want, known := declared.version(id), p.registry
	for later := id.Index + 1; later < len(declared[id.Subject].Versions); later++ {
		if number, found := p.have.Registry.Found[VersionID{id.Subject, later}]; found {
			p.failf(want.At, "subject %s lacks this schema, but has a later one of the list as version %d: "+
				"remove this one, or move it to the end to make it the latest", id.Subject, number)
			return
		}
	}
	references, missing := known.resolve(declared, want.References)
	if missing != nil {
		hint := ""
		if len(known.bySubject[missing.Subject]) == 0 && len(p.errs) <= manifest.MaxErrors {
			hint = manifest.Closest(missing.Subject, sortedKeys(known.bySubject))
		}
		p.failf(want.At, "the reference %s needs a version of subject %s that is neither in the files nor in the registry%s",
			missing.Name, missing.Subject, hint)
		return
	}
	v := &version{SchemaVersion: client.SchemaVersion{Subject: id.Subject, Version: 1, Schema: withReferences(want.Schema, references)}}
	if all := known.bySubject[id.Subject]; len(all) > 0 {
		v.Version = all[len(all)-1].Version + 1
	}
	level = cmp.Or(want.Compatibility, level)
	if err := known.parse(v); err != nil {
		p.failf(want.At, "the schema of subject %s is not valid for the schemaType %s: %.2000s", id.Subject, v.Type, err)
	} else if reasons := known.incompatibilities(v, known.live(id.Subject), level); len(reasons) > 0 {
		p.failf(want.At, "the schema is incompatible with subject %s under the level %s: %s", id.Subject, level, strings.Join(reasons, "; "))
	}
	known.bySubject[id.Subject], known.declared[id] = append(known.bySubject[id.Subject], v), v

	register := func(ctx context.Context, api *client.Client) error {
		stored, err := api.Registry().Register(ctx, client.SchemaVersion{Subject: id.Subject, Schema: withReferences(want.Schema, references)}, false)
		v.Version = cmp.Or(stored.Version, v.Version)
		return err
	}
	step := Step{Action: Create, Kind: "schema", Name: fmt.Sprintf("%s version %d", id.Subject, v.Version), at: want.At, run: register}
	step.check = changesSubject(auth.Write, id.Subject)
	if want.Compatibility != "" {
		step.Details = []string{"compatibility: " + level + " for this version"}
		step.run = func(ctx context.Context, api *client.Client) error {
			if err := setConfig(manifest.Subject{Name: id.Subject, Compatibility: level})(ctx, api); err != nil {
				return err
			}
			err := register(ctx, api)
			return cmp.Or(err, configure(ctx, api)) // after an interruption, the next plan restores the level
		}
	}
	p.add(step)
}

// pruneSubjects deletes softly, so that records stay readable.
func (p *planner) pruneSubjects() {
	if !p.prunes(manifest.Schemas) {
		return
	}
	if mode := p.have.Registry.Mode; mode != string(schema.ReadWrite) { // a mirror sets IMPORT
		p.notef("schemas are not pruned, because the registry has the mode %s", mode)
		return
	}
	uses, referrers := p.subjectUses()
	visited := map[string]bool{}
	var prune func(name string)
	prune = func(name string) {
		if visited[name] || len(p.registry.live(name)) == 0 {
			return
		}
		visited[name] = true
		if uses[name] != "" {
			p.notef("subject %s is not pruned, because %s", name, uses[name])
			return
		}
		for _, referrer := range referrers[name] {
			prune(referrer)
		}
		p.add(Step{Action: Delete, Kind: "subject", Name: name, check: changesSubject(auth.Delete, name), run: func(ctx context.Context, api *client.Client) error {
			_, err := api.Registry().DeleteSubject(ctx, name, false)
			return unlessMissing(err)
		}})
	}
	for _, name := range extra(p.registry.bySubject, p.want.Subjects, func(s manifest.Subject) string { return s.Name }) {
		prune(name)
	}
}

// subjectUses says why a subject must stay, and which subjects reference each.
func (p *planner) subjectUses() (uses map[string]string, referrers map[string][]string) {
	uses, referrers = map[string]string{}, map[string][]string{}
	var keep func(name, reason string)
	keep = func(name, reason string) {
		if uses[name] != "" {
			return
		}
		uses[name] = reason
		for _, v := range p.registry.live(name) {
			for _, ref := range v.References {
				keep(ref.Subject, "subject "+name+" references it")
			}
		}
	}
	for _, s := range p.want.Subjects {
		keep(s.Name, "the files have it")
	}
	names := sortedKeys(p.registry.bySubject)
	for _, topic := range sortedKeys(p.topics) {
		for _, name := range subjectsOf(topic, p.topics[topic], names) {
			keep(name, "topic "+topic+" or its clients may use it")
		}
	}
	for _, name := range names {
		for _, v := range p.registry.live(name) {
			for _, ref := range v.References {
				referrers[ref.Subject] = append(referrers[ref.Subject], name)
			}
		}
	}
	return uses, referrers
}

// subjectsOf returns the subjects that serializers use for a topic, and those of the names with which it may check its records.
func subjectsOf(topic string, configs map[string]string, names []string) []string {
	used := []string{topic + "-key", topic + "-value", configs[topicconfig.ValueSchema]}
	for _, part := range []struct{ enabled, strategy string }{
		{configs[topicconfig.KeyValidation], configs[topicconfig.KeyStrategy]},
		{configs[topicconfig.ValueValidation], configs[topicconfig.ValueStrategy]},
	} {
		switch {
		case part.enabled != "true":
		case strings.HasSuffix(part.strategy, "TopicRecordNameStrategy"):
			used = append(used, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasPrefix(name, topic+"-") })...)
		case strings.HasSuffix(part.strategy, "RecordNameStrategy"): // a record name has no hyphen
			used = append(used, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.Contains(name, "-") })...)
		}
	}
	return used
}
