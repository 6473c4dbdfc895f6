package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// FreeAddresses returns n unused loopback addresses. The ports are below the ephemeral range, so an
// outgoing connection cannot take one before the server listens on it.
func FreeAddresses(n int) []string { return unusedAddresses(n, 20_000, 32_000) }

// ClosedAddresses returns n loopback addresses that refuse connections. Their ports have a range of
// their own, so no server of a concurrent test takes one later.
func ClosedAddresses(n int) []string { return unusedAddresses(n, 32_000, 32_768) }

func unusedAddresses(n, fromPort, toPort int) []string {
	var addresses []string
	for range 1000 + n {
		if len(addresses) == n {
			return addresses
		}
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", fromPort+rand.IntN(toPort-fromPort)))
		if err != nil {
			continue
		}
		defer func() { _ = l.Close() }() // held until the end, to avoid duplicates
		addresses = append(addresses, l.Addr().String())
	}
	panic("no free port found")
}
