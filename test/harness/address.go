package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// FreeAddresses returns n addresses of this machine for servers that are yet to start. They are below the ports that outgoing connections get,
// any of which might take one meanwhile.
func FreeAddresses(n int) []string {
	var addresses []string
	for range 1000 + n {
		if len(addresses) == n {
			return addresses
		}
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 20_000+rand.IntN(12_000)))
		if err != nil {
			continue
		}
		defer func() { _ = l.Close() }() // not sooner, or it might be found twice
		addresses = append(addresses, l.Addr().String())
	}
	panic("no address is free")
}
