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

// permissions holds the operation that an API requires on each type of resource. Handlers check each topic, group or
// other resource in a request against this table. If a type has no operation, access is denied.
type permissions [auth.UserResource + 1]auth.Operation

// policy selects the access rule of a Kafka API. The default, byPermissions, checks the API's permissions table.
type policy int8

const (
	byPermissions policy = iota
	// clusterOrResource requires the permission either on the topic or group itself, or on the cluster.
	clusterOrResource
	// anyLogin requires authentication, but no permission.
	anyLogin
	// beforeLogin is open to unauthenticated clients.
	beforeLogin
	// administrators requires the admin role.
	administrators
	// secured is like byPermissions, but is checked even if enforcement is off, as these APIs expose security data.
	secured
)

// client is the authentication state of a connection. It is nil if Options.Security is not set.
type client struct {
	security Security
	audit    auth.Auditor // nil if denied requests are not audited
	rejected string       // API name of the request that caused the connection to close, for the audit log
	addr     netip.Addr
	tls      *tls.ConnectionState // nil on a plaintext connection
	login    login
	state    atomic.Pointer[authState] // nil until the client has authenticated
	// changed wakes a waiting request when the security data (users, tokens, ACLs) has changed.
	changed     chan struct{}
	drained     chan struct{} // closed when the connection starts to drain
	member      atomic.Bool   // the client is a group member: it sent a heartbeat or a share request
	pausedUntil atomic.Int64  // when throttling ends, in Unix nanoseconds
	// The reader and the writer goroutine each cache their last authorization decision.
	readerDecision, writerDecision decision
}

// authState is a client's identity. It is immutable: when users, tokens or ACLs change, the client gets a new
// authState. A cached authorization decision is therefore valid as long as the client has the same pointer.
type authState struct {
	who      *auth.Identity
	version  uint64
	loggedIn bool // the client used SASL, which takes precedence over its certificate
}

type decision struct {
	state *authState
	op    auth.Operation
	on    auth.Resource
	ok    bool
}

var (
	errLoginFirst = fmt.Errorf("%w: authentication is required", errProtocol)
	errRevoked    = errors.New("the client's credentials were revoked or have expired")
)

func newClient(s Security, audit auth.Auditor, nc net.Conn) *client {
	p := &client{security: s, audit: audit, changed: make(chan struct{}, 1), drained: make(chan struct{})}
	if at, err := netip.ParseAddrPort(nc.RemoteAddr().String()); err == nil {
		p.addr = at.Addr().Unmap().WithZone("")
	}
	if tlsConn, ok := nc.(*tls.Conn); ok { // the TLS handshake is already complete
		p.tls = new(tlsConn.ConnectionState())
	}
	return p
}

// current returns the client's identity under the current security data. It returns
// errLoginFirst before authentication, and errRevoked if the credentials are no longer valid.
func (p *client) current() (*authState, error) {
	for {
		old, version := p.state.Load(), p.security.Version()
		if old != nil && old.version == version {
			return old, nil
		}
		var who *auth.Identity
		loggedIn := old != nil && old.loggedIn
		if loggedIn {
			who = p.security.Current(old.who)
		} else {
			who = p.security.Connected(p.addr, p.tls)
		}
		switch {
		case who == nil && old == nil:
			return nil, errLoginFirst
		case who == nil:
			return nil, errRevoked
		}
		if next := (&authState{who: who, version: version, loggedIn: loggedIn}); p.state.CompareAndSwap(old, next) {
			return next, nil
		}
	}
}

// allowedAny reports whether the client may perform an operation on at least one resource of a type.
func (c *call) allowedAny(op auth.Operation, on auth.ResourceType) bool {
	who := c.identity()
	return who != nil && c.frame.c.client.security.AllowedAny(who, op, on)
}

// maxCachedName is the length of the longest resource name whose decision is cached. All topic names fit.
const maxCachedName = 256

// allowed reports whether the client may perform an operation. If Options.Security is not set, everything is allowed.
func (c *call) allowed(op auth.Operation, on auth.Resource) bool {
	p := c.frame.c.client
	if p == nil {
		return true
	}
	state, err := p.current()
	if err != nil {
		return false
	}
	if v := c.lastDecision; v.state == state && v.op == op && v.on == on {
		return v.ok
	}
	ok := p.security.Allowed(state.who, op, on)
	if len(on.Name) <= maxCachedName {
		*c.lastDecision = decision{state: state, op: op, on: on, ok: ok}
	}
	return ok
}

// canDescribe reports whether the client has the Describe permission on a topic, which makes it visible.
func (c *call) canDescribe(topic string) bool {
	on := auth.Resource{Type: auth.Topic, Name: topic}
	ok := c.allowedQuietly(auth.Describe, on)
	if ok && c.frame.c.client.previewing() && !c.granted(auth.Describe, on) {
		c.preview(auth.ReasonFiltered, auth.Describe, on)
	}
	return ok
}

// allowedQuietly is like allowed, but bypasses the decision cache. It filters the resources in list responses.
func (c *call) allowedQuietly(op auth.Operation, on auth.Resource) bool {
	p := c.frame.c.client
	if p == nil {
		return true
	}
	state, err := p.current()
	return err == nil && p.security.AllowedQuietly(state.who, op, on)
}

// hasPermission reports whether the client has the API's permission on a resource. It records no denial.
func (c *call) hasPermission(on auth.ResourceType, name string) bool {
	return c.checkPermission(c.allowed, on, name)
}

// canList reports whether the client has the permission to see a resource in a list that the API returns.
func (c *call) canList(on auth.ResourceType, name string) bool {
	ok := c.checkPermission(c.allowedQuietly, on, name)
	if ok && c.frame.c.client.previewing() && !c.checkPermission(c.granted, on, name) {
		c.preview(auth.ReasonFiltered, c.api.permissions[on], auth.Resource{Type: on, Name: name})
	}
	return ok
}

func (c *call) checkPermission(allowed func(auth.Operation, auth.Resource) bool, on auth.ResourceType, name string) bool {
	if c.frame.c.client == nil {
		return true
	}
	op := c.api.permissions[on]
	if c.api.policy == secured {
		who := c.identity()
		return who != nil && who.Known() && c.frame.c.client.security.Granted(who, op, auth.Resource{Type: on, Name: name})
	}
	return op != 0 && allowed(op, auth.Resource{Type: on, Name: name}) ||
		c.api.policy == clusterOrResource && on != auth.Cluster && allowed(c.api.permissions[auth.Cluster], auth.TheCluster())
}

// authorize checks that the client has the API's permission on a resource, and returns a *permissionError if not. It
// also writes the denial to the audit log, so use it only if the client will receive that error.
func (c *call) authorize(on auth.ResourceType, name string) error {
	op, resource := c.api.permissions[on], auth.Resource{Type: on, Name: name}
	if !c.hasPermission(on, name) {
		return c.deny(&permissionError{who: c.identity(), op: op, on: resource})
	}
	if c.frame.c.client.previewing() && !c.checkPermission(c.granted, on, name) {
		c.preview(auth.ReasonACL, op, resource)
	}
	return nil
}

func (c *call) authorizeCluster() error { return c.authorize(auth.Cluster, auth.ClusterName) }

// authorizeCreation checks that the client may create a topic, regardless of the API's permissions.
func (c *call) authorizeCreation(topic string) error {
	on := auth.Resource{Type: auth.Topic, Name: topic}
	if !c.allowed(auth.Create, on) && !c.allowed(auth.Create, auth.TheCluster()) {
		return c.deny(&permissionError{who: c.identity(), op: auth.Create, on: on})
	}
	if c.frame.c.client.previewing() && !c.granted(auth.Create, on) && !c.granted(auth.Create, auth.TheCluster()) {
		c.preview(auth.ReasonACL, auth.Create, on)
	}
	return nil
}

// authorizeValueSchema checks that the client may set the topic config chronik.value.schema to a schema subject.
func (c *call) authorizeValueSchema(subject string) error {
	if subject == "" {
		return nil
	}
	on := auth.Resource{Type: auth.Topic, Name: schema.TopicOf(subject)}
	if !c.allowed(auth.Describe, on) {
		return c.deny(&permissionError{who: c.identity(), op: auth.Describe, on: on})
	}
	if c.frame.c.client.previewing() && !c.granted(auth.Describe, on) {
		c.preview(auth.ReasonACL, auth.Describe, on)
	}
	return nil
}

// topicByID finds a topic by id and checks the API's permission on it. To hide a topic that the client may not
// describe, it returns the same error as for an unknown id.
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

// operationsOmitted is the value of a response's AuthorizedOperations field if the client did not request
// that field, or if Options.Security is not set.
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
func (c *call) operations(include bool, on auth.Resource) (bits int32) {
	if !include || c.frame.c.client == nil {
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

// administrator returns the client's identity if it has the admin role. Otherwise it records and returns a denial.
func (c *call) administrator() (*auth.Identity, error) {
	who := c.identity()
	if who != nil && who.Admin() {
		return who, nil
	}
	return nil, c.deny(&permissionError{who: who, op: auth.Alter, on: auth.TheCluster(), admin: true})
}

// identity returns the client's identity, or nil if the client is not authenticated or Options.Security is not set.
func (c *call) identity() *auth.Identity {
	if p := c.frame.c.client; p != nil {
		if state, err := p.current(); err == nil {
			return state.who
		}
	}
	return nil
}

// principal returns the client's principal, or "" if the client has no identity.
func (c *call) principal() string {
	if who := c.identity(); who != nil {
		return who.Principal
	}
	return ""
}

// permissionError describes a permission that a client lacks.
type permissionError struct {
	who   *auth.Identity
	op    auth.Operation
	on    auth.Resource
	admin bool // the client lacks the admin role, not an ACL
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
