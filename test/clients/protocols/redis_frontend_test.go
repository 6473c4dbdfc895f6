//go:build linux && clients

package protocols

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

const apiKey = "key-of-the-protocol-tests"

// TestRedisFrontend covers behaviour that differs from Redis, or that the client libraries do not
// exercise.
func TestRedisFrontend(t *testing.T) {
	host := serve(t, "--api-key", apiKey)
	login := func(t *testing.T) *respConn {
		w := dialRedis(t, host, "2")
		w.expect("+OK", "AUTH", "worker", apiKey)
		return w
	}
	t.Run("password", func(t *testing.T) {
		w := dialRedis(t, host, "2")
		for _, command := range []string{"GET a", "SET a 1 NX", "PING", "INFO", "SUBSCRIBE redisson_lock__channel:{a}", "EVAL 'return 1' 0", "BLPOP lock-signal:a 0"} {
			w.expect("-NOAUTH", splitCommand(command)...)
		}
		w.expect("-WRONGPASS", "AUTH", "wrong")
		w.expect("-WRONGPASS", "HELLO", "3", "AUTH", "default", "wrong")
		w.expect("%[", "HELLO", "3", "AUTH", "default", apiKey)
		w.expect("+PONG", "PING")
		w.expect("+RESET", "RESET")
		w.expect("-NOAUTH", "PING")
	})
	t.Run("client-side caching", func(t *testing.T) { // rueidis requests it when it connects
		w := login(t)
		w.expect("+OK", "CLIENT", "TRACKING", "ON", "OPTIN")
		w.expect("-ERR unknown command 'client|CACHING'", "CLIENT", "CACHING", "YES")
		w.expect("-ERR unknown command 'client|TRACKING'", "CLIENT", "TRACKING", "ON")
	})
	t.Run("many commands at once", func(t *testing.T) {
		w := login(t)
		go func() {
			_, _ = io.WriteString(w.conn, strings.Repeat("SET many 1 NX PX 60000\r\nGET many\r\nDEL many\r\n\r\n", 500))
		}()
		for range 500 {
			if got := w.reply() + w.reply() + w.reply(); got != `+OK"1":1` {
				t.Fatal(got)
			}
		}
	})
	t.Run("malformed input", func(t *testing.T) {
		for sent, want := range map[string]string{
			"*3\r\n$3\r\nSET\r\n:1\r\n":         "-ERR Protocol error: expected '$'",
			"*1\r\n$-5\r\n":                     "-ERR Protocol error: invalid bulk length",
			"*100000000\r\n":                    "-ERR Protocol error: invalid multibulk length",
			strings.Repeat("\x00", 100_000):     "-ERR Protocol error: too big inline request",
			"*1\r\n$4\r\nGET\n\r\n":             "-ERR unknown command",
			"GET a b c\r\n\r\n":                 "-ERR wrong number of arguments for 'get' command",
			"*2\r\n$3\r\nGET\r\n$1\r\n\xff\r\n": "-ERR",
		} {
			w := login(t)
			if _, err := io.WriteString(w.conn, sent); err != nil {
				t.Fatal(err)
			}
			if got := w.reply(); !strings.HasPrefix(got, want) {
				t.Errorf("%.40q: got %s, want %s", sent, got, want)
			}
		}
		w := login(t)
		if _, err := io.WriteString(w.conn, "POST / HTTP/1.1\r\n\r\nDEL a\r\n"); err != nil {
			t.Fatal(err)
		}
		if rest, _ := io.ReadAll(w.in); len(rest) > 0 {
			t.Errorf("an HTTP request got the reply %q, want none", rest)
		}
	})
	t.Run("TTLs", func(t *testing.T) {
		w := login(t)
		w.expect("-ERR invalid expire time: 63072000 seconds exceeds", "SET", "long", "1", "NX", "EX", "63072000") // two years
		w.expect("+OK", "SET", "long", "1", "NX", "PX", "31557600000000")                                          // php-lock's thousand years
		w.expect(":-1", "PTTL", "long")
		w.expect(":1", "DEL", "long")
	})
	t.Run("subscriptions", func(t *testing.T) {
		w := login(t)
		// Redisson fails only the caller of the command that the error names. Others time out.
		w.expect("-ERR SUBSCRIBE refused: this is DoubleDutch", "SUBSCRIBE", "news")
		w.expect("-ERR PSUBSCRIBE refused: this is DoubleDutch", "PSUBSCRIBE", "news*")
		w.expect(`*["subscribe"`, "SUBSCRIBE", "redisson_lock__channel:{a}")
		w.expect(`*["unsubscribe" "news" :1]`, "UNSUBSCRIBE", "news")
		w.expect(`*["unsubscribe" "redisson_lock__channel:{a}" :0]`, "UNSUBSCRIBE", "redisson_lock__channel:{a}")
		if rest, err := io.ReadAll(w.in); err != nil || len(rest) > 0 {
			t.Errorf("got %q and error %v, want the connection to close", rest, err)
		}
	})
	t.Run("other protocols", func(t *testing.T) {
		key := httpGet(t, host, "getLock/shared/600")
		w, redisson := login(t), login(t)
		w.expect("$-1", "SET", "shared", "1", "NX")
		w.expect(`"held with the token `, "GET", "shared")
		w.expect("-LOCKED", "DEL", "shared")
		redisson.expect(":1", "EVAL", redissonLock, "1", "shared", "60000", "me")
		redisson.expect("*[\"subscribe\"", "SUBSCRIBE", "redisson_lock__channel:{shared}")
		httpGet(t, host, "releaseLock/shared/"+key)
		if got := redisson.reply(); got != `*["message" "redisson_lock__channel:{shared}" "0"]` {
			t.Error(got)
		}
		w.expect("$-1", "EVAL", redissonLock, "1", "shared", "60000", "me")
		if got := httpGet(t, host, "getLock/shared"); got != "false" {
			t.Errorf("a lock that Redisson holds was granted: %s", got)
		}
		w.expect(":", "LOCK.TOKEN", "shared", "me")
		w.expect(":1", "DEL", "shared")
	})
}

// LOADING is the only error after which libraries retry.
func TestRedisLoadingDuringStartup(t *testing.T) {
	host := loopback(31)
	members := "n1=" + host + ":7334,n2=" + loopback(32) + ":7334,n3=" + loopback(33) + ":7334"
	start(t, isListening(host, "Redis"), program, "serve", "--name", "n1", "--data-dir", t.TempDir(), "--cluster-listen", host+":7334", "--cluster", members,
		"--listen", addressOf(host, "HTTP"), "--redis-listen", addressOf(host, "Redis"))
	w := dialRedis(t, host, "2")
	for _, command := range []string{"PING", "HELLO 3 AUTH default secret", "AUTH secret", "SET a 1 NX PX 60000", "EVAL 'return 1' 0", "SUBSCRIBE redisson_lock__channel:{a}"} {
		w.expect("-LOADING ", splitCommand(command)...)
	}
}

// httpGet sends a request to the text API.
func httpGet(t *testing.T, host, path string) string {
	t.Helper()
	request, err := http.NewRequest(http.MethodGet, "http://"+net.JoinHostPort(host, ports["HTTP"])+"/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+apiKey)
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reply.Body.Close() }()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// expect runs a command whose reply must start with want.
func (w *respConn) expect(want string, args ...string) {
	w.t.Helper()
	if got := w.do(args...); !strings.HasPrefix(got, want) {
		w.t.Errorf("%.200q: got %s, want %s", args, got, want)
	}
}
