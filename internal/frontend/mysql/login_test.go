package mysql

import (
	"crypto/sha1"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// proofOf returns what a driver sends for the password. It does not use the server's hashes.
func proofOf(plugin, password string, challenge []byte) []byte {
	switch {
	case password == "":
		return nil
	case plugin == nativePlugin:
		once := sha1.Sum([]byte(password))
		twice := sha1.Sum(once[:])
		mask := sha1.Sum(slices.Concat(challenge, twice[:]))
		subtle.XORBytes(once[:], once[:], mask[:])
		return once[:]
	case plugin == sha2Plugin:
		once := sha256.Sum256([]byte(password))
		twice := sha256.Sum256(once[:])
		mask := sha256.Sum256(slices.Concat(twice[:], challenge))
		subtle.XORBytes(once[:], once[:], mask[:])
		return once[:]
	}
	return []byte(password + "\x00") // mysql_clear_password
}

// A login is a connection that authenticates as a driver does.
type login struct {
	*fixture
	plugin    string
	challenge []byte
}

// startLogin opens another connection, and reads the server's greeting.
func (h *fixture) startLogin(plugin string) *login {
	l := &login{fixture: h.dial(), plugin: plugin}
	_, afterVersion, _ := strings.Cut(string(l.packet()), "\x00")
	l.challenge = []byte(afterVersion[4:12] + afterVersion[31:43])
	return l
}

// handshake responds to the greeting, and reports whether the server accepts the password.
func (l *login) handshake(password string) bool {
	proof := proofOf(l.plugin, password, l.challenge)
	b := binary.LittleEndian.AppendUint32(nil, canProtocol41|canSecure|canPlugin)
	b = append(append(b, 0, 0, 0, 1, utf8mb4), make([]byte, 23)...)
	l.send(1, slices.Concat(b, []byte{'a', 0, byte(len(proof))}, proof, []byte(l.plugin+"\x00")))
	return l.finish(3, password)
}

// relogin is like handshake for COM_CHANGE_USER.
func (l *login) relogin(password string) bool {
	proof := proofOf(l.plugin, password, l.challenge)
	const noDatabase = 0
	l.send(0, slices.Concat(
		[]byte{comChangeUser, 'a', 0, byte(len(proof))}, proof, []byte{noDatabase, utf8mb4, 0}, []byte(l.plugin+"\x00")))
	return l.finish(2, password)
}

// finish reads the verdict. If the server first asks for another proof, that gets the sequence number.
func (l *login) finish(sequence byte, password string) (isAccepted bool) {
	l.t.Helper()
	const ok, moreData, authSwitch, accessDenied = 0, 1, 0xfe, "\xff\x15\x04#28000"

	response := l.packet()
	if response[0] == authSwitch {
		plugin, challenge, _ := strings.Cut(string(response[1:]), "\x00")
		l.challenge = []byte(strings.TrimSuffix(challenge, "\x00"))
		l.send(sequence, proofOf(plugin, password, l.challenge))
		response = l.packet()
	}
	if response[0] == moreData {
		response = l.packet()
	}

	if response[0] != ok && !strings.HasPrefix(string(response), accessDenied) {
		l.t.Fatalf("got the response %q, want a success or error 1045", response)
	}
	return response[0] == ok
}

func TestEachLoginMethodChecksThePassword(t *testing.T) {
	const apiKey, accessToken = "the-api-key", "the-access-token"
	passwords := map[string]bool{apiKey: true, accessToken: true, "a-wrong-password": false, "": false}

	// The server switches a client from the last plugin to one that it supports.
	for _, plugin := range []string{nativePlugin, sha2Plugin, "mysql_clear_password"} {
		t.Run(plugin, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newFixture(t, "ann", utf8mb4)
				h.svc.SetAPIKey(apiKey)
				hashes := auth.HashKey(accessToken)
				token := &command.AccessToken{Name: "web", Sha256: hashes.SHA256[:], Sha1Twice: hashes.SHA1Twice[:], Rights: []string{"lock:*"}}
				if _, err := h.node.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: token})); err != nil {
					t.Fatal(err)
				}

				for password, want := range passwords {
					fresh := h.startLogin(plugin)
					fresh.expectVerdict("login", password, fresh.handshake(password), want)

					open := h.startLogin(plugin)
					open.expectVerdict("login", apiKey, open.handshake(apiKey), true)
					open.expectVerdict("change of user", password, open.relogin(password), want)
				}
			})
		})
	}
}

// expectVerdict also checks that the connection serves an accepted client, and no other.
func (l *login) expectVerdict(step, password string, isAccepted, want bool) {
	l.t.Helper()
	synctest.Wait()
	if isServed := !l.isOver.Load(); isAccepted != want || isServed != want {
		l.t.Fatalf("%s with the password %q: accepted: %t, served: %t, want %t", step, password, isAccepted, isServed, want)
	}
}

// With a challenge that recurs, anyone who has seen one login could replay its proof.
func TestEachChallengeIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const apiKey = "the-api-key"
		h := newFixture(t, "ann", utf8mb4)
		h.svc.SetAPIKey(apiKey)

		seen := map[string]bool{}
		for range 2 {
			l := h.startLogin("mysql_clear_password")
			seen[string(l.challenge)] = true
			l.handshake(apiKey) // the server switches to another plugin
			seen[string(l.challenge)] = true
		}

		if len(seen) != 4 {
			t.Errorf("got %d different challenges in two greetings and two switches", len(seen))
		}
	})
}

func TestCertificateDoesNotMakeUpForAWrongPassword(t *testing.T) {
	for password, want := range map[string]bool{"": true, "a-wrong-password": false} {
		synctest.Test(t, func(t *testing.T) {
			h := newFixture(t, "ann", utf8mb4)
			_ = h.conn.Close() // so that h.client returns the next connection
			synctest.Wait()
			h.svc.SetAPIKey("the-api-key")
			caller, err := h.svc.Identify("the-api-key")
			if err != nil {
				t.Fatal(err)
			}

			l := h.startLogin(nativePlugin)
			h.client().conn.SetCaller(caller) // as the listener does for a certificate

			l.expectVerdict("login", password, l.handshake(password), want)
		})
	}
}
