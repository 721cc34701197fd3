// Package manifest reads and writes the files of "chronik apply" and "chronik export".
//
// Load checks everything that does not depend on a cluster, and gives each value the spelling in
// which a node returns it, so that package apply can compare them. Encode is its inverse.
package manifest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/suggest"
)

// Kind is a key of a document.
type Kind string

// The kinds of resources.
const (
	Topics    Kind = "topics"
	Queues    Kind = "queues"
	Schedules Kind = "schedules"
	Schemas   Kind = "schemas"
	Users     Kind = "users"
	ACLs      Kind = "acls"
	Quotas    Kind = "quotas"
)

// Kinds returns all kinds, in the order of an export.
func Kinds() []Kind { return []Kind{Topics, Queues, Schedules, Schemas, Users, ACLs, Quotas} }

// Manifest is the content of all files together.
type Manifest struct {
	// Listed has the kinds for which some file has a list, even an empty one.
	Listed    map[Kind]bool
	Topics    []Topic
	Queues    []Queue
	Schedules []Schedule
	Subjects  []Subject
	Users     []User
	ACLs      []ACL
	Quotas    []Quota
}

// Position is where a file declares something.
type Position struct {
	File string
	Line int
}

func (p Position) String() string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

// Errorf returns an error that begins with the position.
func (p Position) Errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", p, fmt.Errorf(format, args...))
}

// Topic is an entry of topics. Zero numbers are left to the cluster.
type Topic struct {
	At Position
	client.TopicSpec
	// Unset has the configs that are null.
	Unset []string
}

// Queue is an entry of queues, with the defaults filled in.
type Queue struct {
	At   Position
	Name string
	// Spec has no Push, and an empty DeadLetterTopic for none.
	Spec   client.QueueSpec
	Paused bool
	Push   *Push
}

// Push is the webhook of a queue. A secret that is not declared is nil.
type Push struct {
	URL                   *Secret
	Concurrency           int
	TimeoutMs             int64
	Decoded               bool
	ContentType           string // empty: as it is
	Authorization, Secret *Secret
	Headers               map[string]*Secret
}

// Secret is a value that can come from a file or a variable.
type Secret struct {
	At        Position
	File, Env string // neither: the value is in the manifest itself
	Optional  bool
	Value     string // empty if it is Optional and missing
}

// Source names the file or variable, and is empty for a literal.
func (s *Secret) Source() string {
	switch {
	case s.File != "":
		return "the file " + s.File
	case s.Env != "":
		return "the variable " + s.Env
	}
	return ""
}

// Schedule is an entry of schedules, with the defaults filled in.
type Schedule struct {
	At     Position
	Name   string
	Spec   client.ScheduleSpec
	Paused bool
}

// Subject is an entry of schemas. An empty Name stands for the settings of the whole registry.
type Subject struct {
	At            Position
	Name          string
	Compatibility string // empty: inherited
	Normalize     *bool
	Versions      []Version // oldest first
}

// Version is a schema of a subject.
type Version struct {
	At Position
	// Label is the number by which references in the files find the version, or 0.
	Label int32
	// Compatibility replaces the subject's level while this version is registered.
	Compatibility string
	client.Schema
}

// User is an entry of users.
type User struct {
	At         Position
	Name       string
	Roles      []string // sorted
	Password   *Secret
	NoPassword bool
}

// ACL is an entry of acls.
type ACL struct {
	At Position
	client.ACL
}

// Quota is an entry of quotas.
type Quota struct {
	At Position
	client.Quota
}

// QuotaName identifies a quota in messages.
func QuotaName(q client.Quota) string {
	switch {
	case q.ClientID == "":
		return fmt.Sprintf("user=%q", q.User)
	case q.User == "":
		return fmt.Sprintf("client_id=%q", q.ClientID)
	}
	return fmt.Sprintf("user=%q client_id=%q", q.User, q.ClientID)
}

// SecretValues returns what was read from files and variables, longest first.
func (m *Manifest) SecretValues() (values []string) {
	add := func(secrets ...*Secret) {
		for _, s := range secrets {
			if s != nil && s.Source() != "" && s.Value != "" {
				values = append(values, s.Value)
			}
		}
	}
	for _, u := range m.Users {
		add(u.Password)
	}
	for _, q := range m.Queues {
		if p := q.Push; p != nil {
			add(p.URL, p.Authorization, p.Secret)
			for _, header := range p.Headers {
				add(header)
			}
		}
	}
	slices.SortFunc(values, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return values
}

// EmptyObject is the metadata or rule set of a version that does not inherit those of the previous one.
func EmptyObject() json.RawMessage { return json.RawMessage("{}") }

// Closest returns the end of a message that names the known name most like a wrong one, if there is any.
func Closest(name string, known []string) string {
	if len(known) == 0 {
		return ""
	}
	closest, _ := suggest.Closest(name[:min(len(name), 256)], known, func(s string) string { return s })
	return fmt.Sprintf("; the closest known name is %q", closest)
}

// MaxErrors limits the errors that one run reports.
const MaxErrors = 50

// JoinErrors is errors.Join for the first MaxErrors.
func JoinErrors(errs []error) error {
	if len(errs) > MaxErrors {
		errs = append(errs[:MaxErrors:MaxErrors], errors.New("there are more errors"))
	}
	return errors.Join(errs...)
}
