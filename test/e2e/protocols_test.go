//go:build linux

package e2e

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// Each protocol is reachable in the real binary, and sees the locks of the others. test/clients/protocols has
// the tests with real client libraries.
func TestEveryProtocolSharesTheLocks(t *testing.T) {
	t.Parallel()
	at := harness.FreeAddresses(2)
	s := start(t, options{args: []string{"--redis-listen", at[0], "--mysql-listen", at[1], "--terraform"}})
	redis, mysql := dialRaw(t, at[0]), dialRaw(t, at[1])
	mysql.logIn()
	for protocol, tryLock := range map[string]func(name string) bool{
		"classic": func(name string) bool {
			return strings.Contains(s.get("/getlock?timeout=0&lockname="+name).body, `"lockacquired":true`)
		},
		"Redis": func(name string) bool {
			redis.send("SET " + name + " mine NX PX 600000\r\n")
			return redis.line() == "+OK"
		},
		"MySQL": func(name string) bool { return mysql.selectValue("SELECT GET_LOCK('"+name+"', 0)") == "1" },
		"Terraform": func(name string) bool {
			return s.do(t.Context(), "LOCK", "/terraform/"+name, `{"ID":"7c9e6679","Who":"ann"}`).status == http.StatusOK
		},
	} {
		held, free := strings.ToLower(protocol)+"-held", strings.ToLower(protocol)+"-free"
		s.acquire(held, request{TTL: 600})
		if tryLock(held) {
			t.Errorf("%s acquired a lock that is held", protocol)
		}
		if !tryLock(free) || !s.show(free).Held {
			t.Errorf("%s did not acquire a free lock", protocol)
		}
	}
}

// rawConn speaks just enough of the Redis and MySQL protocols.
type rawConn struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func dialRaw(t *testing.T, address string) *rawConn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(startWithin))
	return &rawConn{t, conn, bufio.NewReader(conn)}
}

func (c *rawConn) send(data string) {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, data); err != nil {
		c.t.Fatal(err)
	}
}

func (c *rawConn) line() string {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

func (c *rawConn) sendPacket(sequence byte, payload string) {
	c.t.Helper()
	c.send(string([]byte{byte(len(payload)), 0, 0, sequence}) + payload)
}

func (c *rawConn) packet() []byte {
	c.t.Helper()
	var header uint32
	err := binary.Read(c.in, binary.LittleEndian, &header)
	payload := make([]byte, header&0xffffff)
	if err == nil {
		_, err = io.ReadFull(c.in, payload)
	}
	if err != nil || payload[0] == 0xff {
		c.t.Fatalf("got the packet %q and the error %v", payload, err)
	}
	return payload
}

func (c *rawConn) logIn() {
	c.t.Helper()
	const capabilities, maxPacket, utf8mb4 = "\x00\x82\x00\x00", "\x00\x00\x00\x01", "\x2d"
	c.packet() // the greeting
	c.sendPacket(1, capabilities+maxPacket+utf8mb4+strings.Repeat("\x00", 23)+"app\x00\x00")
	c.packet()
}

// selectValue runs a statement that selects one short value.
func (c *rawConn) selectValue(statement string) string {
	c.t.Helper()
	c.sendPacket(0, "\x03"+statement)
	// The column count, the column definition, EOF, the row and another EOF.
	_, _, _, row, _ := c.packet(), c.packet(), c.packet(), c.packet(), c.packet()
	return string(row[1:])
}
