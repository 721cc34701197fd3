package client

import (
	"context"
	"net/http"
	"strconv"
	"time"
)

// Cluster is the cluster as one node knows it.
type Cluster struct {
	ClusterID  string `json:"cluster_id"`
	NodeID     int32  `json:"node_id"`
	Controller int32  `json:"controller"` // 0: none is known
	// ReadOnly is why the cluster rejects writes, or empty.
	ReadOnly string `json:"read_only,omitempty"`
	// AsOf is when the node lost the last controller: what it says of other nodes
	// and of partitions was true then. Nil while there is one.
	AsOf  *time.Time `json:"as_of,omitempty"`
	Nodes []Node     `json:"nodes"`

	Topics                    int `json:"topics"`
	Partitions                int `json:"partitions"`
	OfflinePartitions         int `json:"offline_partitions"`
	UnderReplicatedPartitions int `json:"under_replicated_partitions"`

	// DamagedRanges counts the ranges that no node has repaired. Damage lists those of the topics that the user may describe.
	DamagedRanges int            `json:"damaged_ranges"`
	Damage        []DamagedRange `json:"damage,omitempty"`

	// Racks is empty if no node has a rack. UnderSpreadPartitions are in fewer racks than they
	// could be, and OneRackPartitions are those of them that are in a single rack.
	Racks                 []Rack `json:"racks,omitempty"`
	UnderSpreadPartitions int    `json:"under_spread_partitions"`
	OneRackPartitions     int    `json:"one_rack_partitions"`
	// QuorumNeedsOneRack is set if one of Racks holds the quorum, and some node is outside it.
	QuorumNeedsOneRack bool `json:"quorum_needs_one_rack"`

	// MaxFormatVersion is the newest version of stored formats that the node supports. It is 0 before 0.5.0.
	MaxFormatVersion int `json:"max_format_version,omitempty"`

	Raft Raft `json:"raft"`
}

// DamagedRange is a range of offsets that a node cannot read from its replica.
type DamagedRange struct {
	Node      int32  `json:"node"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	OffsetRange
	MayHaveMarkers bool `json:"may_have_markers"` // the outcome of transactions may depend on the range
}

// Rack lists the nodes of one rack, and those of them that vote on the metadata.
type Rack struct {
	Name   string  `json:"name"`
	Nodes  []int32 `json:"nodes"`
	Voters []int32 `json:"voters"`
	// HoldsQuorum is set if the voters outside this rack are too few for a majority.
	HoldsQuorum bool `json:"holds_quorum"`
}

// Raft is the metadata group as one node knows it.
type Raft struct {
	Term      uint64  `json:"term"`
	Commit    uint64  `json:"commit"`
	Applied   uint64  `json:"applied"`
	LastIndex uint64  `json:"last_index"`
	Voters    []int32 `json:"voters"`
	Learners  []int32 `json:"learners"`
}

// Node is a member of the cluster and what it has.
type Node struct {
	ID       int32  `json:"id"`
	HTTP     string `json:"http"`
	Kafka    string `json:"kafka"`
	Peer     string `json:"peer"`
	Rack     string `json:"rack,omitempty"`
	Alive    bool   `json:"alive"`
	Draining bool   `json:"draining"`
	Voter    bool   `json:"voter"`
	// Leaders and Replicas are the partitions that it leads, and holds;
	// Reassigning are the replicas that are about to leave it.
	Leaders     int `json:"leaders"`
	Replicas    int `json:"replicas"`
	Reassigning int `json:"reassigning"`
	// BytesLeft is about what is still to be copied before those leave; nil if
	// that is not known.
	BytesLeft *int64 `json:"bytes_left"`
	// Health is "healthy", "probation", "slow_disk" or "slow_network", or empty from an older release.
	Health       string `json:"health,omitempty"`
	HealthReason string `json:"health_reason,omitempty"` // empty if the node is healthy
	// VerifiedSince is the time since which the node has written or verified all of its segments, or nil if it is unknown.
	VerifiedSince *time.Time `json:"verified_since,omitempty"`
	// ClockOffsetMs is how far the node's clock is ahead of the median of the nodes' clocks, or nil if that is unknown.
	ClockOffsetMs *int64 `json:"clock_offset_ms,omitempty"`
}

// Cluster asks the node what it knows of the cluster.
func (c *Client) Cluster(ctx context.Context) (Cluster, error) {
	return callFor[Cluster](ctx, c, http.MethodGet, Path("cluster"), nil)
}

// Node describes one member.
func (c *Client) Node(ctx context.Context, id int32) (Node, error) {
	return callFor[Node](ctx, c, http.MethodGet, nodePath(id), nil)
}

// Drain moves leadership away from a node and, with replicas, its replicas
// too, each node sending at most throttle bytes per second for that, 0: as fast
// as it goes. It returns when that is under way; see Node.
func (c *Client) Drain(ctx context.Context, id int32, replicas bool, throttle int64) (Node, error) {
	body := struct {
		Replicas bool  `json:"replicas"`
		Throttle int64 `json:"throttle_bytes_per_second,omitempty"`
	}{replicas, throttle}
	return callFor[Node](ctx, c, http.MethodPost, nodePath(id)+"/drain", body)
}

// EndDrain lets a node lead again.
func (c *Client) EndDrain(ctx context.Context, id int32) (Node, error) {
	return callFor[Node](ctx, c, http.MethodDelete, nodePath(id)+"/drain", nil)
}

// RemoveNode forgets a node that is stopped and holds nothing.
func (c *Client) RemoveNode(ctx context.Context, id int32) error {
	return c.Call(ctx, http.MethodDelete, nodePath(id), nil, nil)
}

// Controller is who leads the metadata group, in which term.
type Controller struct {
	Controller int32  `json:"controller"`
	Term       uint64 `json:"term"`
}

// MoveController makes a node the controller.
func (c *Client) MoveController(ctx context.Context, id int32) (Controller, error) {
	body := struct {
		Node int32 `json:"node"`
	}{id}
	return callFor[Controller](ctx, c, http.MethodPost, Path("cluster", "controller"), body)
}

func nodePath(id int32) string { return Path("cluster", "nodes", strconv.Itoa(int(id))) }

// Health asks for /livez or /readyz and returns nil if the node is well.
func (c *Client) Health(ctx context.Context, path string) error {
	req, err := c.request(ctx, http.MethodGet, path, nil, nil)
	if err != nil {
		return err
	}
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
