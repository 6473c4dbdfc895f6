package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// printBeside prints the server CPU per cycle of this source tree and of another binary, which take
// turns. It writes no files.
func printBeside(ctx context.Context, o *options) error {
	binary, err := filepath.Abs(o.beside)
	if err != nil {
		return err
	}
	const other = "other binary, "
	var ours, all []setup
	for _, c := range []struct {
		name       string
		deployment doubledutch
		workloads  []workload
	}{
		{"one node", doubledutch{nodes: 1}, []workload{atLeader("HTTP API", connectHTTP), atLeader("Redis protocol", connectRESP)}},
		{"three nodes without TLS", doubledutch{nodes: 3}, []workload{atLeader("text API at the leader", connectText)}},
		{"three nodes with TLS", production, []workload{overAllNodes("Go client", connectGoClient)}},
	} {
		if wanted(c.name, o.only) {
			s, theirs := setup{c.name, c.deployment.start, c.workloads}, c.deployment
			theirs.binary = binary
			ours, all = append(ours, s), append(all, s, setup{other + c.name, theirs.start, c.workloads})
		}
	}
	return withBinary(ctx, o, func(shared string) error {
		r := &results{}
		r.measureWorkloads(ctx, o, shared, all...)
		fmt.Printf("| Server CPU per cycle | This source tree, µs | %s, µs | Ratio, round by round |\n|---|---|---|---|\n", filepath.Base(binary))
		for _, s := range ours {
			for _, w := range s.workloads {
				a, b := figuresOf(r.workload(s.name, w.name).Runs, serverCPU), figuresOf(r.workload(other+s.name, w.name).Runs, serverCPU)
				fmt.Printf("| %s: %s | %s | %s | %s |\n", s.name, w.name, a.withRange(), b.withRange(), ratiosByRound(a, b).withRange())
			}
		}
		if len(r.Failures) > 0 {
			return errors.New(strings.Join(r.Failures, "; "))
		}
		return ctx.Err()
	})
}
