package mysql

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeLimitEndsOnlyAWaitThatOutlastsIt(t *testing.T) {
	const limitedSelect = "SELECT /*+ MAX_EXECUTION_TIME(2000) */ "

	for _, test := range []struct {
		statementTime, statement, want string
		took                           time.Duration
	}{
		{"0", limitedSelect + "GET_LOCK('free', -1)", "1", 0},
		{"0", limitedSelect + "GET_LOCK('held', 1)", "0", time.Second},
		{"0", limitedSelect + "GET_LOCK('held', 3)", "error 3024", 2 * time.Second},
		{"0", limitedSelect + "GET_LOCK('held', -1)", "error 3024", 2 * time.Second},
		{"0", limitedSelect + "SLEEP(3)", "1", 2 * time.Second},
		{"1", limitedSelect + "GET_LOCK('held', -1)", "error 1969", time.Second},
		{"3", limitedSelect + "GET_LOCK('held', -1)", "error", 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			holder := newFixture(t, "ann", utf8mb4)
			holder.expect("SELECT GET_LOCK('held', 0)", "1")
			h := holder.dial()
			h.logIn("bob", utf8mb4)
			h.send(0, append([]byte{comQuery}, "SET max_statement_time = "+test.statementTime...))
			h.packet()
			start := time.Now()

			h.expect(test.statement, test.want)

			if took := time.Since(start).Round(time.Second); took != test.took {
				t.Errorf("%s took %v, want %v", test.statement, took, test.took)
			}
		})
	}
}
