package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"
)

// probe is how long the machine takes for two fixed pieces of work, in microseconds.
type probe struct {
	CPU  float64 `json:"cpu_us"`  // see sortTime
	Sync float64 `json:"sync_us"` // see syncTime
}

// probeMachine takes a probe, with a file in dir. It lasts about a tenth of a second.
func probeMachine(dir string) probe {
	return probe{CPU: sortTime(), Sync: syncTime(dir, 50)}
}

// sortTime returns the median time in which every core sorts a list of its own, in microseconds.
// Unlike a loop of arithmetic, sorting also slows down if a neighbour competes for caches and memory.
func sortTime() float64 {
	var times []float64
	for range 7 {
		begun := time.Now()
		var wg sync.WaitGroup
		for range runtime.NumCPU() {
			wg.Go(sortNumbers)
		}
		wg.Wait()
		times = append(times, float64(time.Since(begun).Microseconds()))
	}
	return median(times)
}

func sortNumbers() {
	random := rand.New(rand.NewPCG(1, 2))
	slices.Sort(random.Perm(1 << 17))
}

// syncTime returns the median time of n attempts to append and sync 4 KiB, in microseconds. It is the
// lower bound on the latency of a durable write.
func syncTime(dir string, n int) float64 {
	f, err := os.Create(filepath.Join(dir, "sync"))
	if err != nil {
		return 0
	}
	defer func() { _ = f.Close() }()
	block := make([]byte, 4096)
	var times []float64
	for range n {
		begun := time.Now()
		if _, err := f.Write(block); err != nil {
			return 0
		}
		if err := f.Sync(); err != nil {
			return 0
		}
		times = append(times, float64(time.Since(begun).Microseconds()))
	}
	return median(times)
}
