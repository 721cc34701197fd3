package client

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// ClusterBackup is what a backup keeps of the cluster beside records and
// groups.
type ClusterBackup struct {
	ClusterID    string            `json:"cluster_id,omitempty"`
	Topics       []TopicBackup     `json:"topics,omitempty"`
	Configs      map[string]string `json:"configs"`
	Entries      []EntryBackup     `json:"entries"`
	Producers    []ProducerBackup  `json:"producers"`
	NextProducer int64             `json:"next_producer_id"`
}

// TopicBackup is a topic without its records.
type TopicBackup struct {
	ID          string            `json:"id"`
	Name        string            `json:"name"`
	Partitions  int32             `json:"partitions"`
	Replication int16             `json:"replication_factor,omitempty"` // 0: none was chosen
	Configs     map[string]string `json:"configs"`
	CreatedAt   time.Time         `json:"created_at"`
	Born        int32             `json:"born"` // partitions when it was created
	// LeaderEpochs, to restore: above those of each partition's batches.
	LeaderEpochs []int32 `json:"leader_epochs,omitempty"`
}

// EntryBackup is a named setting.
type EntryBackup struct {
	Space string `json:"space"`
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// ProducerBackup is the producer id of a producer's name.
type ProducerBackup struct {
	Name      string    `json:"name"`
	ID        int64     `json:"id"`
	ExpiresAt time.Time `json:"expires_at"`
}

// Backup asks for the metadata to back up.
func (c *Client) Backup(ctx context.Context) (ClusterBackup, error) {
	return callFor[ClusterBackup](ctx, c, http.MethodGet, Path("cluster", "backup"), nil)
}

// KnownBackup asks for the metadata as the node knows it, which needs no
// controller.
func (c *Client) KnownBackup(ctx context.Context) (ClusterBackup, error) {
	return callFor[ClusterBackup](ctx, c, http.MethodGet, Path("cluster", "backup", "known"), nil)
}

// KnownState is a node's own metadata. Releases up to 0.2.0 leave Applied and
// InternalTopics empty.
type KnownState struct {
	ClusterBackup
	Applied        uint64        `json:"applied_index"`
	InternalTopics []TopicBackup `json:"internal_topics"`
}

// KnownState is KnownBackup with the index of the metadata and the internal topics.
func (c *Client) KnownState(ctx context.Context) (KnownState, error) {
	return callFor[KnownState](ctx, c, http.MethodGet, Path("cluster", "backup", "known"), nil)
}

// Copy is a node's own copy of a partition, or a part of it.
type Copy struct {
	Start, End  int64
	LeaderEpoch int32 // of the last batch
	Batches     []byte
}

// Copy reads the node's own copy of a partition from an offset on; below 0: only
// where it begins and ends.
func (c *Client) Copy(ctx context.Context, topic string, partition int32, from int64) (p Copy, err error) {
	var query url.Values
	if from >= 0 {
		query = url.Values{"offset": {strconv.FormatInt(from, 10)}}
	}
	h, batches, err := c.part(ctx, partitionPath(topic, partition, "copy"), query)
	if err != nil {
		return p, err
	}
	return Copy{
		Start: headerOffset(h, "Log-Start-Offset", 0), End: headerOffset(h, "Log-End-Offset", 0),
		LeaderEpoch: int32(headerOffset(h, "Log-Leader-Epoch", 0)), Batches: batches,
	}, nil
}

// part reads bytes of a partition, and what the headers say of them.
func (c *Client) part(ctx context.Context, path string, query url.Values) (http.Header, []byte, error) {
	req, err := c.request(ctx, http.MethodGet, path, query, nil)
	if err != nil {
		return nil, nil, err
	}
	resp, err := c.do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err := readAll(resp.Body)
	return resp.Header, body, err
}

// BackupPoint is where a partition ends, and what its leader remembers.
type BackupPoint struct {
	Start, End  int64
	LeaderEpoch int32
	State       []byte // empty if there is nothing
}

// BackupPoint asks for a partition's end.
func (c *Client) BackupPoint(ctx context.Context, topic string, partition int32) (p BackupPoint, err error) {
	h, state, err := c.part(ctx, partitionPath(topic, partition, "backup"), nil)
	if err != nil {
		return p, err
	}
	return BackupPoint{
		Start: headerOffset(h, "Log-Start-Offset", 0), End: headerOffset(h, "Log-High-Watermark", 0),
		LeaderEpoch: int32(headerOffset(h, "Log-Leader-Epoch", 0)), State: state,
	}, nil
}

// LeaderEpoch returns a partition's leader epoch, after its leader has confirmed that it still leads.
func (c *Client) LeaderEpoch(ctx context.Context, topic string, partition int32) (int32, error) {
	offsets, err := callFor[struct {
		LeaderEpoch int32 `json:"leader_epoch"`
	}](ctx, c, http.MethodGet, partitionPath(topic, partition, "offsets")+"?linearizable=true", nil)
	return offsets.LeaderEpoch, err
}

// BeginRestore marks an empty cluster as one that a backup is restored into.
func (c *Client) BeginRestore(ctx context.Context, id string, b ClusterBackup) (resumed bool, err error) {
	return c.beginRestore(ctx, id, b, nil)
}

// Attach selects a restore point in the nodes' object store.
type Attach struct {
	Directory string    `json:"directory"` // the id of the cluster that created it
	Number    int64     `json:"point_number"`
	Time      time.Time `json:"point_time"`
}

// BeginAttach is BeginRestore for a cluster that takes over the directory of a restore point.
func (c *Client) BeginAttach(ctx context.Context, id string, b ClusterBackup, a Attach) (resumed bool, err error) {
	return c.beginRestore(ctx, id, b, &a)
}

// AttachPartition gives a partition the encoded range of its records in tiered storage. It precedes BeginPartitionRestore.
func (c *Client) AttachPartition(ctx context.Context, topic string, partition int32, remote []byte) error {
	_, err := c.restore(ctx, http.MethodPut, partitionPath(topic, partition, "restore")+"/remote", nil, remote)
	return err
}

func (c *Client) beginRestore(ctx context.Context, id string, b ClusterBackup, a *Attach) (resumed bool, err error) {
	var answer struct {
		Resumed bool `json:"resumed"`
	}
	body := struct {
		ID string `json:"backup_id"`
		ClusterBackup
		Attach *Attach `json:"attach,omitempty"`
	}{id, b, a}
	body.ClusterID, body.Topics = "", nil
	err = c.Call(ctx, http.MethodPost, Path("cluster", "restore"), body, &answer)
	return answer.Resumed, err
}

// RestoreTopic makes a topic of the backup, or finds it made.
func (c *Client) RestoreTopic(ctx context.Context, t TopicBackup) error {
	return c.Call(ctx, http.MethodPost, Path("cluster", "restore", "topics"), t, nil)
}

// EndRestore ends the restoration.
func (c *Client) EndRestore(ctx context.Context) error {
	return c.Call(ctx, http.MethodDelete, Path("cluster", "restore"), nil, nil)
}

// BeginPartitionRestore prepares a partition for batches from start on and
// tells where to go on.
func (c *Client) BeginPartitionRestore(
	ctx context.Context, topic string, partition int32, start int64, state []byte,
) (next int64, err error) {
	query := url.Values{"start": {strconv.FormatInt(start, 10)}}
	return c.restore(ctx, http.MethodPut, partitionPath(topic, partition, "restore"), query, state)
}

// RestoreBatches appends batches as they are and tells where to go on.
func (c *Client) RestoreBatches(
	ctx context.Context, topic string, partition int32, batches []byte,
) (next int64, err error) {
	return c.restore(ctx, http.MethodPost, partitionPath(topic, partition, "restore"), nil, batches)
}

// BeginPartitionUpload is BeginPartitionRestore for the upload of one topic.
func (c *Client) BeginPartitionUpload(ctx context.Context, topic, topicID string, partition int32, start int64, state []byte) (next int64, err error) {
	query := url.Values{"topic_id": {topicID}, "start": {strconv.FormatInt(start, 10)}}
	return c.restore(ctx, http.MethodPut, partitionPath(topic, partition, "restore")+"/upload", query, state)
}

// UploadBatches is RestoreBatches for the upload of one topic.
func (c *Client) UploadBatches(ctx context.Context, topic, topicID string, partition int32, batches []byte) (next int64, err error) {
	return c.restore(ctx, http.MethodPost, partitionPath(topic, partition, "restore")+"/upload", url.Values{"topic_id": {topicID}}, batches)
}

// EndPartitionRestore has the partition led, whose log must end at end.
func (c *Client) EndPartitionRestore(ctx context.Context, topic string, partition int32, end int64) error {
	query := url.Values{"end": {strconv.FormatInt(end, 10)}}
	_, err := c.restore(ctx, http.MethodDelete, partitionPath(topic, partition, "restore"), query, nil)
	return err
}

func (c *Client) restore(ctx context.Context, method, path string, query url.Values, body []byte) (int64, error) {
	var in io.Reader
	if len(body) > 0 {
		in = bytes.NewReader(body)
	}
	req, err := c.request(ctx, method, path, query, in)
	if err != nil {
		return 0, err
	}
	switch {
	case method == http.MethodPost:
		req.Header.Set("Content-Type", batchType)
	case in != nil:
		req.Header.Set("Content-Type", "application/octet-stream")
	}
	resp, err := c.do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	return headerOffset(resp.Header, nextOffset, 0), nil
}

// Trim deletes the records of a partition below an offset.
func (c *Client) Trim(ctx context.Context, topic string, partition int32, before int64) error {
	query := url.Values{"before": {strconv.FormatInt(before, 10)}}
	path := partitionPath(topic, partition, "records") + "?" + query.Encode()
	return c.Call(ctx, http.MethodDelete, path, nil, nil)
}

// GroupOffset is what a group has committed in a partition.
type GroupOffset struct {
	TopicPartition
	Offset   int64  `json:"offset"`
	Metadata string `json:"metadata"`
	// Mirrored is set only in a backup, for an offset that a mirror copied.
	Mirrored bool `json:"mirrored,omitempty"`
}

// GroupOffsets lists what a group has committed.
func (c *Client) GroupOffsets(ctx context.Context, group string) ([]GroupOffset, error) {
	var answer struct {
		Offsets []GroupOffset `json:"offsets"`
	}
	err := c.Call(ctx, http.MethodGet, Path("groups", group, "offsets"), nil, &answer)
	return answer.Offsets, err
}

// Partition describes one partition.
func (c *Client) Partition(ctx context.Context, topic string, partition int32) (Partition, error) {
	return callFor[Partition](ctx, c, http.MethodGet, Path("topics", topic, "partitions", strconv.Itoa(int(partition))), nil)
}
