// Package simulation runs clusters of three or five nodes in virtual time (testing/synctest). hashicorp/raft and internal/node are real;
// network, disks, clocks, machines and clients are simulated. A seed decides the cluster and its faults. Go schedules the goroutines, so run a
// failing seed several times. There is no code here but tests.
//
//	go test ./internal/simulation                                        # 8 seeds, 2.1 virtual hours
//	go test ./internal/simulation -v -simulate.seed=7 -simulate.minutes=20   # one seed again
//	make simulate HOURS=48 SEED=1000                                     # a long run
//
// -simulate.logs shows the nodes' logs, too; -simulate.timeline prints everything as it comes, for runs that panic.
//
// # Faults
//
//   - Network: partitions (one machine, one direction, a minority, a ring, flapping); messages lost, late, doubled; answers lost.
//   - Processes: killed, one or all; standing still for 0.1 to 20 s; a leader that does while all else is well.
//   - Late leaders: a leader that writes slowly crashes, and the nodes with its newest entries are cut off.
//   - Disks: torn writes; slow, hanging, failing once, full, lost. A node with a lost disk must be refused under its old name.
//   - Clocks: up to 1 % fast or slow.
//   - Members and snapshots: members leave and join; leadership moves; snapshots come every 20 to 200 entries.
//   - Clients: repeat through random nodes, hang up, vanish, renew late, release twice; take locks, sets, slots, permits by weight, rates and tasks; wait in slices; hold
//     one lock and wait for another in opposite orders.
//   - Operators: break holds and settle tasks, perhaps twice; set limits; holders hand over.
//
// # What is judged
//
// book_test.go executes every entry once more when the first node applies it, with the real time. So it knows the truth, to compare with what
// the clients were told. The promises stand in docs/contribute/testing.md.
//
//   - S1, L4: CheckInvariants after each entry; a grant reaches its parked client at once.
//   - S1, S2, S3, S5, S6: the times in which clients believed in their holds, permits and claims, and what they used of rates; tokens; breaks.
//   - S4, S13, S15: porcupine, lock by lock; reads against what clients believed.
//   - S7 to S12: the log: entries, queue, keys, sessions, tasks.
//   - S14: each node's table against the book's, every 48 entries.
//   - L1, L2, L3: waits and expiries against their time; writes through every node 10 s after the last fault.
//   - T16, T19, T22: no process goes on after a failed write; no wiped node is taken for the old one.
//
// A run that saw too little of anything fails. Not simulated: storage's files, internal/peer, HTTP, claims in shared sessions, schedules, asking.
package simulation
