package node_test

import (
	"go/build"
	"os"
	"slices"
	"strings"
	"testing"
)

// layers lists, for each subpackage, the packages of this module that it may import.
var layers = map[string]struct{ allowed, why string }{
	"nodeerr":  {"", "every layer returns these errors"},
	"raftutil": {"node/nodeerr peer storage", "to Raft, entries and snapshots are opaque bytes"},
	"journal":  {"node/nodeerr locktable", "it buffers events, wherever they come from"},
	"fsm": {
		"node/nodeerr node/journal node/raftutil backup command locktable locktable/task schedule storage",
		"applying an entry must not depend on the node's role or on the network",
	},
	"cluster": {
		"node/nodeerr node/raftutil command locktable peer storage",
		"it describes the members and carries calls; the layers above act on them",
	},
	"replication": {
		"node/nodeerr node/raftutil node/fsm node/cluster command locktable storage",
		"it knows waiting clients only through an interface, and never changes the members",
	},
	"membership": {
		"node/nodeerr node/raftutil node/fsm node/cluster node/replication command locktable storage",
		"it knows nothing about clients",
	},
	"waiter": {
		"node/nodeerr node/raftutil node/fsm node/cluster node/replication command locktable",
		"waiting works the same with any disk and any set of members",
	},
	"nodetest": {"node node/raftutil node/cluster command locktable storage", "it drives whole nodes"},
}

func TestSubpackagesImportOnlyLowerLayers(t *testing.T) {
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if !entry.IsDir() || entry.Name() == "testdata" {
			continue
		}
		layer, listed := layers[entry.Name()]
		pkg, err := build.ImportDir(entry.Name(), 0)
		if !listed || err != nil {
			t.Errorf("package %s: listed in layers: %v, error: %v", entry.Name(), listed, err)
			continue
		}
		for _, path := range pkg.Imports {
			name, ours := strings.CutPrefix(path, "github.com/doubledutch-lock/doubledutch/internal/")
			if ours && !slices.Contains(strings.Fields(layer.allowed), name) {
				t.Errorf("%s must not import %s: %s", entry.Name(), name, layer.why)
			}
		}
	}
}
