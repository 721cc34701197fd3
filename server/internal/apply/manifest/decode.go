package manifest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// decode adds the documents of a file to d.manifest.
func (d *decoder) decode(text []byte) {
	d.manifest.Listed = map[Kind]bool{}
	for _, document := range d.parse(text) {
		expanded, err := d.expand(document, 0)
		if err != nil {
			d.errs = append(d.errs, err)
			return
		}
		if !isNull(expanded) {
			d.documents++
			d.object(expanded, "a document", decodeDocument)
		}
	}
}

func decodeDocument(o *object) {
	for _, kind := range []struct {
		Kind
		what string
		read func(*object)
	}{
		{Topics, "a topic", decodeTopic}, {Queues, "a queue", decodeQueue}, {Schedules, "a schedule", decodeSchedule},
		{Schemas, "a subject", decodeSubject}, {Users, "a user", decodeUser}, {ACLs, "an ACL", decodeACL}, {Quotas, "a quota", decodeQuota},
	} {
		if o.get(string(kind.Kind)) != nil {
			o.manifest.Listed[kind.Kind] = true
		}
		for _, entry := range o.list(string(kind.Kind)) {
			o.object(entry, kind.what, kind.read)
		}
	}
	for key := range pairs(o.node) {
		if strings.HasPrefix(key.Value, "x-") { // a place for anchors
			o.known = append(o.known, key.Value)
		}
	}
}

func decodeTopic(o *object) {
	t := Topic{At: o.at(o.node), TopicSpec: client.TopicSpec{
		Name: o.required("name", domain.CheckTopicName), Partitions: int32(o.count("partitions", 32, 0)),
		ReplicationFactor: int16(o.count("replication_factor", 16, 0)), Configs: map[string]string{},
	}}
	if t.Partitions > meta.MaxPartitions {
		o.failf(o.place("partitions"), "partitions is %d: use 1 to %d", t.Partitions, meta.MaxPartitions)
	}
	for key, n := range pairs(o.entries("configs")) {
		switch name := key.Value; {
		case name == topicconfig.Mirror:
			o.failf(key, "only a mirror sets %s: remove it", name)
		case isNull(n):
			o.check(key, topicconfig.CheckName(name))
			t.Unset = append(t.Unset, name)
		default:
			t.Configs[name] = o.config(name, n)
			o.check(key, topicconfig.CheckOne(name, t.Configs[name]))
		}
	}
	if o.valid() {
		o.check(o.node, topicconfig.Check(t.Configs, int32(t.ReplicationFactor)))
	}
	o.manifest.Topics = append(o.manifest.Topics, t)
}

func (d *decoder) config(name string, n *yaml.Node) string {
	switch {
	case n.Kind == yaml.SequenceNode:
		var items []string
		for _, item := range n.Content {
			items = append(items, d.text(item, "an entry of "+name))
		}
		return strings.Join(items, ",")
	case name == topicconfig.ValueSchema:
		return d.text(n, name)
	case n.ShortTag() == tagBool:
		return strings.ToLower(n.Value)
	}
	return ConfigValue(name, number(d.text(n, name)))
}

func decodeUser(o *object) {
	u := User{
		At: o.at(o.node), Name: o.required("name", auth.CheckUser), Roles: o.names("roles"),
		Password: o.secret("password", false, o.bool("optional_secrets")), NoPassword: o.bool("no_password"),
	}
	const most = 64 // as in the API
	if len(u.Roles) > most || slices.ContainsFunc(u.Roles, func(role string) bool { return len(role) > most }) {
		o.failf(o.place("roles"), "a user can have %d roles of up to %[1]d bytes each", most)
	}
	switch p := u.Password; {
	case p == nil:
	case u.NoPassword:
		o.failf(o.place("no_password"), "the user has both no_password and a password: remove one")
	case p.Value != "" && auth.CheckPassword(p.Value) != nil:
		o.failf(o.node, "the password in %s must have 12 to 256 printable ASCII characters, not all the same", p.Source())
	}
	o.manifest.Users = append(o.manifest.Users, u)
}

func decodeACL(o *object) {
	rule := auth.ACL{Principal: o.required("principal", nil), Host: o.string("host", "*"), Deny: o.bool("deny")}
	o.required("operation", func(text string) (err error) {
		rule.Operation, err = auth.ParseOperation(text)
		return err
	})
	o.required("type", func(text string) (err error) {
		rule.Type, err = auth.ParseResourceType(text)
		return err
	})
	if rule.Type == auth.Cluster {
		rule.Name = o.string("name", auth.ClusterName)
	} else {
		rule.Name = o.required("name", nil)
	}
	pattern := o.choice("pattern", "literal", "prefixed")
	if rule.Kind = auth.Literal; pattern == "prefixed" {
		rule.Kind = auth.Prefixed
	}
	// On the command line, orders* is a prefix. Here it would silently match nothing.
	if prefix, starred := strings.CutSuffix(rule.Name, "*"); starred && prefix != "" && o.get("pattern") == nil {
		o.failf(o.place("name"), "for a prefix, write \"name: %s\" and \"pattern: prefixed\"; for this exact name, add \"pattern: literal\"", prefix)
	}
	if max(len(rule.Name), len(rule.Principal)) > domain.MaxTopicName {
		o.failf(o.node, "the principal and the name of an ACL can have at most %d bytes", domain.MaxTopicName)
	}
	if o.valid() {
		o.check(o.node, rule.Check())
	}
	a := client.ACL{
		Principal: rule.Principal, Operation: rule.Operation.String(), Deny: rule.Deny,
		Pattern: client.Pattern{Type: rule.Type.String(), Name: rule.Name, Kind: pattern},
	}
	if rule.Host != "*" {
		a.Host = rule.Host
	}
	o.manifest.ACLs = append(o.manifest.ACLs, ACL{o.at(o.node), a})
}

func decodeQuota(o *object) {
	name := func(field string) string {
		if n := o.lookup(field); n != nil && isNull(n) && n.Value != "" { // either reading would limit other clients
			o.failf(n, "%s is %s: put quotes around it if that is the name, or remove the field", field, n.Value)
		}
		return o.string(field, "")
	}
	q := client.Quota{User: name("user"), ClientID: name("client_id"), Limits: map[string]float64{}}
	for key, n := range pairs(o.entries("limits")) {
		if !slices.Contains(auth.LimitNames(), key.Value) {
			o.failf(key, "there is no limit %.64q%s", key.Value, Closest(key.Value, auth.LimitNames()))
		} else if !isNull(n) {
			limit, err := parseLimit(key.Value, number(o.text(n, key.Value)))
			o.check(n, err)
			q.Limits[key.Value] = limit
		}
	}
	if o.valid() {
		o.check(o.node, (*auth.Quota)(&q).Check())
	}
	o.manifest.Quotas = append(o.manifest.Quotas, Quota{o.at(o.node), q})
}

func isByteRate(limit string) bool { return strings.HasSuffix(limit, "_byte_rate") }

func parseLimit(name, text string) (float64, error) {
	amount := text
	if isByteRate(name) {
		amount = ConfigValue(".bytes", text)
	}
	limit, err := strconv.ParseFloat(amount, 64)
	if err != nil {
		return 0, fmt.Errorf("%s is %.64q: use an amount per second, such as 100, or 10MiB for bytes", name, text)
	}
	return limit, nil
}
