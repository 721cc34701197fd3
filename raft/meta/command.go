package meta

import (
	"cmp"
	"fmt"

	"github.com/chroniklog/chronik/storage/binread"
)

// Command is a change to the metadata. Only pointers to this package's command types implement it.
type Command interface {
	kind() kind
	encode(*encoder)
	decode(*decoder)
	// apply checks everything before it changes anything.
	apply(*step) Result
}

// kind identifies a command's type in the log. Numbers are never reused.
type kind uint8

const (
	kindRegisterBroker kind = iota + 1
	kindFenceBroker
	kindUnfenceBroker
	kindDrainBroker
	kindRemoveBroker
	kindCreateTopic
	kindDeleteTopic
	kindCreatePartitions
	kindAlterConfig
	kindAlterPartition
	kindLeaveISR
	kindReassignPartition
	kindElectLeaders
	kindRaiseTopic
	kindAllocateProducerIDs
	kindMapProducer
	kindSetClusterInfo
	kindSetEntry
	kindRestoreTopic
	kindRestoreProducers
	kindDemoteReplica
	kindSetEntries
	kindBeginTopicRestore
	kindEndTopicRestore
	kindSetRemoteRanges
	kindBatch
	kindRetireTopic
	kindRaiseEpochs
	kindCopyProducers
	kindFixReplication
	kindRewindLog
	kindEnd
)

// commands has a row for each kind.
var commands = [kindEnd]struct {
	since byte           // the first version that has the command; see Needs
	empty func() Command // returns a zero command to decode into
}{
	kindRegisterBroker:      {firstVersion, func() Command { return new(RegisterBroker) }},
	kindFenceBroker:         {firstVersion, func() Command { return new(FenceBroker) }},
	kindUnfenceBroker:       {firstVersion, func() Command { return new(UnfenceBroker) }},
	kindDrainBroker:         {firstVersion, func() Command { return new(DrainBroker) }},
	kindRemoveBroker:        {firstVersion, func() Command { return new(RemoveBroker) }},
	kindCreateTopic:         {firstVersion, func() Command { return new(CreateTopic) }},
	kindDeleteTopic:         {firstVersion, func() Command { return new(DeleteTopic) }},
	kindCreatePartitions:    {firstVersion, func() Command { return new(CreatePartitions) }},
	kindAlterConfig:         {firstVersion, func() Command { return new(AlterConfig) }},
	kindAlterPartition:      {firstVersion, func() Command { return new(AlterPartition) }},
	kindLeaveISR:            {firstVersion, func() Command { return new(LeaveISR) }},
	kindReassignPartition:   {firstVersion, func() Command { return new(ReassignPartition) }},
	kindElectLeaders:        {firstVersion, func() Command { return new(ElectLeaders) }},
	kindRaiseTopic:          {firstVersion, func() Command { return new(RaiseTopic) }},
	kindAllocateProducerIDs: {firstVersion, func() Command { return new(AllocateProducerIDs) }},
	kindMapProducer:         {firstVersion, func() Command { return new(MapProducer) }},
	kindSetClusterInfo:      {firstVersion, func() Command { return new(SetClusterInfo) }},
	kindSetEntry:            {firstVersion, func() Command { return new(SetEntry) }},
	kindRestoreTopic:        {firstVersion, func() Command { return new(RestoreTopic) }},
	kindRestoreProducers:    {firstVersion, func() Command { return new(RestoreProducers) }},
	kindDemoteReplica:       {EligibleVersion, func() Command { return new(DemoteReplica) }},
	kindSetEntries:          {EntriesVersion, func() Command { return new(SetEntries) }},
	kindBeginTopicRestore:   {topicRestoreVersion, func() Command { return new(BeginTopicRestore) }},
	kindEndTopicRestore:     {topicRestoreVersion, func() Command { return new(EndTopicRestore) }},
	kindSetRemoteRanges:     {remoteVersion, func() Command { return new(SetRemoteRanges) }},
	kindBatch:               {BatchVersion, func() Command { return new(Batch) }},
	kindRetireTopic:         {RetireVersion, func() Command { return new(RetireTopic) }},
	kindRaiseEpochs:         {StandbyVersion, func() Command { return new(RaiseEpochs) }},
	kindCopyProducers:       {StandbyVersion, func() Command { return new(CopyProducers) }},
	kindFixReplication:      {fixReplicationVersion, func() Command { return new(FixReplication) }},
	kindRewindLog:           {rewindVersion, func() Command { return new(RewindLog) }},
}

// Encode returns the log entry for a command, in the request's version:
//
//	version u8, kind u8, request id 16, time varint, seq uvarint, fields
func Encode(r Request, c Command) []byte {
	version := cmp.Or(r.Version, commandVersion)
	e := encoder{b: make([]byte, 0, 128), version: version}
	e.byte(version)
	e.byte(byte(c.kind()))
	e.id(r.ID)
	e.i64(r.TimeMs)
	e.u64(r.Seq)
	c.encode(&e)
	return e.b
}

// Decode parses an encoded command. It returns ErrVersion if a newer release wrote it, and ErrCorrupt if it
// is malformed. The command shares no memory with b.
func Decode(b []byte) (Request, Command, error) {
	if len(b) > MaxCommand {
		return Request{}, nil, fmt.Errorf("%w: command of %d bytes", ErrCorrupt, len(b))
	}
	d := decoder{Reader: binread.New(b)}
	version, k := d.Byte(), kind(d.Byte())
	switch {
	case d.Failed():
		return Request{}, nil, d.Err(ErrCorrupt)
	case version > commandVersion:
		return Request{}, nil, fmt.Errorf("%w: command version %d, this release reads up to %d; upgrade this node",
			ErrVersion, version, commandVersion)
	case version == 0 || k == 0:
		return Request{}, nil, fmt.Errorf("%w: command version %d, kind %d", ErrCorrupt, version, k)
	case k >= kindEnd:
		return Request{}, nil, fmt.Errorf("%w: command kind %d, this release knows up to %d; upgrade this node",
			ErrVersion, k, kindEnd-1)
	}
	d.version = version
	r := Request{Version: version, ID: d.id(), TimeMs: d.Varint(), Seq: d.Uvarint()}
	c := commands[k].empty()
	c.decode(&d)
	if err := d.end(); err != nil {
		return Request{}, nil, fmt.Errorf("%T: %w", c, err)
	}
	return r, c, nil
}

// RequestID returns the request id of an encoded command, or the zero ID if b is too short.
func RequestID(b []byte) (id ID) {
	if len(b) >= 18 {
		copy(id[:], b[2:])
	}
	return id
}
