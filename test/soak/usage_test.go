//go:build linux && torture

package soak

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A resource is something that a leak uses up.
type resource string

const (
	goroutines  resource = "goroutines"
	descriptors resource = "descriptors"
	heap        resource = "MiB of live heap"
	disk        resource = "MiB on disk"
	series      resource = "metric series"
)

// tolerances says by how much each resource may grow in the three nodes together.
var tolerances = usage{
	goroutines:  30, // the nodes keep a varying number of connections to each other
	descriptors: 30,
	heap:        6,
	disk:        110, // two WAL segments on each node
	series:      60,  // a rare status code or error has no series until it first occurs
}

// usage is the total of all nodes, which does not depend on which of them is the leader.
type usage map[resource]float64

func (u usage) String() string {
	var parts []string
	for _, r := range slices.Sorted(maps.Keys(u)) {
		parts = append(parts, fmt.Sprintf("%.0f %s", u[r], r))
	}
	return strings.Join(parts, ", ")
}

// leaks describes each resource that has not levelled off. It compares the lowest readings, because
// a snapshot or a connection that is still closing can only raise one.
func leaks(readings []usage) (found []string) {
	third := len(readings) / 3
	middle, last := readings[len(readings)-2*third:len(readings)-third], readings[len(readings)-third:]
	for _, r := range slices.Sorted(maps.Keys(tolerances)) {
		if before, after := lowest(middle, r), lowest(last, r); after > before+tolerances[r] {
			found = append(found, fmt.Sprintf("leak: from %.0f to %.0f %s, but the tolerance is %.0f", before, after, r, tolerances[r]))
		}
	}
	return found
}

func lowest(readings []usage, r resource) float64 {
	low := math.Inf(1)
	for _, u := range readings {
		low = min(low, u[r])
	}
	return low
}

func (c *cluster) usage(t *testing.T) usage {
	t.Helper()
	total := usage{}
	for _, n := range c.nodes {
		live, heapErr := n.liveHeap()
		size, diskErr := n.diskUsage()
		m, err := n.metrics()
		if err := errors.Join(heapErr, diskErr, err); err != nil {
			t.Fatalf("%s: %v", n.name, err)
		}
		total[goroutines] += m["go_goroutines"]
		total[descriptors] += m["process_open_fds"]
		total[heap] += live / (1 << 20)
		total[disk] += size / (1 << 20)
		total[series] += float64(len(m))
	}
	for r, value := range total {
		if value == 0 {
			t.Fatalf("read 0 %s; has a metric been renamed?", r)
		}
	}
	return total
}

// metrics returns the value of each series, by its name and labels.
func (n *node) metrics() (map[string]float64, error) {
	text, err := n.call("GET", "/metrics", "")
	if err != nil {
		return nil, err
	}
	values := map[string]float64{}
	for line := range strings.Lines(text) {
		if name, value, found := strings.CutLast(line, " "); found && line[0] != '#' {
			if values[name], err = strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil {
				return nil, err
			}
		}
	}
	return values, nil
}

// liveHeap returns the bytes that survive a garbage collection at rest. No route starts one, so it
// reads the metrics until their garbage has caused two; the first only ages the sync.Pools. With
// GOGC=100, the next collection is then due at twice the live heap.
func (n *node) liveHeap() (float64, error) {
	const collections = "go_gc_duration_seconds_count"
	first, err := n.metrics()
	for deadline := time.Now().Add(timeout); err == nil && time.Now().Before(deadline); {
		var m map[string]float64
		if m, err = n.metrics(); m[collections] >= first[collections]+2 {
			return m["go_memstats_next_gc_bytes"] / 2, nil
		}
	}
	return 0, errors.Join(errors.New("no garbage collection was observed"), err)
}

// diskUsage returns the bytes in the data directory.
func (n *node) diskUsage() (bytes float64, err error) {
	err = filepath.Walk(n.dataDir, func(_ string, file fs.FileInfo, err error) error {
		if err == nil {
			bytes += float64(file.Size())
		} else if !errors.Is(err, fs.ErrNotExist) { // the server renames and deletes files meanwhile
			return err
		}
		return nil
	})
	return bytes, err
}

func TestOnlyLastingGrowthIsALeak(t *testing.T) {
	for name, tc := range map[string]struct {
		inTolerances []float64
		leaks        bool
	}{
		"level":                      {[]float64{9, 9, 9, 9, 9, 9}, false},
		"growth during the warm-up":  {[]float64{1, 5, 9, 9, 9, 9}, false},
		"a peak in the last round":   {[]float64{9, 9, 9, 9, 9, 20}, false},
		"growth within tolerance":    {[]float64{9, 9, 9, 9, 10, 10}, false},
		"steady growth":              {[]float64{1, 2, 3, 4, 5, 6}, true},
		"growth behind a peak":       {[]float64{1, 2, 3, 20, 5, 6}, true},
		"growth after a high start":  {[]float64{20, 20, 3, 4, 5, 6}, true},
		"rounds that 3 cannot split": {[]float64{9, 9, 9, 11}, true},
	} {
		for r, tolerance := range tolerances {
			var readings []usage
			for _, value := range tc.inTolerances {
				readings = append(readings, usage{r: value * tolerance})
			}
			if found := leaks(readings); (len(found) == 1) != tc.leaks {
				t.Errorf("%s in %s: got %q", name, r, found)
			}
		}
	}
}
