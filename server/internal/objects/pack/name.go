// Package pack defines the shared objects that hold the small log objects of many partitions. It is pure.
// ../logobject/FORMAT.md gives the layout.
//
// A pack is only a container: its members keep their keys and bytes, so moving them changes no chain.
package pack

import (
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
)

const (
	// Root is the directory of a cluster's packs.
	Root       = "packs/"
	nameLayout = "v1 %010d %d %019d %s %06d %s %06d %d %d %s"
)

// Name describes a pack.
type Name struct {
	// Generation exceeds that of the packs that this one replaces. So a listing that misses them finds this one later.
	Generation uint32
	Level      uint8 // how often its members were merged
	Time       int64 // of the upload of its oldest member, in Unix milliseconds
	// First and Last are the lowest and the highest logobject.Dir of its members.
	First, Last         string
	Members, IndexBytes uint32
	Random              string
}

// String returns the key of the pack.
func (n Name) String() string {
	firstTopic, firstPartition := logobject.SplitDir(n.First)
	lastTopic, lastPartition := logobject.SplitDir(n.Last)
	text := fmt.Sprintf(nameLayout, n.Generation, n.Level, n.Time, firstTopic, firstPartition, lastTopic, lastPartition, n.Members, n.IndexBytes, n.Random)
	return Root + strings.ReplaceAll(text, " ", "_")
}

// ParseName accepts only what Name.String returns.
func ParseName(key string) (n Name, ok bool) {
	var firstTopic, lastTopic string
	var firstPartition, lastPartition int32
	_, err := fmt.Sscanf(strings.ReplaceAll(strings.TrimPrefix(key, Root), "_", " "), nameLayout,
		&n.Generation, &n.Level, &n.Time, &firstTopic, &firstPartition, &lastTopic, &lastPartition, &n.Members, &n.IndexBytes, &n.Random)
	n.First, n.Last = logobject.Dir(firstTopic, firstPartition), logobject.Dir(lastTopic, lastPartition)
	foreign := strings.ContainsAny(n.Random, "./~") // such as the temporary file of a copy
	return n, err == nil && !foreign && n.String() == key && n.Members <= MaxMembers && n.IndexBytes > 0 && n.IndexBytes <= maxIndexBytes
}

// Covers reports whether the pack may have objects of a logobject.Dir.
func (n Name) Covers(dir string) bool { return n.First <= dir && dir <= n.Last }

// Info is a pack in a listing.
type Info struct {
	Name
	Key      string
	Size     int64
	Archived bool
}

// Keys returns the keys of packs.
func Keys(packs []Info) (keys []string) {
	for _, p := range packs {
		keys = append(keys, p.Key)
	}
	return keys
}

// Bytes returns the total size of packs.
func Bytes(packs []Info) (n int64) {
	for _, p := range packs {
		n += p.Size
	}
	return n
}
