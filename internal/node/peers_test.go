package node_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestBroadcast(t *testing.T) {
	for name, test := range map[string]struct {
		disturb  func(cluster *nodetest.Cluster)
		wantAtN3 string
	}{
		"all members handle it": {func(*nodetest.Cluster) {}, "a b"},
		"a member is down":      {func(cluster *nodetest.Cluster) { cluster.Isolate("addr3", true) }, ""},
		"a member hangs":        {func(cluster *nodetest.Cluster) { cluster.Pause("addr3", true) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := nodetest.OpenTrio(t)
				received := map[string]*[]string{}
				for name, member := range cluster.Nodes {
					messages := new([]string)
					received[name] = messages
					member.HandleTopic("news", func(message []byte) bool {
						*messages = append(*messages, string(message))
						return true
					})
				}
				test.disturb(cluster)

				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				cluster.Nodes["n1"].Broadcast(ctx, "news", [][]byte{[]byte("a"), []byte("b")})

				for name, want := range map[string]string{"n1": "", "n2": "a b", "n3": test.wantAtN3} {
					if got := strings.Join(*received[name], " "); got != want {
						t.Errorf("%s has received %q, want %q", name, got, want)
					}
				}
			})
		})
	}
}
