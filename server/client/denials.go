package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
)

// NodeError says why a node's denials are missing from a report.
type NodeError struct {
	Node  int32  `json:"node"`
	Error string `json:"error"`
}

// ClusterSecurity is Security with the denials of all nodes.
type ClusterSecurity struct {
	Security
	// Unreachable are the nodes that could not be asked.
	Unreachable []NodeError `json:"unreachable_nodes,omitempty"`
	// Older are the nodes of an older release, whose lists lack clients.
	Older []int32 `json:"older_nodes,omitempty"`
}

// maxParallelNodes bounds the nodes that are asked at once.
const maxParallelNodes = 16

// ClusterSecurity asks every node at its advertised address for its denials. It fails only
// if the current node does.
func (c *Client) ClusterSecurity(ctx context.Context) (ClusterSecurity, error) {
	first, err := c.Security(ctx)
	if err != nil {
		return ClusterSecurity{}, err
	}
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return ClusterSecurity{}, err
	}
	asked := cmp.Or(first.NodeID, cluster.NodeID) // an older release sends none
	states, errs := make([]Security, len(cluster.Nodes)), make([]error, len(cluster.Nodes))
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxParallelNodes)
	for i := range cluster.Nodes {
		if cluster.Nodes[i].ID == asked {
			states[i] = first
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			states[i], errs[i] = c.securityOf(ctx, &cluster.Nodes[i])
		})
	}
	wg.Wait()
	all := ClusterSecurity{Security: first}
	all.NodeID, all.Refusals, all.RefusalsDropped, all.Warnings = asked, []Refusal{}, 0, nil
	for i, s := range states {
		if errs[i] != nil {
			all.Unreachable = append(all.Unreachable, NodeError{Node: cluster.Nodes[i].ID, Error: errs[i].Error()})
			continue
		}
		if s.NodeID == 0 {
			all.Older = append(all.Older, cluster.Nodes[i].ID)
		}
		for _, warning := range s.Warnings {
			if !slices.Contains(all.Warnings, warning) {
				all.Warnings = append(all.Warnings, warning)
			}
		}
		all.RefusalsDropped += s.RefusalsDropped
		for _, r := range s.Refusals {
			if r.Node = cluster.Nodes[i].ID; r.Reason == "" { // an older release
				r.Served = !s.Enforced
			}
			all.Refusals = append(all.Refusals, r)
		}
	}
	slices.SortStableFunc(all.Refusals, func(a, b Refusal) int { return b.LastAt.Compare(a.LastAt) })
	return all, nil
}

// securityOf asks one node, and no other in its place.
func (c *Client) securityOf(ctx context.Context, n *Node) (Security, error) {
	if n.HTTP == "" {
		return Security{}, errors.New("it has not registered an HTTP address")
	}
	ctx, cancel := context.WithTimeout(ctx, greetTime)
	defer cancel()
	at := &url.URL{Scheme: c.nodes.current().Scheme, Host: n.HTTP}
	one := &Client{nodes: &nodes{given: []*url.URL{at}, now: at}, http: c.http}
	s, err := one.Security(ctx)
	if err == nil && s.NodeID != 0 && s.NodeID != n.ID {
		return Security{}, fmt.Errorf("node %d responded at its advertised address %s", s.NodeID, n.HTTP)
	}
	return s, err
}

// ACLQuestion asks whether a principal may perform an operation on one resource.
type ACLQuestion struct {
	Principal string `json:"principal"`
	Operation string `json:"operation"`
	Type      string `json:"type"`
	Name      string `json:"name"`
	// Host is the client's address; empty: rules for a single address are ignored.
	Host string `json:"host,omitempty"`
	// Roles are in addition to the user's stored roles, such as an identity provider's groups.
	Roles []string `json:"roles,omitempty"`
}

// ACLAnswer is the decision of a node that requires a login.
type ACLAnswer struct {
	Allowed bool   `json:"allowed"`
	Reason  string `json:"reason,omitempty"` // of a denial: login, acl, deny_acl or scope
}

// CheckACL is Allowed, with an address, roles, and the reason for a denial.
func (c *Client) CheckACL(ctx context.Context, q ACLQuestion) (ACLAnswer, error) {
	return callFor[ACLAnswer](ctx, c, http.MethodPost, Path("acls", "check"), q)
}
