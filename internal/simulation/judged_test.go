package simulation

import (
	"fmt"
	"strings"
)

// checkedGuarantees are the guarantees of docs/concepts/guarantees.md that the simulation checks.
var checkedGuarantees = strings.Fields("S1 S2 S3 S4 S5 S6 S7 S8 S9 S10 S11 S12 S13 S14 S15 S16 L1 L2 L3 L4")

// The minimum number of cases that each check judges in a virtual hour of TestSimulation. Each is
// about a quarter of the usual number. The checks that are missing have fewer than 30 cases in an hour.
var minJudgedPerHour = map[string]int{
	"S1: grants": 3000, "S1: grants in a hierarchy": 200,
	"S2: periods of validity": 1000, "S2: periods with permits": 200, "S2: periods in the separate workloads": 600,
	"S3: grants in the log": 3000, "S3: acknowledged grants": 1000,
	"S4: requests without a lease": 400, "S4: broken leases": 20,
	"S5: expiries in cluster time": 500, "S5: expiries in real time": 300, "S5: requests of a holder": 600,
	"S6: expiries in cluster time": 200, "S6: expiries in real time": 150, "S6: requests of a holder": 1000,
	"S7: acknowledged requests": 3500, "S7: acknowledged releases": 800, "S7: entries that another node had applied": 25000,
	"S8: grants while others wait": 400, "S8: waiters that a read has shown": 150,
	"S9: final grants": 1200, "S9: grants to clients that had left": 30,
	"S10: commands that must not repeat": 3000, "S10: repeated grants": 25, "S10: repeated releases in a session": 40,
	"S11: ends of sessions with leases or waiters": 100, "S11: sessions at the end of a run": 200,
	"S12: claims": 150, "S12: ends of attempts": 150, "S12: reads of completed tasks": 40,
	"S13: reads": 2000, "S13: reads of a held lock": 300, "S13: histories": 40,
	"S14: states":                800,
	"S15: acknowledged requests": 3500, "S15: rejected requests": 200, "S15: reported outcomes": 6000,
	"S16: ends of stopping leases": 25, "S16: renewals of stopping leases": 10, "S16: stopping leases in real time": 25,
	"L1: waits":      30,
	"L2: recoveries": 15,
	"L3: expiries":   700,
	"L4: wake-ups":   50, "L4: ends of leases with waiters": 500,
}

// The same for TestWithoutFaults.
var minJudgedWithoutFaultsPerHour = map[string]int{"L1: waits": 1200, "L3: expiries": 500, "L4: wake-ups": 700}

// judgedLines returns, for each guarantee, a line with the number of cases that its checks have
// judged. tools/fault-report reads them.
func judgedLines(all *counters) string {
	all.mu.Lock()
	defer all.mu.Unlock()
	var lines []string
	for _, guarantee := range checkedGuarantees {
		cases := 0
		for what, n := range all.n {
			if strings.HasPrefix(what, guarantee+": ") {
				cases += n
			}
		}
		lines = append(lines, fmt.Sprintf("JUDGED %s %d", guarantee, cases))
	}
	return strings.Join(lines, "\n")
}
