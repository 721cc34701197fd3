package tidy

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// An area is a range of layers with a common purpose. A layer is a list of folders, separated by spaces.
type area struct {
	name, purpose string
	layers        []string
}

// areas is the one order of the module's code, highest first. A package belongs to the nearest listed folder
// that contains it, and imports only packages of that folder and of lower layers.
// After a change, run "make docs".
var areas = []area{
	{"Tests", "test code, and the paths that it had in earlier releases", []string{
		"server/chaos server/servertest server/sim",
		"test",
	}},
	{"Process", "the commands, and the assembly of a node", []string{
		"server/chronik",
		"server/node",
	}},
	{"Adapters", "HTTP, the Kafka protocol, the console and the manual", []string{
		"api kafka web",
	}},
	{"Features", "services on top of the broker, and what they share", []string{
		"server/internal/apply server/internal/backup",
		"server/backup server/internal/mirror server/internal/schedule server/queue/push",
		"server/schema",
		"server/coordinator server/queue server/transactions",
		"server/internal/route",
		"server/security server/shard",
	}},
	{"Broker", "appends, reads, routing to leaders and administration", []string{
		"server",
		"server/internal/broker",
		"server/cluster server/internal/metadata",
	}},
	{"Replicas", "the partitions on a node, and their traffic between nodes", []string{
		"server/controller server/forward server/internal/domain server/replication",
		"server/replica",
	}},
	{"Libraries", "clients, settings and I/O that need no broker", []string{
		"server/client server/config server/internal/clustertime server/loadgen server/oidc server/secret server/telemetry",
		"server/firstbyte server/http1 server/internal/egress server/internal/keyindex server/internal/objects server/peer",
	}},
	{"Rules", "state machines, definitions and parsers", []string{
		"server/internal/election server/internal/spec server/queue/staterecord server/search server/when",
		"server/auth server/group server/partition server/queue/internal/delivery server/topicconfig server/txn",
	}},
	{"Base", "small utilities, and the manual's files at the root (.)", []string{
		"server/internal/base",
		"server/jsonscan .",
	}},
	{"Logs", "replicated metadata, and partition logs on disk", []string{
		"raft",
		"storage",
	}},
}

// layerOf returns the number of each listed folder's layer. The lowest layer is 1.
var layerOf = func() map[string]int {
	numbers, n := map[string]int{}, 0
	for _, a := range slices.Backward(areas) {
		for _, layer := range slices.Backward(a.layers) {
			n++
			for folder := range strings.FieldsSeq(layer) {
				numbers[folder] = n
			}
		}
	}
	return numbers
}()

// folderOf returns the listed folder that a package belongs to, or "". "server" stands only for that
// package, so that a new folder in it gets no layer by default.
func folderOf(dir string) string {
	if dir == "." {
		return dir
	}
	for folder := dir; folder != "."; folder = path.Dir(folder) {
		if layerOf[folder] > 0 && (folder != "server" || dir == folder) {
			return folder
		}
	}
	return ""
}

// The test reads the source, not the output of "go list", so that it also covers the files for other systems.
func TestImportsGoToLowerLayers(t *testing.T) {
	unused := maps.Clone(layerOf)
	for _, s := range sources(t) {
		from := folderOf(s.dir())
		delete(unused, from)
		if from == "" || s.test() { // TestArrows reports a package without a layer
			continue
		}
		for _, imported := range s.imports() {
			if to := folderOf(imported); to != from && layerOf[to] >= layerOf[from] {
				t.Errorf("%s must not import %s: %s is in layer %d, and %s in layer %d (see server/README.md)",
					s.path, imported, from, layerOf[from], to, layerOf[to])
			}
		}
	}
	for folder := range unused {
		t.Errorf("%s has no Go files: remove it from areas", folder)
	}
}
