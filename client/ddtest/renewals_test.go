package ddtest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

const (
	lockElement    = `{"lock":"a/b","key":"` + keyA + `"}`
	taskElement    = `{"task":"t","key":"` + keyB + `"}`
	sessionID      = "CCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCC"
	sessionElement = `{"session":"` + sessionID + `"}`
)

// withThreeLeases runs a test with a server that can renew the three elements.
func withThreeLeases(t *testing.T, test func(*testing.T, *ddtest.Server)) {
	synctest.Test(t, func(t *testing.T) {
		s := ddtest.Start(t, ddtest.InMemory())
		want(t, acquire(t, s, "a%2Fb", body), 200, "")
		want(t, must(t, s, "POST", "/v1/tasks/t", `{"key":"`+keyB+`"}`), 200, "")
		want(t, must(t, s, "POST", "/v1/sessions", `{"id":"`+sessionID+`"}`), 200, "")
		test(t, s)
	})
}

// wantRenewed sends POST /v1/renew, and checks its status and each result's status.
func wantRenewed(t *testing.T, s *ddtest.Server, statuses string, elements ...string) {
	t.Helper()
	request := strings.NewReader(`{"renewals":[` + strings.Join(elements, ",") + `]}`)
	response, err := s.HTTPClient().Post(s.URL()+"/v1/renew", "application/json", request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	var decoded struct{ Results []struct{ Status int } }
	if err := json.NewDecoder(response.Body).Decode(&decoded); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(response.StatusCode, decoded.Results); got != statuses {
		t.Errorf("got %s, want %s", got, statuses)
	}
}

func TestFaultForAllRenewalsHitsTheWholeRequest(t *testing.T) {
	withThreeLeases(t, func(t *testing.T, s *ddtest.Server) {
		s.Next(ddtest.Renew).Refuse(429, "overloaded")

		wantRenewed(t, s, "429 []", lockElement, taskElement, sessionElement)
		wantRenewed(t, s, "200 [{200} {200} {200}]", lockElement, taskElement, sessionElement)
	})
}

func TestFaultForOneRenewalSparesTheOthers(t *testing.T) {
	for name, test := range map[string]struct{ element, statuses string }{
		"a/b":     {lockElement, "200 [{503} {200} {200}]"},
		"t":       {taskElement, "200 [{200} {503} {200}]"},
		sessionID: {sessionElement, "200 [{200} {200} {503}]"},
	} {
		withThreeLeases(t, func(t *testing.T, s *ddtest.Server) {
			fault := s.Next(ddtest.Renew.Of(name)).Refuse(429, "overloaded")

			wantRenewed(t, s, test.statuses, lockElement, taskElement, sessionElement)
			if fault.Count() != 0 {
				t.Errorf("%s: the shared request has triggered the fault", name)
			}
			wantRenewed(t, s, "429 []", test.element)
			wantRenewed(t, s, "200 [{200}]", test.element)
		})
	}
}

func TestRenewalDoesNotEscapeItsFaultBehindAnother(t *testing.T) {
	withThreeLeases(t, func(t *testing.T, s *ddtest.Server) {
		s.Every(ddtest.Renew.Of("a/b")).Lose()
		s.Every(ddtest.Renew.Of("t")).Refuse(429, "overloaded")

		wantRenewed(t, s, "200 [{503} {200} {503}]", lockElement, sessionElement, taskElement)
		wantRenewed(t, s, "429 []", lockElement, taskElement)
	})
}

func TestFaultForTwoRenewalsSparesTheThird(t *testing.T) {
	withThreeLeases(t, func(t *testing.T, s *ddtest.Server) {
		lock, task := ddtest.Renew.Of("a/b"), ddtest.Renew.Of("t")
		s.Next(func(r *http.Request) bool { return lock(r) || task(r) }).Refuse(429, "overloaded")

		wantRenewed(t, s, "200 [{503} {200} {503}]", lockElement, sessionElement, taskElement)
		wantRenewed(t, s, "429 []", lockElement, taskElement)
	})
}
