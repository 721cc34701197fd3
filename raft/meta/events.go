package meta

// Event describes a change that a command made. Events are emitted in apply order. Their slices share memory
// with the image, and are read-only but stay valid.
type Event interface{ event() }

// TopicCreated reports a new topic. The state of its partitions is in the image.
type TopicCreated struct {
	ID         ID
	Name       string
	Partitions int32
}

// TopicDeleted reports a deleted topic. Its name may be reused.
type TopicDeleted struct {
	ID         ID
	Name       string
	Partitions int32
}

// PartitionsAdded reports the new partitions From to To-1.
type PartitionsAdded struct {
	ID       ID
	Topic    string
	From, To int32
}

// PartitionChanged reports any change to an existing partition.
type PartitionChanged struct {
	TopicID   ID
	Topic     string
	Partition int32
	Old, New  Partition
}

// ConfigChanged reports a change to a topic's configs, or to the cluster's if TopicID is zero.
type ConfigChanged struct {
	TopicID ID
	Topic   string
}

// BrokerChanged reports that a broker registered, was fenced or unfenced, or started or stopped draining.
// Old.ID is 0 at the first registration.
type BrokerChanged struct{ Old, New Broker }

// BrokerRemoved reports that a broker was unregistered.
type BrokerRemoved struct{ Broker Broker }

// ClusterInfoSet reports that the cluster's id and secret were set.
type ClusterInfoSet struct{ ClusterID string }

// MembersChanged reports that raft peers were added, updated or removed.
type MembersChanged struct{}

// EntryChanged reports that an entry was set or deleted.
type EntryChanged struct {
	Space, Key string
	Deleted    bool
}

// EntriesChanged carries the values of a SetEntries, so that a cache of the space can update atomically.
type EntriesChanged struct {
	Space   string
	Changes []EntryChange
	Version uint64
}

// ProducersRestored reports that producer ids below Next must no longer be issued, including those in blocks
// that brokers have already allocated.
type ProducersRestored struct{ Next int64 }

// ImageReplaced reports that a snapshot was installed, so anything may have changed.
type ImageReplaced struct{}

func (ImageReplaced) event()     {}
func (TopicCreated) event()      {}
func (TopicDeleted) event()      {}
func (PartitionsAdded) event()   {}
func (PartitionChanged) event()  {}
func (ConfigChanged) event()     {}
func (BrokerChanged) event()     {}
func (BrokerRemoved) event()     {}
func (ClusterInfoSet) event()    {}
func (MembersChanged) event()    {}
func (EntryChanged) event()      {}
func (EntriesChanged) event()    {}
func (ProducersRestored) event() {}
