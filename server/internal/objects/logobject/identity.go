package logobject

import (
	"encoding/binary"
	"slices"
	"sort"
)

// maxSums limits the size of an Identity.
const maxSums = 128

// Identity tells a chain's objects from those of other chains, where a missing object has broken the links.
type Identity struct {
	// Epochs are the log's newest leader epochs. They exclude the records that an unclean election has discarded.
	Epochs []EpochStart `json:"epochs,omitempty"`
	// Sums has the big-endian Sum of each object that ends at or below SumsTo. It excludes the other copies of a compacted log.
	Sums   []byte `json:"sums,omitempty"`
	SumsTo int64  `json:"sums_to,omitempty"`
}

// Add appends the chain's next object, unless Sums is full.
func (id *Identity) Add(link Link) {
	if len(id.Sums) < 4*maxSums {
		id.Sums, id.SumsTo = binary.BigEndian.AppendUint32(slices.Clip(id.Sums), link.Sum), link.Next
	}
}

func (id *Identity) excludes(link Link) bool {
	if link.Next > id.SumsTo {
		return false
	}
	for sums := id.Sums; len(sums) >= 4; sums = sums[4:] {
		if binary.BigEndian.Uint32(sums) == link.Sum {
			return false
		}
	}
	return true
}

func (id *Identity) fits(k Key) bool {
	i := sort.Search(len(id.Epochs), func(i int) bool { return id.Epochs[i].Offset >= k.Next })
	return (i == 0 || id.Epochs[i-1].Epoch == k.Epoch) && !id.excludes(k.Link)
}
