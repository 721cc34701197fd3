package kafka

import (
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// needs are the rights that an API asks for: an operation for each type of
// resource that its requests are about. Handlers judge each part of a request by
// it; a type that is not in it is refused.
type needs [auth.UserResource + 1]auth.Operation

// grade says what an API asks for beside its needs.
type grade int8

const (
	byNeeds grade = iota
	// eitherNeed: the right on the cluster does for each topic or group.
	eitherNeed
	// anyLogin needs no right.
	anyLogin
	// beforeLogin is what a client may ask that is nobody yet.
	beforeLogin
	// administrators: no right is enough.
	administrators
	// secured is byNeeds for security data: that the cluster is open is no right to
	// them.
	secured
)

// client is who is at the other end of a connection, if there is a Security.
type client struct {
	security Security
	audit    auth.Auditor // nil: the Security records no denials
	rejected string       // the API of the request that the reader rejected
	from     netip.Addr
	tls      *tls.ConnectionState // nil in plaintext
	login    login
	now      atomic.Pointer[standing] // nil: nobody yet
	// changed is signalled when rights have changed, for a request that waits.
	changed chan struct{}
	drained chan struct{} // closed when the connection is to end
	member  atomic.Bool   // it has carried a heartbeat
	rests   atomic.Int64  // until when it is not read, in Unix nanoseconds
	// The last verdicts of the connection's reader and of its writer.
	read, write verdict
}

// standing is who a client is as of a version of the security data. It is
// replaced, never changed: what was judged for one holds while it is the same.
type standing struct {
	who     *auth.Identity
	version uint64
	proved  bool // by a login, which beats the connection's certificate
}

type verdict struct {
	by *standing
	op auth.Operation
	on auth.Resource
	ok bool
}

var (
	errLoginFirst = fmt.Errorf("%w: authentication is required", errProtocol)
	errRevoked    = errors.New("the client's credentials were revoked or have expired")
)

func newClient(s Security, nc net.Conn) *client {
	p := &client{security: s, changed: make(chan struct{}, 1), drained: make(chan struct{})}
	p.audit, _ = s.(auth.Auditor)
	if at, err := netip.ParseAddrPort(nc.RemoteAddr().String()); err == nil {
		p.from = at.Addr().Unmap().WithZone("")
	}
	if secured, ok := nc.(*tls.Conn); ok { // its handshake is over
		state := secured.ConnectionState()
		p.tls = &state
	}
	return p
}

// current is who the client is now: errLoginFirst if that is not known,
// errRevoked if it is nobody any more.
func (p *client) current() (*standing, error) {
	for {
		was, version := p.now.Load(), p.security.Version()
		if was != nil && was.version == version {
			return was, nil
		}
		var who *auth.Identity
		proved := was != nil && was.proved
		if proved {
			who = p.security.Current(was.who)
		} else {
			who = p.security.Connected(p.from, p.tls)
		}
		switch {
		case who == nil && was == nil:
			return nil, errLoginFirst
		case who == nil:
			return nil, errRevoked
		}
		if next := (&standing{who: who, version: version, proved: proved}); p.now.CompareAndSwap(was, next) {
			return next, nil
		}
	}
}

// allowedAny tells whether there may be a resource to which the client may do
// something.
func (c *call) allowedAny(op auth.Operation, on auth.ResourceType) bool {
	who := c.who()
	return who != nil && c.frame.c.client.security.AllowedAny(who, op, on)
}

// longestKept bounds the name that a verdict keeps; topics have no longer ones.
const longestKept = 256

// allowed tells whether the client may do something. Without a Security it may
// do everything.
func (c *call) allowed(op auth.Operation, on auth.Resource) bool {
	p := c.frame.c.client
	if p == nil {
		return true
	}
	now, err := p.current()
	if err != nil {
		return false
	}
	if v := c.last; v.by == now && v.op == op && v.on == on {
		return v.ok
	}
	ok := p.security.Allowed(now.who, op, on)
	if len(on.Name) <= longestKept {
		*c.last = verdict{by: now, op: op, on: on, ok: ok}
	}
	return ok
}

// sees tells whether a topic exists for the client.
func (c *call) sees(topic string) bool {
	on := auth.Resource{Type: auth.Topic, Name: topic}
	ok := c.allowedQuietly(auth.Describe, on)
	if ok && c.frame.c.client.previewing() && !c.granted(auth.Describe, on) {
		c.preview(auth.ReasonFiltered, auth.Describe, on)
	}
	return ok
}

// allowedQuietly is allowed for what the client has not asked for by name.
func (c *call) allowedQuietly(op auth.Operation, on auth.Resource) bool {
	p := c.frame.c.client
	if p == nil {
		return true
	}
	now, err := p.current()
	return err == nil && p.security.AllowedQuietly(now.who, op, on)
}

// may tells whether the client may do to a resource what the API is for. It records nothing.
func (c *call) may(on auth.ResourceType, name string) bool { return c.mayBy(c.allowed, on, name) }

// lists tells whether a list that the API gives has a resource in it.
func (c *call) lists(on auth.ResourceType, name string) bool {
	ok := c.mayBy(c.allowedQuietly, on, name)
	if ok && c.frame.c.client.previewing() && !c.mayBy(c.granted, on, name) {
		c.preview(auth.ReasonFiltered, c.api.needs[on], auth.Resource{Type: on, Name: name})
	}
	return ok
}

func (c *call) mayBy(allowed func(auth.Operation, auth.Resource) bool, on auth.ResourceType, name string) bool {
	if c.frame.c.client == nil {
		return true
	}
	op := c.api.needs[on]
	if c.api.grade == secured {
		who := c.who()
		return who != nil && who.Known() && c.frame.c.client.security.Granted(who, op, auth.Resource{Type: on, Name: name})
	}
	return op != 0 && allowed(op, auth.Resource{Type: on, Name: name}) ||
		c.api.grade == eitherNeed && on != auth.Cluster && allowed(c.api.needs[auth.Cluster], auth.TheCluster())
}

// judge is nil where may is true, else a *refusal, which it records: call it only for a
// permission whose lack the client is told of.
func (c *call) judge(on auth.ResourceType, name string) error {
	op, resource := c.api.needs[on], auth.Resource{Type: on, Name: name}
	if !c.may(on, name) {
		return c.deny(&refusal{who: c.who(), op: op, on: resource})
	}
	if c.frame.c.client.previewing() && !c.mayBy(c.granted, on, name) {
		c.preview(auth.ReasonACL, op, resource)
	}
	return nil
}

// judgeCluster is judge for what concerns no single topic or group.
func (c *call) judgeCluster() error { return c.judge(auth.Cluster, auth.ClusterName) }

// judgeCreation is nil if the client may make a topic, whatever else the API is
// for.
func (c *call) judgeCreation(topic string) error {
	on := auth.Resource{Type: auth.Topic, Name: topic}
	if !c.allowed(auth.Create, on) && !c.allowed(auth.Create, auth.TheCluster()) {
		return c.deny(&refusal{who: c.who(), op: auth.Create, on: on})
	}
	if c.frame.c.client.previewing() && !c.granted(auth.Create, on) && !c.granted(auth.Create, auth.TheCluster()) {
		c.preview(auth.ReasonACL, auth.Create, on)
	}
	return nil
}

// topicByID finds the topic that the API is asked for by its id. One that the
// client may not see is as unknown as an id that nothing has.
func (c *call) topicByID(id server.TopicID) (server.Topic, error) {
	t, err := c.frame.c.k.broker.TopicByID(id)
	if err != nil {
		return t, err
	}
	switch err := c.judge(auth.Topic, t.Name); {
	case err == nil:
		return t, nil
	case c.allowedQuietly(auth.Describe, auth.Resource{Type: auth.Topic, Name: t.Name}):
		return server.Topic{}, err
	}
	return server.Topic{}, fmt.Errorf("%w: id %x", server.ErrUnknownTopic, id)
}

// unasked is the field of allowed operations where nobody asks, or can tell.
const unasked = math.MinInt32

// operations are what clients are told of a type of resource that they may do.
var operations = [...][]auth.Operation{
	auth.Topic: {
		auth.Read, auth.Write, auth.Create, auth.Delete, auth.Alter, auth.Describe, auth.DescribeConfigs, auth.AlterConfigs,
	},
	auth.Group: {auth.Read, auth.Delete, auth.Describe},
	auth.Cluster: {
		auth.Create, auth.Alter, auth.Describe, auth.ClusterAction, auth.DescribeConfigs, auth.AlterConfigs,
		auth.IdempotentWrite,
	},
}

// operations are what the client may do to a resource, one bit each (KIP-430).
func (c *call) operations(asked bool, on auth.Resource) (bits int32) {
	if !asked || c.frame.c.client == nil {
		return unasked
	}
	if on.Type == auth.Cluster && !c.allowedQuietly(auth.Describe, on) {
		return 0
	}
	for _, op := range operations[on.Type] {
		if c.allowedQuietly(op, on) {
			bits |= 1 << op
		}
	}
	return bits
}

// administrator is who asks, if he may change security data.
func (c *call) administrator() (*auth.Identity, error) {
	who := c.who()
	if who != nil && who.Admin() {
		return who, nil
	}
	return nil, c.deny(&refusal{who: who, op: auth.Alter, on: auth.TheCluster(), admin: true})
}

// who is the client, nil if it is nobody.
func (c *call) who() *auth.Identity {
	if p := c.frame.c.client; p != nil {
		if now, err := p.current(); err == nil {
			return now.who
		}
	}
	return nil
}

// principal is the client's name, empty without a Security.
func (c *call) principal() string {
	if who := c.who(); who != nil {
		return who.Principal
	}
	return ""
}

// refusal is what somebody lacks.
type refusal struct {
	who   *auth.Identity
	op    auth.Operation
	on    auth.Resource
	admin bool // he is no administrator
}

// Error tells who lacks what, and the command that grants it.
func (r *refusal) Error() string {
	who := auth.Anonymous
	if r.who != nil {
		who = r.who.Principal
	}
	if r.admin {
		return "this operation requires the admin role, and " + who + " lacks it or authenticated with a token"
	}
	what := strings.ToLower(r.on.Type.String())
	text := fmt.Sprintf("%s lacks the permission %s on %s", who, r.op, what)
	if r.on.Type != auth.Cluster {
		text += fmt.Sprintf(" %q", r.on.Name)
	}
	switch {
	case r.who == nil || !r.who.Known():
		return text + ": authenticate with SASL or a client certificate"
	case r.who.Token != "":
		return text + ", or the scope of its token does not include it"
	}
	return text + ": " + auth.AllowCommand(who, r.op, r.on)
}

// code is Kafka's for the type of the resource.
func (r *refusal) code() int16 {
	switch r.on.Type {
	case auth.Topic:
		return codeTopicForbidden
	case auth.Group:
		return codeGroupForbidden
	case auth.TransactionalID:
		return codeTransactionForbidden
	}
	return codeClusterForbidden
}
