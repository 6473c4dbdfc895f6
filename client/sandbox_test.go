package client_test

import (
	"context"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

func TestSandboxFailsWithoutRetries(t *testing.T) {
	for _, c := range []struct {
		call, ip  string
		sandboxed bool
	}{
		{"socket", "192.0.2.1", true},
		{"connect", "127.0.0.1", true},
		{"connect", "192.0.2.1", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			forbid := func(context.Context, string, string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: &net.TCPAddr{IP: net.ParseIP(c.ip)}, Err: os.NewSyscallError(c.call, syscall.EPERM)}
			}
			dd, err := client.New([]string{"http://" + c.ip + ":7333"}, client.WithHTTPClient(&http.Client{Transport: &http.Transport{DialContext: forbid}}))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = dd.Close() }()
			start := time.Now()
			_, err = dd.Lock(t.Context(), "db")
			if err == nil || strings.Contains(err.Error(), "sandbox") != c.sandboxed || (time.Since(start) == 0) != c.sandboxed {
				t.Errorf("%+v: got %v after %v", c, err, time.Since(start))
			}
		})
	}
}
