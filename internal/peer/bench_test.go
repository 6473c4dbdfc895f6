package peer

import (
	"context"
	"fmt"
	"testing"
)

func BenchmarkCall(b *testing.B) {
	for _, secure := range []bool{false, true} {
		b.Run(fmt.Sprintf("tls=%t", secure), func(b *testing.B) {
			var local, remote []func(*Config)
			if secure {
				files := certs(b, "n1", "n2")
				local, remote = with(withTLS(files["n1"])), with(withTLS(files["n2"]))
			}
			here, there := start(b, "n1", local...), start(b, "n2", remote...)
			request := make([]byte, 200)
			mustCall(b, here, there.Addr(), "warm")
			b.SetParallelism(32) // 64 calls in flight on two CPUs
			b.ReportAllocs()
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if _, err := here.Call(context.Background(), there.Addr(), request); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}
