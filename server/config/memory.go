package config

import "math"

// What a node holds in memory by its own choice is given these shares of the
// memory that it may use, up to what is enough for any machine. In-flight
// bytes count six times: HTTP's bodies, HTTP's responses (twice), Kafka's requests,
// what those decode into, and Kafka's responses. What the shares leave
// is the metadata store's, connections' and the collector's.
const (
	inFlightShare = 16
	tailShare     = 16
	dedupShare    = 16
	unwrittenPart = 8
	keysShare     = 16
	objectShare   = 32
	clientShare   = 16
	remoteShare   = 16

	mostInFlight    = 256 << 20
	mostTail        = 16 << 20
	mostDedup       = 1 << 30
	mostUnwritten   = 256 << 20
	mostKeys        = 64 << 20
	mostObject      = 64 << 20
	mostClientState = 1 << 40
	mostRemote      = 256 << 20

	leastSize = 1 << 20 // what Validate asks of each
)

// Unlimited is a memory that no size has to shrink for.
const Unlimited = math.MaxInt64

// Fit returns c with the sizes that were left open (0) chosen for a process
// that may use memory bytes, in whole MiB. A size that was given is kept. What one batch
// needs (MaxBatchBytes) is never undercut.
func (c Config) Fit(memory int64) Config {
	fit := func(size *Bytes, share, least, most int64) {
		if *size == 0 {
			*size = Bytes(max(min(memory/share&^(1<<20-1), most), least))
		}
	}
	batch := max(int64(c.MaxBatchBytes), leastSize)
	fit(&c.MaxInFlightBytes, inFlightShare, batch, max(mostInFlight, batch))
	fit(&c.TailCacheBytes, tailShare, leastSize, mostTail)
	fit(&c.IdempotencyBytes, dedupShare, leastSize, mostDedup)
	fit(&c.MaxUnwrittenBytes, unwrittenPart, batch, max(mostUnwritten, batch))
	fit(&c.CompactionBytes, keysShare, leastSize, mostKeys)
	fit(&c.ObjectStoreObjectBytes, objectShare, leastSize, mostObject)
	fit(&c.ObjectStoreReadBytes, remoteShare, leastSize, mostRemote)
	fit(&c.ClientStateBytes, clientShare, leastSize, mostClientState)
	return c
}

// KeyIndexMemory returns the memory for key indexes in a process that may use memory bytes.
func KeyIndexMemory(memory int64) int64 { return min(memory/16, 4<<30) }
