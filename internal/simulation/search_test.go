package simulation

import (
	"slices"
	"testing"
	"time"
)

// The minimum counts per virtual hour of TestTriggeredFaults.
var minTriggeredPerHour = map[string]int{"fault: triggered faults": 500, "terms": 400}

// TestTriggeredFaults searches for races in replication. It runs one episode of triggered faults
// after another, with few clients, so that an episode costs little.
func TestTriggeredFaults(t *testing.T) {
	all, hours := runSeeds(t, runs{seeds: 40, length: 3 * time.Minute}, runs{seeds: 2, length: 15 * time.Second}, triggeredOptionsOf)
	required := []string{"S14: backups", "clock readings of another term"}
	for _, kind := range triggerEvents {
		required = append(required, "triggered at "+string(kind.value))
	}
	for _, a := range slices.Concat(openingActions, laterActions) {
		required = append(required, "triggered: "+a.value.name)
	}
	checkCoverage(t, all, hours, minTriggeredPerHour, required)
	checkOverlapCoverage(t, all)
}

func triggeredOptionsOf(seed uint64, length time.Duration) options {
	o := optionsOf(seed, length)
	o.clients, o.workloads, o.faults, o.nemesis = 2, nil, nil, (*world).runEpisodes
	// The timing and the cluster size depend on seed % 4, so every combination occurs.
	switch seed % 3 {
	case 0: // a follower that misses a few entries needs a snapshot
		o.snapshotEntries, o.trailing = 5, 1
	case 1: // the final backups replay the whole run
		o.snapshotEntries = 1 << 30
	}
	return o
}

// runEpisodes runs episodes until the simulation ends. The cluster must recover from each (L2).
func (w *world) runEpisodes() {
	for time.Now().Before(w.end) && !w.hasFailed() {
		w.triggeredFaults()
		w.settle()
	}
}
