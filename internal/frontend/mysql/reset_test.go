package mysql

import (
	"testing"
	"testing/synctest"
)

// A pool resets a connection before it lends it again. The connection itself forgets its locks even if
// they stay held, so only another one can tell.
func TestWhichResetsFreeTheLocksForAnotherConnection(t *testing.T) {
	for name, test := range map[string]struct {
		request []byte
		want    string // from GET_LOCK
	}{
		"COM_RESET_CONNECTION": {[]byte{comResetAll}, "1"},
		"COM_CHANGE_USER":      {[]byte{comChangeUser, 'a', 0, 0, 0}, "1"},
		"COM_STMT_RESET":       {[]byte{comReset, 1, 0, 0, 0}, "0"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				holder := newFixture(t, "ann", utf8mb4)
				other := holder.dial()
				other.logIn("bob", utf8mb4)
				holder.expect("SELECT GET_LOCK('once', 0) + GET_LOCK('twice', 0) + GET_LOCK('twice', 0)", "3")

				holder.send(0, test.request)
				if response := holder.packet(); response[0] != 0 {
					t.Fatalf("got the response %q", response)
				}

				other.expect("SELECT GET_LOCK('once', 0)", test.want)
				other.expect("SELECT GET_LOCK('twice', 0)", test.want)
			})
		})
	}
}
