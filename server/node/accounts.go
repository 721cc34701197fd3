package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/oidc"
	"github.com/chroniklog/chronik/server/security"
)

// accounts connects a node with the users and rights in the metadata.
type accounts struct {
	*security.Service
	provider *oidc.Provider // nil: there is none
	changed  chan struct{}
	stop     chan struct{}
	once     sync.Once // for stop
	wg       sync.WaitGroup
}

// Security judges the node's clients, and changes users and rights.
func (n *Node) Security() *security.Service { return n.accounts.Load().Service }

// openAccounts begins to judge by what the metadata has.
func (n *Node) openAccounts() error {
	a := &accounts{changed: make(chan struct{}, 1), stop: make(chan struct{})}
	o, provider, err := n.securityOptions()
	if err != nil {
		return err
	}
	a.provider = provider
	if n.secured != nil {
		n.auditor = newAuditor(n.log, n.registry, n.appendAudited)
		o.Audit = n.auditor.note
	}
	a.Service = security.New(o)
	a.Watch(func() { wake.Signal(a.changed) })
	n.accounts.Store(a)
	a.Reload() // what was changed before it was told
	if err := n.checkAccounts(a.Accounts()); err != nil {
		return err
	}
	a.wg.Go(func() { n.follow(a) })
	return nil
}

// securityOptions lack only Audit. The caller closes the provider, which may be nil.
func (n *Node) securityOptions() (o security.Options, provider *oidc.Provider, err error) {
	o = security.Options{
		MaxTokens: n.o.Tuning.Tokens,
		Metadata:  n.raft, Now: n.o.Now, Logger: n.log.With("part", "security"), Lenient: n.lenient(),
		Derivations: max(runtime.GOMAXPROCS(0)/2, 1), SecurePeers: n.securePeersFor, Confirm: n.confirmApplied,
	}
	if n.secured == nil {
		return o, nil, nil
	}
	o.Keys = func(label string) (list [][]byte) {
		for _, k := range n.secured.keeper.Keys() {
			list = append(list, k.Derive(label))
		}
		return list
	}
	o.Certificate = n.secured.keeper.Client
	provider, err = n.newProvider()
	o.Provider = provider
	return o, provider, err
}

// confirmApplied returns nil once a node authorizes by the metadata up to index. A node
// makes an entry visible only after its accounts have it (see Node.applied).
func (n *Node) confirmApplied(ctx context.Context, node raft.NodeID, index uint64) error {
	if node == n.cfg.NodeID {
		return nil // a change has waited for this node already
	}
	c := n.joined.Load()
	if c == nil {
		return errOpening
	}
	return c.Leader(node).Visible(ctx, index)
}

// checkAccounts returns an error if this node's flags do not allow it to serve
// a cluster with these accounts.
func (n *Node) checkAccounts(now *auth.Accounts) error {
	if n.secured == nil && (now.Policy.Enforced || now.Populated()) {
		return fmt.Errorf("%w: --secret-file: the cluster has users; start this node with the cluster's secret file", config.ErrInvalid)
	}
	if !now.Policy.Enforced && !n.lenient() && !now.Populated() {
		return fmt.Errorf("%w: the cluster does not require authentication, and this node is reachable from other machines: "+
			"create a user through a node that listens on 127.0.0.1, or add --insecure (CHRONIK_INSECURE=true) to allow "+
			"unauthenticated access", config.ErrInvalid)
	}
	return nil
}

// lenient tells whether this node serves who has not logged in, in an open
// cluster: nobody else can reach it, or that was accepted.
func (n *Node) lenient() bool { return n.cfg.Insecure || n.cfg.Private() }

// warnOfInsecure is for a user who expects --insecure to turn authentication off. It does not, because
// the image's default command has a secret file, and a cluster that starts with one enforces authentication.
func (n *Node) warnOfInsecure() {
	if n.cfg.Insecure && n.Security().LoginRequired() {
		n.log.Warn("--insecure (CHRONIK_INSECURE) allows plaintext, but this cluster has a secret file and still requires authentication",
			"to_create_a_user", "chronik user create NAME --role admin --secret-file "+n.cfg.SecretFile,
			"to_allow_anonymous_clients", "chronik security open --secret-file "+n.cfg.SecretFile)
	}
}

// insecureSecurity gives that explanation to anonymous HTTP clients.
type insecureSecurity struct{ *security.Service }

func (s insecureSecurity) HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error) {
	who, err := s.Service.HTTP(ctx, header, from, state)
	if header == "" && errors.Is(err, security.ErrUnauthenticated) {
		err = fmt.Errorf("%w; --insecure (CHRONIK_INSECURE) does not turn it off in a cluster with a secret file: send credentials, "+
			"or have an administrator allow anonymous clients with \"chronik security open\"", err)
	}
	return who, err
}

// follow carries changes of the policy to connections and to the data directory.
func (n *Node) follow(a *accounts) {
	ends := time.NewTicker(time.Second)
	defer ends.Stop()
	for {
		if a.Accounts().Policy.Peers == auth.PeersSecured {
			if err := n.dir.secure(); err != nil {
				n.fail(err)
				return
			}
		}
		n.ReviewConnections()
		for changed := false; !changed; {
			select {
			case <-a.changed:
				changed = true
			case <-ends.C:
				a.Expire()
			case <-a.stop:
				return
			}
		}
	}
}

func (a *accounts) close() {
	if a == nil {
		return
	}
	a.once.Do(func() { close(a.stop) })
	a.wg.Wait()
	if a.provider != nil {
		a.provider.Close()
	}
}

// newProvider begins to ask the identity provider, if there is one. It need not
// answer: others log in all the same. But a file that can't be read is a mistake.
func (n *Node) newProvider() (*oidc.Provider, error) {
	c := &n.cfg
	if c.OIDCIssuer == "" {
		return nil, nil
	}
	if c.OIDCClientSecretFile != "" {
		if _, err := oidc.ReadClientSecret(c.OIDCClientSecretFile); err != nil {
			return nil, fmt.Errorf("%w: --oidc-client-secret-file: %w", config.ErrInvalid, err)
		}
	}
	if c.OIDCCAFile != "" {
		if _, err := oidc.ReadCA(c.OIDCCAFile); err != nil {
			return nil, fmt.Errorf("%w: --oidc-ca-file: %w", config.ErrInvalid, err)
		}
	}
	if c.OIDCTokenFile != "" {
		if _, err := oidc.ReadToken(c.OIDCTokenFile); err != nil {
			return nil, fmt.Errorf("%w: --oidc-token-file: %w", config.ErrInvalid, err)
		}
	}
	if strings.Contains(c.OIDCAudience, ",") {
		n.log.Warn("--oidc-audience is one audience, including its commas; list more in --oidc-extra-audiences", "audience", c.OIDCAudience)
	}
	return oidc.New(oidc.Options{
		ExtraAudiences: c.OIDCExtraAudiences, AudienceClaim: c.OIDCAudienceClaim, ClientID: c.OIDCClientID, Scopes: c.OIDCScopes,
		CAFile: c.OIDCCAFile, TokenFile: c.OIDCTokenFile,
		Issuer: c.OIDCIssuer, Audience: c.OIDCAudience, UserClaim: c.OIDCUserClaim, GroupsClaim: c.OIDCGroupsClaim,
		AdminGroup: c.OIDCAdminGroup, ClientSecretFile: c.OIDCClientSecretFile, Now: n.o.Now, Logger: n.log.With("part", "oidc"),
	}), nil
}

// plain tells whether clients at an address may use plaintext.
func (n *Node) plain(from netip.Addr) bool { return n.cfg.Insecure || from.IsLoopback() }

// peerTLS tells whether nodes dial each other by TLS, and whether they accept
// nothing else. Until the metadata are open, the data directory says; it may have been
// written just too late.
func (n *Node) peerTLS() (prefer, demand bool) {
	if n.o.PeerTLS != nil {
		return n.o.PeerTLS()
	}
	if n.dir.secured.Load() || n.secured != nil && !n.lenient() {
		// Whom others can reach, and who does not accept that anybody comes, is in no
		// cluster that speaks plaintext: see openAccounts. So founders speak none either.
		return true, true
	}
	var peers auth.PeerPolicy
	if a := n.accounts.Load(); a != nil {
		peers = a.Accounts().Policy.Peers
	} else if r := n.metadata.Load(); r != nil {
		peers = storedPeers(r)
	}
	return peers != auth.PeersOpen, peers == auth.PeersSecured
}

// storedPeers is how nodes speak with each other by the metadata as they are.
func storedPeers(r *raft.Node) auth.PeerPolicy {
	var entry []auth.Entry
	r.View(func(img *meta.Image) {
		if e, ok := img.Entry(auth.PolicySpace, auth.PolicyKey); ok {
			entry = []auth.Entry{{Space: e.Space, Key: e.Key, Value: e.Value, Version: e.Version}}
		}
	})
	a, _ := auth.NewAccounts(0, entry) // openAccounts tells what can't be read
	return a.Policy.Peers
}

// securePeersFor has the nodes of a cluster that is about to get its first user
// speak only TLS with each other: whoever reaches a peer port in plaintext could
// make himself an administrator. It fails where that would cut off a node.
func (n *Node) securePeersFor(ctx context.Context, set func(auth.PeerPolicy) error) error {
	if n.secured == nil {
		return fmt.Errorf("%w: node %d was started without --secret-file", security.ErrNotReady, n.cfg.NodeID)
	}
	var others []meta.Broker
	n.raft.View(func(img *meta.Image) {
		for _, b := range img.Brokers() {
			if b.ID != n.cfg.NodeID && !b.Fenced {
				others = append(others, b)
			}
		}
	})
	var behind []string
	var cause error // the first
	for _, b := range others {
		if err := n.peers.endpoint.ProbeTLS(ctx, b.Peer, wire.Identity{Node: b.ID}); err != nil {
			behind = append(behind, fmt.Sprint("node ", b.ID))
			cause = cmp.Or(cause, err)
		}
	}
	if len(behind) > 0 {
		return fmt.Errorf("%w: cannot connect to %s over TLS; start every node with this release and the cluster's --secret-file: %w",
			security.ErrNotReady, strings.Join(behind, " and "), cause)
	}
	if len(others) > 0 {
		// Calls on plain connections have this long to end.
		if err := set(auth.PeersPrefer); err != nil {
			return err
		}
		if !retry.Sleep(ctx, wire.ReviewGrace+time.Second) {
			return context.Cause(ctx)
		}
	}
	return set(auth.PeersSecured)
}

// foundSecured has a new cluster begin enforced, before it has its identity: a
// crash in between leaves nothing open.
func (n *Node) foundSecured(ctx context.Context) error {
	if n.secured == nil || n.o.FoundOpen {
		return nil
	}
	cmd := &meta.SetEntry{
		Space: auth.PolicySpace, Key: auth.PolicyKey, Check: true,
		Value: auth.Encode(auth.Policy{Enforced: true, Peers: auth.PeersSecured}),
	}
	res, err := n.raft.Propose(ctx, cmd)
	if err == nil {
		err = res.Err()
	}
	if err != nil && !errors.Is(err, meta.ErrConflict) { // another node was faster
		return fmt.Errorf("secure the new cluster: %w", err)
	}
	return nil
}
