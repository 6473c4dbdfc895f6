package client

import (
	"net/http"
	"testing"
)

// A gateway may respond with status 200 and some JSON.
func TestResponseWithoutAClusterIDDoesNotEraseAKnownOne(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		c.balancer.setCluster(c.balancer.endpoints[1], "other")
		b.injectAt("/v1/cluster/id", fault{response: &fakeResponse{http.StatusOK, map[string]any{"status": "ok"}}})

		_, err := c.TryLock(t.Context(), "x")

		wantErr(t, err, ErrRefused)
	})
}

func TestForgottenClusterIDCountsAgainOnceItIsReported(t *testing.T) {
	b := newBalancer(threeHosts[:2], nil)
	restored, old := b.endpoints[0], b.endpoints[1]
	b.setCluster(restored, "new")
	old.idForgotten = true

	b.setCluster(old, "old")

	if first, _ := b.clusterConflict(restored); first == "" {
		t.Error("a grant is accepted although the old cluster responds")
	}
}
