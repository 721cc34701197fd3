package client

import "fmt"

// Notice is a [Missed] range with its cause. [AppOptions.OnError] gets a Notice for a rewind or for damage, and it wraps the range.
type Notice struct {
	Missed
	// RewoundFrom is not 0 if a recovery or a restore has lost the records from Offset up to it, which were already read.
	// New records have their offsets, and the read continues at the first of them. The range is then empty.
	RewoundFrom int64 `json:"rewound_from,omitempty"`
	Damaged     bool  `json:"damaged,omitempty"` // the records were lost to damage
}

// Error describes the range and its cause.
func (n Notice) Error() string {
	switch {
	case n.Damaged:
		return fmt.Sprintf("offsets %d to %d of %s/%d were lost to damage", n.Offset, n.LogStartOffset-1, n.Topic, n.Partition)
	case n.RewoundFrom != 0:
		return fmt.Sprintf("%s/%d was rewound: offsets %d to %d were lost after they were read, and new records get them",
			n.Topic, n.Partition, n.Offset, n.RewoundFrom-1)
	}
	return n.Missed.Error()
}

// Unwrap returns the range.
func (n Notice) Unwrap() error { return n.Missed }

// reported is what OnError gets. Programs may compare the error for deleted records with a Missed.
func (n Notice) reported() error {
	if !n.Damaged && n.RewoundFrom == 0 {
		return n.Missed
	}
	return n
}
