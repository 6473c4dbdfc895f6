package mysql

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// The counter wraps around after 16 million connections. With the holder's ID, a client would find
// itself to be the holder.
func TestIDOfAnOpenConnectionIsNotAssignedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holder := newFixture(t, "ann", utf8mb4)
		holder.expect("SELECT GET_LOCK('a', 0)", "1")
		holder.frontend.last--

		other := holder.dial()
		other.logIn("bob", utf8mb4)

		if id := holder.query("SELECT CONNECTION_ID()"); id == other.query("SELECT CONNECTION_ID()") {
			t.Errorf("both connections have the ID %s", id)
		}
	})
}

func TestKillIgnoresAnIDWhoseLowBitsMatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holder := newFixture(t, "ann", utf8mb4)
		holder.expect("SELECT GET_LOCK('a', 0)", "1")
		id := int64(holder.client().id)
		other := holder.dial()
		other.logIn("bob", utf8mb4)

		other.expect(fmt.Sprint("KILL ", id+1<<32), "error 1094")
		other.expect(fmt.Sprint("KILL ", id-1<<32), "error 1094")

		other.expect("SELECT IS_FREE_LOCK('a')", "0")
	})
}

func TestKillQueryOfAnIdleConnectionSparesItsNextStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4)
		const queryOnly = 1

		h.frontend.killLocal(binary.BigEndian.AppendUint32([]byte{queryOnly}, h.client().id))

		h.expect("SELECT SLEEP(1)", "0")
	})
}

func TestReentrantLockKeepsItsFencingTokenUntilTheLastRelease(t *testing.T) {
	h := newFixture(t, "ann", utf8mb4)
	h.expect("SELECT GET_LOCK('a', 0) + GET_LOCK(x'61', 0)", "2")
	token := h.query("SELECT LOCK_TOKEN('a')")

	for _, want := range []string{token, "NULL"} {
		h.expect("SELECT RELEASE_LOCK('a')", "1")
		h.expect("SELECT LOCK_TOKEN('a')", want)
	}
}

func TestOnlyTheHolderReleasesALockAndHasItsFencingToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holder := newFixture(t, "ann", utf8mb4)
		holder.expect("SELECT GET_LOCK('a', 0)", "1")
		other := holder.dial()
		other.logIn("bob", utf8mb4)

		other.expect("SELECT RELEASE_LOCK('a')", "0")
		other.expect("SELECT LOCK_TOKEN('a')", "NULL")
		holder.expect("SELECT RELEASE_ALL_LOCKS()", "1")
		holder.expect("SELECT LOCK_TOKEN('a')", "NULL")
	})
}

// A driver would wait for ever for a missing response, and match an extra one to its next request.
func TestCommandGetsOneResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ok, eof = "\x00", "\xfe"
		h := newFixture(t, "ann", utf8mb4)

		for _, test := range []struct {
			request []byte
			want    string // the start of the response
		}{
			{[]byte{comPing}, ok},
			{[]byte{comInitDB, 'a'}, ok},
			{[]byte{comStatistics}, "DoubleDutch"},
			{[]byte{comSetOption, 0, 0}, eof},
			{[]byte{comKill, 0, 0, 0, 0}, errorPacket(1094)},
		} {
			h.send(0, test.request)
			if got := string(h.packet()); !strings.HasPrefix(got, test.want) {
				t.Errorf("%q: got %q, want %q", test.request, got, test.want)
			}
			h.expect("SELECT 7", "7")
		}

		id := h.client().id
		other := h.dial()
		other.logIn("bob", utf8mb4)
		other.send(0, binary.LittleEndian.AppendUint32([]byte{comKill}, id))
		if got := string(other.packet()); !strings.HasPrefix(got, ok) {
			t.Errorf("COM_PROCESS_KILL: got %q, want OK", got)
		}
	})
}

// Applications prefix their lock names with DATABASE().
func TestDatabaseIsTheLastOneSelected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4).dial()
		h.packet() // the greeting
		h.send(1, append(fixedPart(canProtocol41|canConnectWithDB), "ann\x00\x00first\x00"...))
		h.packet()
		h.expect("SELECT DATABASE()", "first")

		for _, step := range []struct {
			command       byte
			payload, want string
		}{
			{comInitDB, "second", "second"},
			{comQuery, "USE third", "third"},
			{comResetAll, "", "third"},
			{comChangeUser, "bob\x00\x00fourth\x00", "fourth"},
		} {
			h.send(0, append([]byte{step.command}, step.payload...))
			h.packet()
			h.expect("SELECT DATABASE()", step.want)
		}
	})
}

// Drivers drop the connection, and with it its locks, if a packet is out of sequence.
func TestEmptyResultIsSentInSequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4)
		h.send(0, append([]byte{comQuery}, "SHOW TABLES"...))

		for i, name := range []string{"the number of columns", "the column", "its EOF", "the EOF of the rows"} {
			var header [4]byte
			_, err := io.ReadFull(h.conn, header[:])
			if err == nil {
				_, err = io.CopyN(io.Discard, h.conn, int64(header[0]))
			}
			if err != nil || int(header[3]) != i+1 {
				t.Fatalf("%s: got the sequence number %d and error %v, want %d", name, header[3], err, i+1)
			}
		}
	})
}

func TestChangeOfUserSetsTheOwnerAndTheCharacterSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const noPassword, noDatabase = 0, 0
		h := newFixture(t, "ann", utf8mb4)

		h.send(0, []byte{comChangeUser, 'b', 0, noPassword, noDatabase, latin1Swedish, 0})
		h.packet()

		h.expect("SELECT CONCAT(CURRENT_USER(), '\xfc\x80')", "b@%\xfc\x80")
	})
}

// Drivers choose by this flag how to escape the lock name that they put into a statement.
func TestStatusSaysWhetherBackslashesEscape(t *testing.T) {
	for mode, want := range map[string]uint16{"NO_BACKSLASH_ESCAPES": statusBackslash, "ANSI": 0} {
		c := newClient()
		if _, err := c.evaluate("SET sql_mode = " + mode); err != nil || c.status()&statusBackslash != want {
			t.Errorf("%s: got status %#x, error %v", mode, c.status(), err)
		}
	}
}

// fixedPart returns the start of a client's response to the greeting.
func fixedPart(flags uint32) []byte {
	return slices.Concat(binary.LittleEndian.AppendUint32(nil, flags), []byte{0, 0, 0, 1, utf8mb4}, make([]byte, 23))
}

func TestMalformedLoginEndsTheConnection(t *testing.T) {
	for name, test := range map[string]struct {
		response []byte
		want     string // the start of the server's last packet, if it sends one
	}{
		"an old protocol":        {append(fixedPart(canSecure), "ann\x00\x00"...), errorPacket(1043)},
		"a short fixed part":     {fixedPart(canProtocol41)[:10], errorPacket(1043)},
		"a short proof":          {append(fixedPart(canProtocol41), "ann\x00\x14x"...), errorPacket(1835)},
		"a long user name":       {append(fixedPart(canProtocol41), strings.Repeat("x", maxUser+1)+"\x00\x00"...), errorPacket(1470)},
		"TLS, which is not used": {fixedPart(canProtocol41 | canTLS), ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newFixture(t, "ann", utf8mb4).dial()
				h.packet() // the greeting

				h.send(1, test.response)

				if test.want != "" {
					if got := string(h.packet()); !strings.HasPrefix(got, test.want) {
						t.Errorf("got %q, want %q", got, test.want)
					}
				}
				h.expectOver()
			})
		})
	}
}

// The server must not allocate what the header announces, nor read the payload as further commands.
func TestOversizedPacketEndsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t, "ann", utf8mb4).dial()
		h.logIn("bob", utf8mb4)

		if _, err := h.conn.Write(binary.LittleEndian.AppendUint32(nil, maxPacket+1)); err != nil {
			t.Fatal(err)
		}

		if got := string(h.packet()); !strings.HasPrefix(got, errorPacket(1153)) {
			t.Errorf("got %q, want error 1153", got)
		}
		h.expectOver()
	})
}

func (h *fixture) expectOver() {
	h.t.Helper()
	synctest.Wait()
	if !h.isOver.Load() {
		h.t.Error("the server still serves the connection")
	}
}
