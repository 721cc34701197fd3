package kafka

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// constant is a stub Security that allows only the Write operation, and whose version never changes.
type constant struct{ Security }

func (constant) Version() uint64 { return 1 }

func (constant) Allowed(_ *auth.Identity, op auth.Operation, _ auth.Resource) bool {
	return op == auth.Write
}

func (constant) Throttle(*auth.Identity, string, string, int) time.Duration { return time.Second }

func callOf(who auth.Identity) *call {
	p := &client{security: constant{}}
	p.state.Store(&authState{who: &who, version: 1})
	return &call{frame: &frame{c: &conn{client: p}}, lastDecision: &p.writerDecision,
		api: &api{permissions: permissions{auth.Topic: auth.Write}}}
}

// Authorizing an allowed request allocates nothing, whether or not the decision is cached.
func TestAuthorizationAllocatesNothing(t *testing.T) {
	c := callOf(auth.Identity{Principal: "User:alice"})
	names, i := [...]string{"a", "b"}, 0
	if n := testing.AllocsPerRun(1000, func() {
		i++
		if c.authorize(auth.Topic, names[i/2%2]) != nil {
			t.Error("refused")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// The error message of a denial names the principal, the missing permission, and a command that
// grants it. The command is quoted so that it is safe to paste into a shell.
func TestDenialMessages(t *testing.T) {
	for _, tt := range []struct {
		who  auth.Identity
		on   auth.Resource
		code int16
		end  string
	}{
		{auth.Identity{Principal: "User:alice"}, auth.Resource{Type: auth.Topic, Name: "t"}, codeTopicForbidden,
			`User:alice lacks the permission Read on topic "t": chronik acl allow alice read topic:t`},
		{auth.Identity{Principal: "User:alice"}, auth.Resource{Type: auth.Group, Name: "g; rm x"}, codeGroupForbidden,
			`on group "g; rm x": chronik acl allow alice read 'group:g; rm x'`},
		{auth.Identity{Principal: "User:CN=a b"}, auth.TheCluster(), codeClusterForbidden, "chronik acl allow 'CN=a b' read cluster"},
		{auth.Identity{Principal: "User:alice", Token: "x"}, auth.Resource{Type: auth.TransactionalID, Name: "x"},
			codeTransactionForbidden, "its token does not include it"},
		{auth.Identity{Principal: auth.Anonymous}, auth.TheCluster(), codeClusterForbidden, "or a client certificate"},
	} {
		c := callOf(tt.who)
		c.api.permissions[tt.on.Type] = auth.Read
		err := c.authorize(tt.on.Type, tt.on.Name)
		if got := codeOf(err); got != tt.code || !strings.HasSuffix(err.Error(), tt.end) {
			t.Errorf("%d %v, want %d …%s", got, err, tt.code, tt.end)
		}
	}
	var refused *permissionError
	if err := callOf(auth.Identity{Principal: "User:alice"}).authorize(auth.Group, "g"); !errors.As(err, &refused) {
		t.Errorf("what the table does not have is %v", err)
	}
}

// Every API can respond to a client that exceeds its quota, even if its response has no throttle time field.
func TestEveryAnswerCanBeThrottled(t *testing.T) {
	held := 0
	for _, row := range table(true, true) {
		c := callOf(auth.Identity{Principal: "User:alice"})
		c.version, c.req, c.api = row.max, kmsg.RequestForKey(row.key), &row
		answer := plain(func(_ *Listener, _ context.Context, c *call, _ kmsg.Request) kmsg.Response {
			return c.req.ResponseKind()
		})
		if err := answer(t.Context(), c, new(output)); err != nil {
			t.Errorf("%s: %v", row.name, err)
		}
		if c.throttleTime > 0 {
			held++
		}
	}
	if held < 20 {
		t.Errorf("%d APIs have their clients wait", held)
	}
}

// opened is a stub Security for a cluster that does not enforce authorization and has no ACLs:
// every operation is allowed, but none is granted by an ACL.
type opened struct{ Security }

func (opened) Version() uint64                                            { return 1 }
func (opened) Allowed(*auth.Identity, auth.Operation, auth.Resource) bool { return true }
func (opened) Granted(*auth.Identity, auth.Operation, auth.Resource) bool { return false }

// The APIs for users, ACLs and quotas require a permission even if the cluster does not enforce authorization.
func TestSecurityDataOfAnOpenCluster(t *testing.T) {
	for _, row := range table(true, true) {
		c := callOf(auth.Identity{Principal: "User:alice"})
		c.frame.c.client.security, c.api = opened{}, &row
		want := row.key == 29 || row.key == 48 || row.key == 49 || row.key == 50
		if got := row.permissions[auth.Cluster] != 0 && c.authorizeCluster() != nil; got != want {
			t.Errorf("%s is refused: %v", row.name, got)
		}
	}
}
