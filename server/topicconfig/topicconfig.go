// Package topicconfig defines the names, defaults and ranges of topic configs. It
// uses Kafka's names, so a config set by a Kafka client, a script or Terraform keeps
// its meaning. Chronik's own configs start with "chronik.". The package is pure.
//
// A config is stored only if it was set, as the string that the client sent. Parse
// turns a topic's stored strings into Values. Check has validated them, so Parse
// fails only on a value from a newer release.
//
// Some Kafka configs have a fixed value here: every record is synced before it is
// acknowledged, and only an operator can request an unclean leader election. Applications
// declare their topics with such configs, so any value is stored, and the broker describes
// the one in effect. So it is with a min.insync.replicas above the replication factor. Configs for
// Kafka features without a counterpart (index files, lists of throttled replicas) are
// stored and shown but have no effect, because tools that copy topics or move replicas
// set them. Their Entry says so.
package topicconfig

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/suggest"
)

// ErrInvalid matches every error of this package: an unknown name (the nearest
// known one is in the text) or a value out of its range.
var ErrInvalid = errors.New("invalid config")

// Entry is one config of a topic with its effective value.
type Entry struct {
	Name    string
	Value   string
	Default string
	Set     bool   // the topic has a value of its own
	Doc     string // one sentence
	Kind    Kind
	Idle    bool // no value has an effect
	// Node is the name of the default among a node's configs; empty: it has
	// none there.
	Node string
}

// Check validates configs before they are stored. replicas is the topic's
// replication factor, on which a default depends. Names are checked in
// order, so that the same request gets the same error.
func Check(configs map[string]string, replicas int32) error {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if err := CheckOne(name, configs[name]); err != nil {
			return err
		}
	}
	return checkTogether(configs, replicas)
}

// Change returns what a topic has stored with changes made to it, and judges
// them; nil takes a config back to its default. What was stored stays, known or
// not: a newer release may have stored it.
func Change(stored map[string]string, changes map[string]*string, replicas int32) (map[string]string, error) {
	next := maps.Clone(stored)
	if next == nil {
		next = make(map[string]string, len(changes))
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		var err error
		_, set := stored[name]
		switch value := changes[name]; {
		case value != nil:
			next[name], err = *value, CheckOne(name, *value)
		case set:
			delete(next, name)
		default:
			_, err = lookup(name)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := checkDisabling(stored, next); err != nil {
		return nil, err
	}
	return next, checkTogether(next, replicas)
}

// checkTogether judges configs that bound each other. What can't be read, of a
// newer release, counts as its default.
func checkTogether(configs map[string]string, replicas int32) error {
	v, _ := Parse(configs, replicas)
	if v.MinCompactionLag > v.MaxCompactionLag {
		return fmt.Errorf("%w: min.compaction.lag.ms=%d exceeds max.compaction.lag.ms=%d",
			ErrInvalid, v.MinCompactionLag.Milliseconds(), v.MaxCompactionLag.Milliseconds())
	}
	if v.Compact && v.KeyTTL > 0 {
		return fmt.Errorf("%w: %s needs cleanup.policy=delete; in a compacted topic, write each value with a ttl", ErrInvalid, keyTTL)
	}
	return checkTiering(configs, false)
}

// CheckOne judges one name and value.
func CheckOne(name, value string) error {
	d, err := lookup(name)
	if err != nil {
		return err
	}
	return d.check(value)
}

// CheckName judges a name alone.
func CheckName(name string) error {
	_, err := lookup(name)
	return err
}

// Since returns the version that a cluster must have agreed on before a config may be set.
// It is 0 for an unknown config and for those that release 0.2.0 knows.
func Since(name string) byte {
	if d, err := lookup(name); err == nil {
		return d.since
	}
	return 0
}

// Idle reports whether a config is accepted, but has no effect.
func Idle(name string) bool {
	d, err := lookup(name)
	return err == nil && d.idle
}

// Doc returns the description of a config, or "" for an unknown one.
func Doc(name string) string {
	if d, err := lookup(name); err == nil {
		return d.doc
	}
	return ""
}

// Known tells whether a topic has a config of that name.
func Known(name string) bool { return CheckName(name) == nil }

// check returns an error for an invalid value, with a valid equivalent if there is one.
func (d *definition) check(v string) error {
	expected := d.validate(v)
	if expected == "" {
		return nil
	}
	return fmt.Errorf("%w: %s=%q: expected %s%s", ErrInvalid, d.name, clip(v), expected, d.remedy(v))
}

// validate returns "" for a valid value, and otherwise describes the valid ones.
func (d *definition) validate(v string) string {
	switch d.kind {
	case KindInt, KindSmall:
		if n, err := strconv.ParseInt(v, 10, 64); err != nil || n < d.min || n > d.max || n == 0 && d.notZero {
			return strings.TrimSuffix("an integer"+d.unit()+", "+d.bounds(), ", ")
		}
	case KindRatio:
		if f, err := strconv.ParseFloat(v, 64); err != nil || !(f >= 0 && f <= 1) {
			return "a number from 0 to 1"
		}
	case KindList:
		return d.validateWords(splitList(v))
	case KindPlaces:
		return validatePlaces(v)
	case KindSubject:
		return validateSubject(v)
	case KindBool, KindEnum:
		return d.validateWords([]string{strings.TrimPrefix(v, d.prefix)})
	}
	return ""
}

// unit completes "an integer" for a config that is a size or a duration.
func (d *definition) unit() string {
	switch {
	case strings.HasSuffix(d.name, ".ms"):
		return " number of milliseconds"
	case strings.HasSuffix(d.name, ".bytes"):
		return " number of bytes"
	case strings.HasSuffix(d.name, ".rate"), strings.HasSuffix(d.name, ".bytes.per.second"):
		return " number of bytes per second"
	}
	return ""
}

// bounds describes the range of an integer; it is empty if any 64-bit value is valid.
func (d *definition) bounds() string {
	switch {
	case d.min == math.MinInt64:
		return ""
	case d.max == math.MaxInt64:
		return fmt.Sprintf("%d or more", d.min)
	case d.notZero:
		return fmt.Sprintf("from %d to %d, but not 0", d.min, d.max)
	}
	return fmt.Sprintf("from %d to %d", d.min, d.max)
}

func validatePlaces(v string) string {
	if v == "" || v == "*" {
		return ""
	}
	for _, place := range splitList(v) {
		p, node, _ := strings.Cut(place, ":")
		_, err1 := strconv.ParseUint(p, 10, 31)
		_, err2 := strconv.ParseUint(node, 10, 31)
		if err1 != nil || err2 != nil {
			return "* or partition:node pairs such as 0:1,0:2"
		}
	}
	return ""
}

func (d *definition) allowed() []string {
	if d.kind == KindBool && d.words == nil {
		return []string{"false", "true"}
	}
	return d.words
}

func (d *definition) validateWords(words []string) string {
	for _, w := range words {
		if !slices.Contains(d.allowed(), w) {
			return strings.Join(d.allowed(), " or ") + " (" + d.doc + ")"
		}
	}
	return ""
}

// lookup finds a row; an unknown name's error proposes the nearest known one.
func lookup(name string) (*definition, error) {
	i := sort.Search(len(definitions), func(i int) bool { return definitions[i].name >= name })
	if i < len(definitions) && definitions[i].name == name {
		return &definitions[i], nil
	}
	if d := ofNode(name); d != nil {
		return nil, fmt.Errorf("%w: %q is the name of a node config; the topic config is %q", ErrInvalid, name, d.name)
	}
	if strings.HasSuffix(name, "partitions") || strings.HasSuffix(name, "factor") {
		return nil, fmt.Errorf("%w: unknown config %q; the partition count and the replication factor are properties of the topic, "+
			"not configs", ErrInvalid, clip(name))
	}
	// Kafka's broker configs also have forms such as log.retention.hours.
	like, conversion := inBaseUnit(strings.TrimPrefix(clip(name), "log."))
	closest, _ := suggest.Closest(like, definitions[:], func(d definition) string { return d.name })
	near, unit := closest.name, ""
	if strings.HasSuffix(near, ".ms") {
		unit = ", in milliseconds"
	} else if strings.HasSuffix(near, ".bytes") {
		unit = ", in bytes"
	}
	if near == like {
		unit += conversion
	}
	return nil, fmt.Errorf("%w: unknown config %q; the closest known config is %q%s", ErrInvalid, clip(name), near, unit)
}

// clip limits the length of client input in an error message.
func clip(s string) string {
	return s[:min(len(s), 128)]
}

// Describe lists every config of a topic, by name.
func Describe(configs map[string]string, replicas int32) []Entry {
	entries := make([]Entry, 0, len(definitions))
	for i := range definitions {
		d := &definitions[i]
		e := Entry{Name: d.name, Default: d.fallback(replicas), Doc: d.doc, Kind: d.kind, Idle: d.idle, Node: d.node}
		e.Value, e.Set = configs[d.name]
		if !e.Set {
			e.Value = e.Default
		}
		entries = append(entries, e)
	}
	return entries
}

// parser reads stored values and keeps the first error.
type parser struct {
	configs  map[string]string
	replicas int32
	err      error
}

func (p *parser) text(name string) string {
	d, err := lookup(name)
	if err != nil { // a name in Parse that the table lacks; the tests hold them together
		p.fail(err)
		return ""
	}
	v, ok := p.configs[name]
	if !ok {
		return d.fallback(p.replicas)
	}
	if err := d.check(v); err != nil {
		p.fail(err)
		return d.fallback(p.replicas)
	}
	return v
}

func (p *parser) int64(name string) int64 {
	n, err := strconv.ParseInt(p.text(name), 10, 64)
	if err != nil {
		p.fail(fmt.Errorf("%w: %s: %w", ErrInvalid, name, err))
	}
	return n
}

// millis reads a duration; -1 is none and what overflows is "for ever".
func (p *parser) millis(name string) time.Duration {
	n := p.int64(name)
	if n > int64(maxDuration/time.Millisecond) {
		return maxDuration
	}
	return time.Duration(n) * time.Millisecond
}

func (p *parser) ratio(name string) float64 {
	f, err := strconv.ParseFloat(p.text(name), 64)
	if err != nil {
		p.fail(fmt.Errorf("%w: %s: %w", ErrInvalid, name, err))
	}
	return f
}

func (p *parser) fail(err error) {
	if p.err == nil {
		p.err = err
	}
}

// maxSegmentBytes is the largest segment, whatever is asked for.
const maxSegmentBytes = 1 << 30

const maxDuration = time.Duration(1<<63 - 1)

func splitList(s string) []string {
	parts := strings.Split(s, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// ExpiresKeysSooner reports whether v erases idle keys that were kept before.
func (v *Values) ExpiresKeysSooner(before *Values) bool {
	return v.KeyTTL > 0 && (before.KeyTTL == 0 || v.KeyTTL < before.KeyTTL)
}
