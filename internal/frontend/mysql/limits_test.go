package mysql

import (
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
