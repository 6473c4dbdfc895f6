package terraform_test

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/audit"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// A run that finds the lock held receives a public ID. Unlocking with that ID requires the break
// permission and is audited.
func TestForceUnlockIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := servertest.StartAudited(t)
		a.PutToken(servertest.NewToken("runs", "canary-token-of-runs", "lock:*"))
		as := func(secret string) []string {
			return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("x:"+secret))}
		}
		up := servertest.FencingToken(a.Do("LOCK", "/terraform/prod", `{"ID":"canary-value-1"}`, as("canary-token-of-runs")...).JSON(t))
		held := a.Do("LOCK", "/terraform/prod", `{"ID":"canary-value-2"}`, as("canary-token-of-runs")...)
		if held.Status != http.StatusConflict {
			t.Fatalf("%d %s", held.Status, held.Body)
		}
		public, err := json.Marshal(map[string]any{"ID": held.JSON(t)["ID"]})
		if err != nil {
			t.Fatal(err)
		}
		a.Want(403, "*", "UNLOCK", "/terraform/prod", string(public), as("canary-token-of-runs")...)
		line := audit.Line{
			Action: "break", Name: "prod", Detail: "tokens up to " + up, Who: "token runs", Owner: "terraform force-unlock",
			Reason: "forced open by the ID that Terraform shows", Protocol: "terraform", Outcome: "refused", Code: "forbidden",
		}
		a.WantLastLine(line)
		a.Want(200, "", "UNLOCK", "/terraform/prod", string(public), as(servertest.OpsSecret)...)
		line.Who, line.Outcome, line.Code, line.Holds = "token ops", "done", "", 1
		a.WantLastLine(line)
	})
}

// Force-unlock requires the break permission, but not the lock permission.
func TestForceUnlockRequiresBreakPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("admin", "admin")
		srv.AddToken("help", "break:prod")
		srv.AddToken("job", "lock:prod")
		srv.OK("POST", "/v1/locks/prod", "{}", servertest.Bearer("admin")...)
		for _, try := range []struct {
			who    string
			status int
		}{{"job", 403}, {"help", 200}} {
			if a := srv.Do("DELETE", "/terraform/prod?force=true", "", servertest.Bearer(try.who)...); a.Status != try.status {
				t.Errorf("%s: %d %s", try.who, a.Status, a.Body)
			}
		}
	})
}
