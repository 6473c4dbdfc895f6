package grant

import (
	"testing"
	"unsafe"
)

// Both structs exactly fill a size class of the allocator, so one more byte costs 16 for each lease.
func TestClaimsStayInTheirSizeClass(t *testing.T) {
	if claim, rest := unsafe.Sizeof(Claim{}), unsafe.Sizeof(extra{}); claim > 128 || rest > 144 {
		t.Errorf("a Claim has %d bytes and its extra %d, want at most 128 and 144", claim, rest)
	}
}
