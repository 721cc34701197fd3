package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// ErrOtherCluster means that a node answers which belongs to another cluster
// than the one that answered first.
var ErrOtherCluster = errors.New("a node of another cluster responded")

// errReplaced accompanies ErrOtherCluster if waiting for the first cluster is pointless.
var errReplaced = errors.New("the previous cluster is read-only or unreachable: after a failover, restart this program")

// greetTime is how long a node may take to tell what cluster it belongs to
// before the next one is asked.
const greetTime = 3 * time.Second

// nodes are the addresses of one cluster: those that were given, then those
// that its nodes have told of each other.
type nodes struct {
	mu      sync.Mutex
	given   []*url.URL
	told    []*url.URL
	now     *url.URL
	cluster string            // its id; empty until a node has told it
	watches map[string]*watch // by address
	asOf    int64             // the latest rewind that a response has shown; 0 before the first response
}

// parseNodes reads addresses with commas between them.
func parseNodes(server string) (*nodes, error) {
	n := &nodes{watches: map[string]*watch{}}
	addresses := textinput.List(server)
	if len(addresses) == 0 {
		addresses = []string{""} // for its error
	}
	for _, address := range addresses {
		base, err := parseAddress(address)
		if err != nil {
			return nil, err
		}
		n.given = append(n.given, base)
	}
	n.now = n.given[0]
	return n, nil
}

func parseAddress(address string) (*url.URL, error) {
	text := address
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	base, err := url.Parse(text)
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		if i := strings.LastIndex(address, "@"); i >= 0 { // a password may be before it
			address = "…" + address[i:]
		}
		return nil, fmt.Errorf("%w %q: use HOST:PORT or http://HOST:PORT", ErrServer, address)
	}
	base.Path = strings.TrimSuffix(base.Path, "/")
	return base, nil
}

// current is where requests go.
func (n *nodes) current() *url.URL {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.now
}

// several reports whether the client knows more than one address.
func (n *nodes) several() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.given)+len(n.told) > 1
}

// onlyOne reports whether the client was given a single address.
func (n *nodes) onlyOne() bool { return len(n.given) == 1 }

// belongs reports whether a description is of the client's cluster, as far as that is known.
func (n *nodes) belongs(c Cluster) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cluster == "" || n.cluster == c.ClusterID
}

// others returns all addresses in the order in which to try them after the current address has failed.
func (n *nodes) others() []*url.URL {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.inTurn(slices.Concat(n.given, n.told))
}

// inTurn orders addresses from the one after the current address, which comes last. The caller holds the mutex.
func (n *nodes) inTurn(all []*url.URL) []*url.URL {
	at := slices.IndexFunc(all, func(u *url.URL) bool { return *u == *n.now })
	if at < 0 {
		return n.avoidedLast(all)
	}
	return append(n.avoidedLast(slices.Concat(all[at+1:], all[:at])), all[at])
}

// skip moves to the next given address, unless the client has already left the one that failed.
func (n *nodes) skip(failed string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.now.String() == failed {
		n.now = n.inTurn(n.given)[0]
	}
}

// answered goes on at the node, which said this of its cluster.
func (n *nodes) answered(at *url.URL, c Cluster) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cluster != "" && c.ClusterID != n.cluster {
		return fmt.Errorf("%w at %s", ErrOtherCluster, at.Redacted())
	}
	n.now, n.cluster, n.told = at, c.ClusterID, nil
	n.watchOf(at.String()).node = c.NodeID
	for i := range c.Nodes {
		u := url.URL{Scheme: at.Scheme, Host: c.Nodes[i].HTTP}
		same := func(v *url.URL) bool { return v.Host == u.Host }
		if _, _, err := net.SplitHostPort(u.Host); err == nil && !slices.ContainsFunc(n.given, same) {
			n.told = append(n.told, &u)
		}
	}
	return nil
}

// Turn switches to the next node that responds, and learns the other nodes' addresses from it. failed is the result of
// [Client.Server] when the request failed. If the client has switched since then, Turn does nothing.
func (c *Client) Turn(ctx context.Context, failed string) error {
	if c.Server() != failed {
		return nil
	}
	var failures error
	moved := 0 // given addresses that lead to another cluster
	for _, at := range c.nodes.others() {
		err := c.greet(ctx, at)
		if err == nil || ctx.Err() != nil || errors.Is(err, errReplaced) {
			return err
		}
		if errors.Is(err, ErrOtherCluster) && slices.Contains(c.nodes.given, at) {
			moved++
		}
		failures = errors.Join(failures, err)
	}
	if moved == len(c.nodes.given) {
		return replacedAt(c.nodes.given[0])
	}
	return failures
}

// Learn asks the present node which others there are, so that Turn knows them
// when it is gone.
func (c *Client) Learn(ctx context.Context) error { return c.greet(ctx, c.nodes.current()) }

// greet asks a node for its cluster, and goes on there if it is the right one.
func (c *Client) greet(ctx context.Context, at *url.URL) error {
	s, err := c.clusterAt(ctx, at)
	if err == nil {
		err = c.nodes.answered(at, s)
	}
	if err != nil || s.ReadOnly == "" {
		return err
	}
	// A former primary still responds at the learned addresses, but will never have another record.
	for _, given := range c.nodes.given {
		if given == at {
			continue
		}
		if other, err := c.clusterAt(ctx, given); err == nil && other.ClusterID != s.ClusterID && other.ReadOnly == "" {
			return replacedAt(given)
		}
	}
	return nil
}

func replacedAt(at *url.URL) error {
	return fmt.Errorf("%w at %s, and %w", ErrOtherCluster, at.Redacted(), errReplaced)
}

func (c *Client) clusterAt(ctx context.Context, at *url.URL) (Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, greetTime)
	defer cancel()
	return requestCluster(ctx, at.String(), func(req *http.Request) (*http.Response, error) { return c.send(at.String(), req) })
}

func requestCluster(ctx context.Context, at string, send func(*http.Request) (*http.Response, error)) (s Cluster, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at+Path("cluster"), nil)
	if err != nil {
		return s, fmt.Errorf("request cluster information from %s: %w", shown(at), err)
	}
	resp, err := send(req)
	if err != nil {
		return s, unreachable(at, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		return s, readProblem(resp)
	}
	text, err := readAll(resp.Body)
	if err != nil {
		return s, unreachable(at, err)
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("%s returned invalid cluster information: %w", shown(at), err)
	}
	return s, nil
}

// originKey is the context's key for the address that a request was made for.
type originKey struct{}

func origin(req *http.Request) string {
	at, _ := req.Context().Value(originKey{}).(string) // each has one, see Client.request
	return at
}

func isRepeatable(method string, header http.Header) bool {
	return method == http.MethodGet || header.Get("Idempotency-Key") != ""
}

// elsewhere sends a request to another node if its node did not take it, or is down and the request is safe to repeat.
func (c *Client) elsewhere(req *http.Request, failure error) (*http.Response, error) {
	at := origin(req)
	failed := unreachable(at, failure)
	safe := errors.Is(failed, ErrNoNode) || errors.Is(failed, errNodeDown) && isRepeatable(req.Method, req.Header)
	if !safe || !c.nodes.several() || req.Body != nil && req.GetBody == nil {
		return nil, failed
	}
	if c.Turn(req.Context(), at) != nil {
		return nil, failed
	}
	now := c.Server()
	target, err := url.Parse(now + strings.TrimPrefix(req.URL.String(), at))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", req.Method, req.URL.Redacted(), err)
	}
	again := req.Clone(req.Context())
	again.URL, again.Host = target, target.Host
	if req.GetBody != nil {
		if again.Body, err = req.GetBody(); err != nil {
			return nil, fmt.Errorf("%s %s: %w", req.Method, req.URL.Redacted(), err)
		}
	}
	resp, err := c.send(now, again)
	if req.Method != http.MethodGet && !errors.Is(failed, ErrNoNode) && (err != nil || resp.StatusCode >= http.StatusBadRequest) {
		if err == nil {
			_ = resp.Body.Close() // This failure does not tell whether the first attempt was applied.
		}
		return nil, failed
	}
	if err != nil {
		return nil, unreachable(now, err)
	}
	return resp, nil
}
