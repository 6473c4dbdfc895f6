package mysql

import (
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// newFixtureWithLongVariable sets @a to the longest value that a variable can have.
func newFixtureWithLongVariable(t *testing.T) *fixture {
	h := newFixture(t, "ann", utf8mb4)
	h.send(0, []byte("\x03SET @a = '"+strings.Repeat("x", maxText)+"'"))
	if response := h.packet(); response[0] != 0 {
		t.Fatalf("SET: %q", response)
	}
	return h
}

func timesA(n int) string { return strings.Repeat("@a,", n-1) + "@a" }

// skipToEOF reads packets up to and including the next EOF.
func (h *fixture) skipToEOF() {
	for b := h.packet(); b[0] != 0xfe || len(b) != 5; b = h.packet() {
		if b[0] == 0xff {
			h.t.Fatalf("got the error %q", b)
		}
	}
}

func (h *fixture) expectTooLarge(statement string) {
	h.t.Helper()
	h.send(0, append([]byte{comQuery}, statement...))
	if got := string(h.packet()); !strings.HasSuffix(got, errResultTooLarge.text) {
		h.t.Fatalf("%.40s: got %.100q, want the error for too large a result", statement, got)
	}
}

func TestResultIsBounded(t *testing.T) {
	const fit = maxResult / maxText
	h := newFixtureWithLongVariable(t)
	h.expectTooLarge("SELECT " + timesA(fit+1))
	h.expectTooLarge("DO " + timesA(fit+1))
	h.expectTooLarge("SELECT CONCAT(" + timesA(fit/2) + ", CONCAT(" + timesA(fit/2+1) + "))")
	h.expect("SELECT 0"+strings.Repeat(" + LENGTH(@a) * 0", 2*fit), "0") // one at a time
	h.send(0, []byte("\x03SELECT "+timesA(fit)))
	h.skipToEOF()
	if row := h.packet(); len(row) < maxResult {
		t.Errorf("got a row of %d bytes, want all %d values", len(row), fit)
	}
	h.skipToEOF()
}

func TestStringsAndVariablesAreBounded(t *testing.T) {
	c := newClient()
	c.variables["a"] = textValue(strings.Repeat("x", maxText))
	expectError := func(statement string, want uint16) {
		t.Helper()
		if _, err := c.evaluate(statement); err == nil || asSQLError(err).number != want {
			t.Errorf("%.40s: got %v, want error %d", statement, err, want)
		}
	}

	expectError("DO CONCAT(@a, 'x')", 1301)
	expectError("SET @a = 'x"+c.variables["a"].s+"'", 1105)

	for i := 1; i < maxVariables; i++ {
		c.variables[strconv.Itoa(i)] = intValue(1)
	}
	expectError("SET @another = 1", 1105)
	if _, err := c.evaluate("SET @a = 1"); err != nil {
		t.Errorf("setting an existing variable: %v", err)
	}
}

func TestNumberOfPreparedStatementsIsBounded(t *testing.T) {
	c := newClient()
	c.prepared = map[uint32]*prepared{}
	for i := range maxPrepared + 1 {
		if err := c.prepare("DO 1"); (err == nil) != (i < maxPrepared) {
			t.Fatalf("statement %d: got error %v", i+1, err)
		}
	}
}

func TestOpenCursorsCountTowardsTheBound(t *testing.T) {
	h := newFixtureWithLongVariable(t)
	h.send(0, append([]byte{comPrepare}, "SELECT "+timesA(maxResult/maxText)...))
	h.skipToEOF()
	for _, end := range [][]byte{{comFetch, 1, 0, 0, 0, 1, 0, 0, 0}, {comClose, 1, 0, 0, 0}} {
		for range 2 { // the second cursor replaces the first
			h.send(0, []byte{comExecute, 1, 0, 0, 0, 1, 1, 0, 0, 0})
			h.skipToEOF()
		}
		h.expectTooLarge("SELECT 'x'")
		if h.send(0, end); end[0] == comFetch {
			h.skipToEOF()
		}
		h.expect("SELECT 'x'", "x")
	}
}

// In quadratic time, each of these would allocate over 100 MiB.
func TestLongLiteralsTakeLinearMemory(t *testing.T) {
	const maxBytes = 50 << 20
	for _, test := range []struct{ expression, want string }{
		{strings.Repeat("'0123456789' ", 5000), "=" + strings.Repeat("0123456789", 5000)},
		{strings.Repeat("9", 250_000), "DECIMAL value is out of range"},
		{"CAST('" + strings.Repeat("9", 250_000) + "' AS UNSIGNED)", "UNSIGNED value is out of range"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got, err := evaluate("SELECT " + test.expression)
		runtime.ReadMemStats(&after)

		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%.30s: got %.60q, want %.60q", test.expression, got, test.want)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > maxBytes {
			t.Errorf("%.30s: allocated %d bytes, want at most %d", test.expression, allocated, maxBytes)
		}
	}
}
