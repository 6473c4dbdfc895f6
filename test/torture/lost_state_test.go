//go:build linux && torture

package torture

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

// All nodes are killed, and start from an old copy of their data. Then they lose their data
// altogether. Each time, every new fencing token must exceed all earlier ones (S3).
func TestFencingTokensSpanLossesOfState(t *testing.T) {
	r := newTestRun(t)
	oldCopy := func(data string) string { return data + "-copy" }

	var highest uint64
	for _, phase := range []struct {
		name   string
		change func(data string) error // of each stopped node's data directory
	}{
		{"a restart", func(data string) error {
			_, err := run("cp", "-a", "--sparse=always", data, oldCopy(data))
			return err
		}},
		{"a start from an old copy", func(data string) error {
			return errors.Join(os.RemoveAll(data), os.Rename(oldCopy(data), data))
		}},
		{"the loss of all data", os.RemoveAll},
	} {
		highest = max(highest, slices.Max(r.grantAtAllNodes()))

		r.c.end()
		for _, n := range r.c.nodes {
			if err := phase.change(filepath.Join(n.data, "data")); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.c.start(); err != nil {
			t.Fatal(err)
		}

		tokens := r.grantAtAllNodes()
		if lowest := slices.Min(tokens); lowest <= highest {
			t.Errorf("S3: after %s, the fencing token %d follows %d", phase.name, lowest, highest)
		}
		highest = max(highest, slices.Max(tokens))
	}
}

// grantAtAllNodes acquires new locks through all nodes at once, and returns their fencing tokens.
func (r *testRun) grantAtAllNodes() []uint64 {
	const grantsPerNode = 50
	tokens := make([]uint64, nodeCount*grantsPerNode)

	var clients sync.WaitGroup
	for _, n := range r.c.nodes {
		clients.Go(func() {
			for i := range grantsPerNode {
				var grant struct{ Token uint64 }
				err := eventually(startTimeout, func() error {
					name := fmt.Sprint(n.name, "-", time.Now().UnixNano())
					return n.call(http.MethodPost, "/v1/locks/"+name, `{"ttl":60}`, &grant)
				})
				if err != nil {
					r.t.Error(err)
					return
				}
				tokens[n.index*grantsPerNode+i] = grant.Token
			}
		})
	}
	clients.Wait()
	return tokens
}
