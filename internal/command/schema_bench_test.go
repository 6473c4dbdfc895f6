package command

import "testing"

// BenchmarkOf measures the version check, which runs twice per proposal: on admission and when its
// entry is built.
func BenchmarkOf(b *testing.B) {
	c := FromAcquire(&Acquire{Name: "a", Key: "01234567890123456789012345678901", Ttl: 1})
	r := FromRelease(&Release{Name: "a"})
	b.ReportAllocs()
	for b.Loop() {
		Current.Of(c)
		Current.Of(r)
	}
}
