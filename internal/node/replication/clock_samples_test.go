package replication

import "testing"

// The samples are in the order in which the voters have responded.
func TestOneWrongClockIsNoMajorityInAnyOrder(t *testing.T) {
	behind, right, ahead := offsetRange{-91, -90}, offsetRange{0, 1}, offsetRange{90, 91}
	for _, samples := range [][]offsetRange{{right, ahead, behind}, {ahead, behind, right}} {
		if got, ok := majorityOf(samples, 3); !ok || got != right {
			t.Errorf("the majority of %v is %v (ok: %t), want %v", samples, got, ok, right)
		}
	}
}
