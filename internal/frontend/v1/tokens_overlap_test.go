package v1_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// rotation is an access token with all the secrets that it has had, oldest first.
type rotation struct {
	*testing.T
	srv     *servertest.Audited
	admin   []string
	secrets []string
}

const rotatedToken = "/v1/tokens/app"

func withRotation(t *testing.T, test func(t *testing.T, r *rotation)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rotation{T: t, srv: servertest.StartAudited(t), admin: bearer(servertest.CanaryAPIKey)}
		r.secrets = []string{createToken(r.srv.Server, "app", `"rights":["lock:*"]`, r.admin)}
		test(t, r)
	})
}

func (r *rotation) rotate(body string) map[string]any {
	r.Helper()
	response := r.srv.OK("POST", rotatedToken+"/rotate", body, r.admin...)
	r.secrets = append(r.secrets, fmt.Sprint(response["secret"]))
	return response
}

func (r *rotation) change(body string) map[string]any {
	r.Helper()
	return r.srv.OK("POST", rotatedToken+"/change", body, r.admin...)
}

// wantWorking checks each secret. want has a + for one that works, and a - for one that is rejected.
func (r *rotation) wantWorking(want string) {
	r.Helper()
	got := ""
	for _, secret := range r.secrets {
		got += map[int]string{200: "+", 401: "-"}[r.srv.Get("/v1/tokens/self", bearer(secret)...).Status]
	}
	if got != want {
		r.Errorf("the secrets that work are %s, want %s", got, want)
	}
}

// inSeconds returns the time after that many seconds, as responses spell it.
func inSeconds(seconds time.Duration) string {
	return time.Now().Add(seconds * time.Second).UTC().Format("2006-01-02T15:04:05.000Z")
}

func TestEachOldSecretWorksUntilItsOwnTime(t *testing.T) {
	withRotation(t, func(t *testing.T, r *rotation) {
		latest := "old_secret_expires=" + inSeconds(30)
		r.rotate(`{"keep_old":20}`)
		r.rotate(`{"keep_old":30}`)
		wantFields(t, r.rotate(`{"keep_old":10}`), latest)
		wantFields(t, r.srv.OK("GET", "/v1/tokens/self", "", bearer(r.secrets[0])...), latest+" name=app")

		r.srv.Problem(409, apierr.CodeRefused, "POST", rotatedToken+"/rotate", `{"keep_old":10}`, r.admin...)
		time.Sleep(10*time.Second - time.Millisecond)
		r.wantWorking("++++")
		time.Sleep(time.Millisecond)
		r.wantWorking("++-+")

		r.rotate(`{"keep_old":1}`) // the expired secret has made room
		time.Sleep(10 * time.Second)
		r.wantWorking("-+--+")
		time.Sleep(10 * time.Second)
		r.wantWorking("----+")
		wantFields(t, r.srv.OK("GET", rotatedToken, "", r.admin...), "old_secret_expires=<nil>")
	})
}

func TestWhichChangesEndOldSecretsAtOnce(t *testing.T) {
	for name, row := range map[string]struct{ method, path, body, want string }{
		"plain rotation":  {"POST", "/rotate", "", "---"},
		"rotation with 0": {"POST", "/rotate", `{"keep_old":0}`, "---"},
		"change to 0":     {"POST", "/change", `{"keep_old":0}`, "--+"},
		"revocation":      {"DELETE", "", "", "---"},
		"other change":    {"POST", "/change", `{"max_locks":3}`, "+++"},
		"longer overlap":  {"POST", "/change", `{"keep_old":2592000}`, "+++"},
	} {
		t.Run(name, func(t *testing.T) {
			withRotation(t, func(_ *testing.T, r *rotation) {
				r.rotate(`{"keep_old":3600}`)
				r.rotate(`{"keep_old":3600}`)

				r.srv.OK(row.method, rotatedToken+row.path, row.body, r.admin...)

				r.wantWorking(row.want)
			})
		})
	}
}

func TestChangeMovesTheEndOfAnOverlapButRevivesNoSecret(t *testing.T) {
	withRotation(t, func(t *testing.T, r *rotation) {
		r.rotate(`{"keep_old":1}`)
		r.rotate(`{"keep_old":5}`)
		r.rotate(`{"keep_old":3600}`)
		time.Sleep(time.Second)

		wantFields(t, r.change(`{"keep_old":10}`), "old_secret_expires="+inSeconds(10))
		time.Sleep(9 * time.Second)
		r.wantWorking("-+++")
		time.Sleep(time.Second)
		r.wantWorking("---+")

		r.srv.Problem(409, apierr.CodeRefused, "POST", rotatedToken+"/change", `{"keep_old":10,"max_locks":1}`, r.admin...)
		r.change(`{"keep_old":0}`)
		wantFields(t, r.change(`{"keep_old":0}`), "max_locks=<nil>")
		r.wantWorking("---+")
	})
}

func TestOldSecretIsTheSameAccessToken(t *testing.T) {
	withRotation(t, func(_ *testing.T, r *rotation) {
		r.rotate(`{"keep_old":3600}`)
		old, current := bearer(r.secrets[0]), bearer(r.secrets[1])

		r.change(`{"rights":["lock:app/*"],"max_locks":1,"expires_in":5}`)

		r.srv.Problem(403, apierr.CodeForbidden, "POST", "/v1/locks/db", "", old...)
		r.srv.OK("POST", "/v1/locks/app%2Fa", "", current...)
		r.srv.Want(429, "*", "POST", "/v1/locks/app%2Fb", "", old...)
		time.Sleep(5 * time.Second)
		r.wantWorking("--")
	})
}

func TestEventStreamOfAnOldSecretEndsWithTheOverlap(t *testing.T) {
	withRotation(t, func(t *testing.T, r *rotation) {
		stream := openStreamAs(r.srv.Server, "/v1/events", bearer(r.secrets[0])...)
		end := time.Now().Add(10 * time.Second)

		r.rotate(`{"keep_old":10}`)

		_, err := io.ReadAll(stream)
		if late := time.Since(end); err != nil || late < 0 || late > 2*time.Second {
			t.Errorf("the stream ended %v after the overlap, with the error %v", late, err)
		}
	})
}

func TestInvalidOverlapChangesNothing(t *testing.T) {
	withRotation(t, func(t *testing.T, r *rotation) {
		r.rotate(`{"keep_old":60}`)

		for _, path := range []string{"/rotate", "/change"} {
			for _, value := range []string{"-1", "2592000.001", "1e30", `"1d"`, "true"} {
				response := r.srv.Want(400, "*", "POST", rotatedToken+path, `{"keep_old":`+value+`}`, r.admin...)
				wantFields(t, response.JSON(t), "field=keep_old")
			}
		}
		r.srv.Want(400, "*", "POST", rotatedToken+"/rotate", `{"keep_old":60,"max_locks":1}`, r.admin...)
		r.srv.Want(400, "*", "POST", "/v1/tokens/new", `{"rights":["admin"],"keep_old":60}`, r.admin...)

		r.wantWorking("++")
	})
}

func TestAuditLogRecordsTheOverlap(t *testing.T) {
	withRotation(t, func(t *testing.T, r *rotation) {
		r.rotate(`{"keep_old":60}`)
		r.change(`{"keep_old":0}`)

		var got []string
		for _, line := range r.srv.Lines() {
			got = append(got, line.Action+": "+line.Detail)
		}
		end := inSeconds(60)
		want := "rotate_token: old_secret_expires none -> " + end + "\nchange_token: old_secret_expires " + end + " -> none"
		if !strings.HasSuffix(strings.Join(got, "\n"), want) {
			t.Errorf("got the lines %q, want them to end with %q", got, want)
		}
	})
}
