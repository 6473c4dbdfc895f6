package admin

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestUnrecordedAddressFailsTheCheck(t *testing.T) {
	for recorded, isSwap := range map[string]bool{"h:1": true, "h:9": false} {
		var a ClusterResponse
		if err := json.Unmarshal([]byte(`{"leader":"n1","members":[
			{"name":"n1","address":"h:1","recorded_address":"h:8","voter":true,"reachable":true},
			{"name":"n2","address":"h:2","recorded_address":"`+recorded+`","voter":true,"reachable":true}]}`), &a); err != nil {
			t.Fatal(err)
		}
		if err := a.checkHealthy(); err == nil || !strings.Contains(err.Error(), "the new address of n2 is not recorded") {
			t.Errorf("got error %v", err)
		}
		var out strings.Builder
		if err := printCluster(&out, &a); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); !strings.Contains(got, "n1 is at h:1, but the Raft log still has h:8") || strings.Contains(got, "spare address") != isSwap {
			t.Errorf("with n2 recorded at %s, got\n%s", recorded, got)
		}
	}
}
