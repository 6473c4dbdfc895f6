package locktable

// How the lock table is tested:
//
//   - Golden scripts (testdata/*/*.script): the rules of doc.go and grant/doc.go in examples. The comment at the top of a script says the rule.
//   - A model (model*_test.go): the rules again, as naive code, which must give the same answers.
//   - Judges (judge*_test.go): they know only the history, and check the promises of docs/contribute/testing.md that are about the table.
//   - Random commands (random*_test.go): TestRandom drives table, model and judges, with snapshots, and `make search` does so for long.
//     TestRandomDeadlocks has sessions that hold and wait all the time. TestRapid finds short failures.
//   - Every order (explore_test.go): all orders of some 15 moves of two clients with one lock, one task or two locks, 4 to 7 in a row.
//   - Damage (mutate_test.go, fuzz_test.go): damaged snapshots and random command bytes. Fuzz with -fuzzminimizetime=20x: Go's default spends a
//     minute on each interesting input.
//
// A golden script has steps, which begin with ">", and below each the expected answer. Write the expected lines by hand, from the rules: no
// switch accepts what the code says. Each script runs on a table, on one that is written out and read back after every step, and on the model.
// Scripts begin at level 1 unless their directory is about something of version 2.
//
// A random run prints its seed when it fails; LOCKTABLE_SEED=n repeats it. One in eight is of level 1, and half of those are raised on the way.
// Deadlocks are judged by package deadlock, the model and the judge. All three must agree.
//
// Would the tests find a bug? After a change to the rules or to the tests, plant one and see. Here, -overlay leaves the source as it is:
//
//	sed 's/max(l.delay.until, until)/until/' grant/lock.go > /tmp/lock.go
//	echo "{\"Replace\": {\"$PWD/grant/lock.go\": \"/tmp/lock.go\"}}" > /tmp/bug.json
//	go test -short -overlay /tmp/bug.json -run 'TestGolden|TestRandom' .
//
// The golden scripts and TestRandom find most bugs of one line. Only TestRandomDeadlocks finds a refusal whose cycle is not the shortest, and
// only history_test.go past holds that were forgotten and keep their memory. TestRandom and TestRandomDeadlocks find a snapshot that has a lock
// as it became later.
