package main

import "fmt"

// ratio compares two throughputs of a run.
type ratio struct {
	name         string
	ours, theirs figures
}

func (r *results) ratios() []ratio {
	cycles := func(system string) figures { return r.system(system).cycles(compared, perSecond) }
	handoffs := func(system string) figures { return r.system(system).handoffRates() }
	client := func(name string) figures { return figuresOf(r.clientRuns(name), perSecond) }
	return []ratio{
		{"Cycles/s, relative to etcd", cycles(productionName), cycles(etcdName)},
		{"Cycles/s, relative to etcd at its leader", cycles(productionName), cycles(etcdLeaderName)},
		{"Hand-offs/s, relative to etcd", handoffs(productionName), handoffs(etcdName)},
		{"Hand-offs/s, relative to etcd at its leader", handoffs(productionName), handoffs(etcdLeaderName)},
		{"Cycles/s, relative to DoubleDutch without TLS", cycles(productionName), cycles(withoutTLSName)},
		{
			fmt.Sprintf("Cycles/s of one Go client with %d goroutines, relative to %d", manyCallers, compared),
			client(sharedGoName(manyCallers)), client(sharedGoName(compared)),
		},
		{"Cycles/s of Python with asyncio, relative to threads", client(asyncioName), client(pythonName)},
	}
}

// ratiosTable lists the ratios that the run has measured.
func (r *results) ratiosTable(p printer) {
	p("### Ratios\n")
	p("DoubleDutch on three nodes with TLS, compared round by round.\n")
	p("| Throughput | Ratio |\n|---|---|")
	for _, row := range r.ratios() {
		if ratios := ratiosByRound(row.ours, row.theirs); len(ratios) > 0 {
			p("| %s | %s |", row.name, ratios.withRange())
		}
	}
	p("")
}

// ratiosByRound divides the figures of each round. That cancels slow changes in the speed of the
// machine.
func ratiosByRound(ours, theirs figures) (ratios figures) {
	for round := range min(len(ours), len(theirs)) {
		if theirs[round] > 0 {
			ratios = append(ratios, ours[round]/theirs[round])
		}
	}
	return ratios
}
