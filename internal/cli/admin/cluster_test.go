package admin

import (
	"encoding/json"
	"fmt"
	"slices"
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

func TestStatusExplainsTheMaxClusterVersion(t *testing.T) {
	const held = "cluster version 11 is held back, so you can roll back to a release of cluster version 10"
	for _, test := range []struct {
		name   string
		level  uint32
		maxima []uint32 // of n1, n2 and so on, which all support version 11
		want   []string
	}{
		{"unset", 11, []uint32{0, 0}, nil},
		{"held", 10, []uint32{10, 0, 10}, []string{held, "--max-cluster-version is 10 on n1, n3"}},
		{"half finished", 10, []uint32{11, 10}, []string{held, "--max-cluster-version is 10 on n2", "--max-cluster-version is 11 on n1"}},
		{"finished", 11, []uint32{11, 11}, []string{"--max-cluster-version is 11 on n1, n2"}},
		{"too late", 11, []uint32{10}, []string{"--max-cluster-version is 10 on n1, but the cluster version cannot be lowered"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			cluster := ClusterResponse{Level: test.level}
			for i, maximum := range test.maxima {
				member := memberResponse{Name: fmt.Sprint("n", i+1), KnowsLevel: 11, MaxLevel: maximum}
				cluster.Members = append(cluster.Members, member)
			}

			var out strings.Builder
			if err := printCluster(&out, &cluster); err != nil {
				t.Fatal(err)
			}

			summary, _, _ := strings.Cut(out.String(), "\n\n")
			if got := strings.Split(summary, "\n")[1:]; !slices.Equal(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestStatusWarnsOfTwoVoters(t *testing.T) {
	voter := memberResponse{Voter: true, Reachable: true}
	joining := memberResponse{Reachable: true}
	down := memberResponse{Voter: true}

	for name, test := range map[string]struct {
		members []memberResponse
		want    bool
	}{
		"two voters":               {[]memberResponse{voter, voter}, true},
		"one of two nodes is down": {[]memberResponse{voter, down}, true},
		"a single server":          {[]memberResponse{voter}, false},
		"three voters":             {[]memberResponse{voter, voter, voter}, false},
		"a second node is joining": {[]memberResponse{voter, joining}, false},
		"a third node is joining":  {[]memberResponse{voter, voter, joining}, false},
	} {
		var out strings.Builder
		if err := printCluster(&out, &ClusterResponse{Members: test.members}); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(out.String(), "two nodes tolerate no failure or restart; add a third") != test.want {
			t.Errorf("%s: want the warning: %v; got\n%s", name, test.want, &out)
		}
	}
}
