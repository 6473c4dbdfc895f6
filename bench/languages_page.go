package main

import (
	"fmt"
	"strings"
)

// languagesFile is the name of the saved results.
const languagesFile = "clients.json"

var languageMarks = marks{
	begin: "<!-- bench-clients: written by `make bench SUITE=clients` from here on -->",
	end:   "<!-- bench-clients: end -->",
}

// languageResults holds all figures of a comparison of client libraries.
type languageResults struct {
	Date      string            `json:"date"`
	Version   string            `json:"version"`
	Machine   machine           `json:"machine"`
	Monitor   *monitor          `json:"monitor,omitempty"`
	Seconds   float64           `json:"seconds"` // of each measurement
	Rounds    int               `json:"rounds"`
	Etcd      string            `json:"etcd_version"`
	Redis     string            `json:"redis_version"`
	Languages []*languageResult `json:"languages"`
}

type languageResult struct {
	Language string        `json:"language"`
	Ours     libraryResult `json:"ours"`
	Etcd     libraryResult `json:"etcd"`
	Redis    libraryResult `json:"redis"`
}

// libraryResult holds one run per round.
type libraryResult struct {
	Library string     `json:"library"`
	Runs    []cycleRun `json:"runs"`
}

func clientCPU(r cycleRun) float64 { return r.ClientCPU }

func (r *languageResults) publish(o *options) error {
	return languageMarks.rewrite(o, pagePath, r.summary())
}

// summary returns the generated section of the performance page.
func (r *languageResults) summary() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	p("## Python, TypeScript and Java\n")
	p("Each client is compared with its language's lock libraries for etcd and Redis, with %d workers that share one client. All use TLS. DoubleDutch has three", compared)
	p("nodes and is used at a follower. etcd %s has three nodes and is used at its leader. Redis %s has only one node, with `appendfsync always`.\n", r.Etcd, r.Redis)
	r.Machine.describe(p, r.Version, r.Date)
	r.Monitor.describe(p)
	p("Each figure is DoubleDutch's divided by the other library's: the median of %d alternating rounds of %g s, with the lowest and the highest in parentheses.\n", r.Rounds, r.Seconds)
	p("| Client | Relative to | Cycles/s (higher is better) | Client CPU per cycle (lower is better) |\n|---|---|---|---|")
	for _, l := range r.Languages {
		row := func(system string, theirs libraryResult) {
			ratio := func(figure func(cycleRun) float64) string {
				return ratiosByRound(figuresOf(l.Ours.Runs, figure), figuresOf(theirs.Runs, figure)).withRange()
			}
			p("| %s | %s, with %s | %s | %s |", l.Language, system, theirs.Library, ratio(perSecond), ratio(clientCPU))
		}
		row("etcd", l.Etcd)
		row("Redis", l.Redis)
	}
	return b.String()
}
