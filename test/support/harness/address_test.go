package harness

import "testing"

// Among this many random ports, two would almost certainly be equal.
func TestFreeAddressesDoesNotRepeatAPortThatNoServerUsesYet(t *testing.T) {
	seen := map[string]bool{}
	for range 400 {
		address := FreeAddresses(1)[0]
		if seen[address] {
			t.Fatalf("got %s twice", address)
		}
		seen[address] = true
	}
}
