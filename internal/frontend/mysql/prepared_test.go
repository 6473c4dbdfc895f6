package mysql

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// execute runs the connection's first prepared statement, which selects one value, and returns its
// row or the error packet. parameters starts with the bitmap of the NULLs.
func (h *fixture) execute(parameters string) string {
	h.t.Helper()
	const noCursor = 0
	h.send(0, slices.Concat([]byte{comExecute, 1, 0, 0, 0, noCursor, 1, 0, 0, 0}, []byte(parameters)))
	if first := h.packet(); first[0] == 0xff {
		return string(first[:3])
	}

	h.skipToEOF() // the column definition
	row := h.packet()
	h.skipToEOF()
	return string(row)
}

func errorPacket(number uint16) string {
	return string(binary.LittleEndian.AppendUint16([]byte{0xff}, number))
}

func TestPreparedStatementLocksTheNameInItsParameters(t *testing.T) {
	const (
		noNull, firstIsNull = "\x00", "\x01"
		newTypes            = "\x01\xfd\x00\x01\x00" // a VARCHAR and a TINYINT
		sameTypes           = "\x00"
		timeout             = "\x00"
		one                 = "\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00" // a row with the BIGINT 1
	)
	h := newFixture(t, "ann", utf8mb4)
	if got := h.execute(""); got != errorPacket(1243) {
		t.Errorf("before the statement was prepared: got %q", got)
	}
	h.send(0, append([]byte{comPrepare}, "SELECT GET_LOCK(?, ?)"...))
	h.skipToEOF() // the parameters
	h.skipToEOF() // the column

	for _, step := range []struct{ name, parameters, want string }{
		{"no parameters", "", errorPacket(1835)},
		{"no types", noNull + sameTypes + "\x01x" + timeout, errorPacket(1835)},
		{"first execution", noNull + newTypes + "\x01a" + timeout, one},
		{"second execution", noNull + sameTypes + "\x01b" + timeout, one},
		{"NULL", firstIsNull + sameTypes + timeout, errorPacket(3057)},
		{"truncated", noNull + sameTypes + "\x01x", errorPacket(1835)},
	} {
		if got := h.execute(step.parameters); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}

	h.send(0, []byte{comLongData, 1, 0, 0, 0, 0, 0, 'y'})
	if got := h.execute(noNull + sameTypes + "\x01x" + timeout); got != errorPacket(1235) {
		t.Errorf("after long data: got %q", got)
	}
	h.expect("SELECT CONCAT(IS_FREE_LOCK('a'), IS_FREE_LOCK('b'), IS_FREE_LOCK('x'))", "001")
	h.expect("SELECT GET_LOCK(?, 0)", "error 1064")
}

// A row in the binary protocol has no separators, so one wrong value also shifts the following ones.
func TestCursorReturnsItsRowInTheBinaryProtocol(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			withCursor  = 1
			firstIsNull = "\x00\x04" // the bitmap starts at its third bit
			one         = "\x01\x00\x00\x00\x00\x00\x00\x00"
		)
		h := newFixture(t, "ann", utf8mb4)
		h.send(0, append([]byte{comPrepare}, "SELECT IS_USED_LOCK('a'), CAST(1 AS UNSIGNED), IFNULL(GET_LOCK('a', 0), ?)"...))
		h.packet() // the statement's ID
		if got := string(h.packet()); !strings.HasPrefix(got, "\x03def") {
			t.Fatalf("got %q, want the definition of the parameter", got)
		}
		h.skipToEOF()
		h.skipToEOF() // the columns
		h.send(0, []byte{comExecute, 1, 0, 0, 0, withCursor, 1, 0, 0, 0, 0, 1, typeTiny, 0, 0})
		h.skipToEOF()

		h.send(0, []byte{comFetch, 1, 0, 0, 0, 2, 0, 0, 0})

		if got, want := string(h.packet()), firstIsNull+one+one; got != want {
			t.Fatalf("got the row %q, want %q", got, want)
		}
		if eof := h.packet(); eof[3]&statusLastRow == 0 {
			t.Errorf("got %q, want the flag for the last row", eof)
		}
	})
}

func TestMisusedPreparedStatementIsAnError(t *testing.T) {
	c := newClient()
	c.prepared = map[uint32]*prepared{}
	if err := c.prepare("DO ?" + strings.Repeat(", ?", 99)); err != nil {
		t.Fatal(err)
	}

	for name, test := range map[string]struct {
		request []byte
		want    uint16
	}{
		"a fetch without a cursor":    {[]byte{comFetch, 1, 0, 0, 0, 1, 0, 0, 0}, 1421},
		"a fetch without a statement": {[]byte{comFetch, 2, 0, 0, 0, 1, 0, 0, 0}, 1421},
		"a short bitmap of NULLs":     {[]byte{comExecute, 1, 0, 0, 0, 0, 1, 0, 0, 0, 0}, 1835},
	} {
		if err := c.dispatch(test.request[0], test.request[1:]); err == nil || asSQLError(err).number != test.want {
			t.Errorf("%s: got %v, want error %d", name, err, test.want)
		}
	}
}
