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
	"github.com/chroniklog/chronik/server/schema"
)

// permissions holds the operation that an API requires on each type of resource. Handlers
// authorize each part of a request against it. A type without an operation is denied.
type permissions [auth.UserResource + 1]auth.Operation

// policy says how an API's permissions apply.
type policy int8

const (
	byPermissions policy = iota
	// clusterOrResource accepts the permission on the cluster for any topic or group.
	clusterOrResource
	// anyLogin requires authentication, but no permission.
	anyLogin
	// beforeLogin is open to unauthenticated clients.
	beforeLogin
	// administrators requires the admin role.
	administrators
	// secured is byPermissions for security data. It requires the permission even in an open cluster.
	secured
)

// client is the authentication state of a connection. It exists only with a Security.
type client struct {
	security Security
	audit    auth.Auditor // nil: the Security records no denials
	rejected string       // the API of the request that the reader rejected
	from     netip.Addr
	tls      *tls.ConnectionState // nil in plaintext
	login    login
	now      atomic.Pointer[authState] // nil: not authenticated yet
	// changed wakes a waiting request when the security data has changed.
	changed     chan struct{}
	drained     chan struct{} // closed when the connection must close
	member      atomic.Bool   // the connection has sent a group heartbeat
	pausedUntil atomic.Int64  // reading is paused until then, in Unix nanoseconds
	// The last decisions of the connection's reader and writer.
	read, write decision
}

// authState is a client's identity as of one version of the security data. It is immutable, so
// a cached decision is valid as long as the pointer is the same.
type authState struct {
	who      *auth.Identity
	version  uint64
	loggedIn bool // by SASL, which takes precedence over the client certificate
}

type decision struct {
	by *authState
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
	if secured, ok := nc.(*tls.Conn); ok { // the handshake is complete
		state := secured.ConnectionState()
		p.tls = &state
	}
	return p
}

// current returns the client's identity under the current security data. It returns
// errLoginFirst before authentication, and errRevoked if the credentials are no longer valid.
func (p *client) current() (*authState, error) {
	for {
		was, version := p.now.Load(), p.security.Version()
		if was != nil && was.version == version {
			return was, nil
		}
		var who *auth.Identity
		loggedIn := was != nil && was.loggedIn
		if loggedIn {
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
		if next := (&authState{who: who, version: version, loggedIn: loggedIn}); p.now.CompareAndSwap(was, next) {
			return next, nil
		}
	}
}

// allowedAny reports whether the client may perform an operation on at least one resource of a type.
func (c *call) allowedAny(op auth.Operation, on auth.ResourceType) bool {
	who := c.who()
	return who != nil && c.frame.c.client.security.AllowedAny(who, op, on)
}

// maxCachedName limits the resource name of a cached decision. All topic names fit.
const maxCachedName = 256

// allowed reports whether the client may perform an operation. Without a Security, everything
// is allowed.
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
	if len(on.Name) <= maxCachedName {
		*c.last = decision{by: now, op: op, on: on, ok: ok}
	}
	return ok
}

// sees reports whether a topic is visible to the client.
func (c *call) sees(topic string) bool {
	on := auth.Resource{Type: auth.Topic, Name: topic}
	ok := c.allowedQuietly(auth.Describe, on)
	if ok && c.frame.c.client.previewing() && !c.granted(auth.Describe, on) {
		c.preview(auth.ReasonFiltered, auth.Describe, on)
	}
	return ok
}

// allowedQuietly is allowed for a resource that the request does not name.
func (c *call) allowedQuietly(op auth.Operation, on auth.Resource) bool {
	p := c.frame.c.client
	if p == nil {
		return true
	}
	now, err := p.current()
	return err == nil && p.security.AllowedQuietly(now.who, op, on)
}

// may reports whether the client has the API's permission on a resource. It records nothing.
func (c *call) may(on auth.ResourceType, name string) bool { return c.mayBy(c.allowed, on, name) }

// lists reports whether the API's response may list a resource.
func (c *call) lists(on auth.ResourceType, name string) bool {
	ok := c.mayBy(c.allowedQuietly, on, name)
	if ok && c.frame.c.client.previewing() && !c.mayBy(c.granted, on, name) {
		c.preview(auth.ReasonFiltered, c.api.permissions[on], auth.Resource{Type: on, Name: name})
	}
	return ok
}

func (c *call) mayBy(allowed func(auth.Operation, auth.Resource) bool, on auth.ResourceType, name string) bool {
	if c.frame.c.client == nil {
		return true
	}
	op := c.api.permissions[on]
	if c.api.policy == secured {
		who := c.who()
		return who != nil && who.Known() && c.frame.c.client.security.Granted(who, op, auth.Resource{Type: on, Name: name})
	}
	return op != 0 && allowed(op, auth.Resource{Type: on, Name: name}) ||
		c.api.policy == clusterOrResource && on != auth.Cluster && allowed(c.api.permissions[auth.Cluster], auth.TheCluster())
}

// authorize returns a *permissionError unless may is true, and records the denial. Call it
// only if the client will receive the error.
func (c *call) authorize(on auth.ResourceType, name string) error {
	op, resource := c.api.permissions[on], auth.Resource{Type: on, Name: name}
	if !c.may(on, name) {
		return c.deny(&permissionError{who: c.who(), op: op, on: resource})
	}
	if c.frame.c.client.previewing() && !c.mayBy(c.granted, on, name) {
		c.preview(auth.ReasonACL, op, resource)
	}
	return nil
}

// authorizeCluster is authorize for the cluster resource.
func (c *call) authorizeCluster() error { return c.authorize(auth.Cluster, auth.ClusterName) }

// authorizeCreation checks that the client may create a topic, regardless of the API's permissions.
func (c *call) authorizeCreation(topic string) error {
	on := auth.Resource{Type: auth.Topic, Name: topic}
	if !c.allowed(auth.Create, on) && !c.allowed(auth.Create, auth.TheCluster()) {
		return c.deny(&permissionError{who: c.who(), op: auth.Create, on: on})
	}
	if c.frame.c.client.previewing() && !c.granted(auth.Create, on) && !c.granted(auth.Create, auth.TheCluster()) {
		c.preview(auth.ReasonACL, auth.Create, on)
	}
	return nil
}

// authorizeValueSchema authorizes a new value of chronik.value.schema, which reveals the subject to the topic's users.
func (c *call) authorizeValueSchema(subject string) error {
	if subject == "" {
		return nil
	}
	on := auth.Resource{Type: auth.Topic, Name: schema.TopicOf(subject)}
	if !c.allowed(auth.Describe, on) {
		return c.deny(&permissionError{who: c.who(), op: auth.Describe, on: on})
	}
	if c.frame.c.client.previewing() && !c.granted(auth.Describe, on) {
		c.preview(auth.ReasonACL, auth.Describe, on)
	}
	return nil
}

// topicByID finds and authorizes a topic by id. A topic that the client may not describe gets
// the same error as an unknown id.
func (c *call) topicByID(id server.TopicID) (server.Topic, error) {
	t, err := c.frame.c.k.broker.TopicByID(id)
	if err != nil {
		return t, err
	}
	switch err := c.authorize(auth.Topic, t.Name); {
	case err == nil:
		return t, nil
	case c.allowedQuietly(auth.Describe, auth.Resource{Type: auth.Topic, Name: t.Name}):
		return server.Topic{}, err
	}
	return server.Topic{}, fmt.Errorf("%w: id %x", server.ErrUnknownTopic, id)
}

// operationsOmitted is the authorized operations field if it was not requested or there is no
// Security.
const operationsOmitted = math.MinInt32

// operations lists the operations that can be reported for each type of resource.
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

// operations returns the client's authorized operations on a resource as a bit set (KIP-430).
func (c *call) operations(asked bool, on auth.Resource) (bits int32) {
	if !asked || c.frame.c.client == nil {
		return operationsOmitted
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

// administrator returns the client's identity if it has the admin role, and otherwise records
// a denial.
func (c *call) administrator() (*auth.Identity, error) {
	who := c.who()
	if who != nil && who.Admin() {
		return who, nil
	}
	return nil, c.deny(&permissionError{who: who, op: auth.Alter, on: auth.TheCluster(), admin: true})
}

// who returns the client's identity, or nil if it has none.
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

// permissionError describes a permission that a client lacks.
type permissionError struct {
	who   *auth.Identity
	op    auth.Operation
	on    auth.Resource
	admin bool // the admin role is what is missing
}

// Error names the principal, the missing permission and the command that grants it.
func (r *permissionError) Error() string {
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

// code returns Kafka's error code for the type of the resource.
func (r *permissionError) code() int16 {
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
