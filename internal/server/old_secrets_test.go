package server_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

var asAdmin = servertest.Bearer(servertest.CanaryAPIKey)

// startWithApp starts a server that has the access token "app", whose secret is "old".
func startWithApp(t *testing.T, options ...servertest.Option) *servertest.Server {
	srv := servertest.Start(t, append(options, servertest.WithAPIKey, withRedisAndMySQL)...)
	srv.PutToken(servertest.NewToken("app", "old", "lock:*"))
	return srv
}

// rotateApp starts an overlap of an hour, and returns the new secret.
func rotateApp(srv *servertest.Server) string {
	secret := fmt.Sprint(srv.OK("POST", "/v1/tokens/app/rotate", `{"keep_old":3600}`, asAdmin...)["secret"])
	srv.OK("GET", "/v1/tokens/self", "", servertest.Bearer(secret)...)
	return secret
}

// requireOldSecret checks the idle time in seconds, and the kind of the last client, which is "" for none.
func requireOldSecret(srv *servertest.Server, idle float64, kind string) {
	srv.T.Helper()
	synctest.Wait()
	token := srv.OK("GET", "/v1/tokens/app", "", asAdmin...)

	client, _ := token["old_secret_client"].(string)
	gotKind, address, _ := strings.Cut(client, " from ")
	if token["old_secret_idle"] != idle || gotKind != kind || (kind != "" && address == "") {
		srv.T.Errorf("got %v s and %q, want %v s and %q", token["old_secret_idle"], client, idle, kind)
	}
}

func TestOnlyRequestsWithAnOldSecretEndItsIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithApp(t)
		secret := rotateApp(srv)
		time.Sleep(time.Minute)
		srv.OK("GET", "/v1/locks/a", "", servertest.Bearer(secret)...)
		requireOldSecret(srv, 60, "")

		srv.OK("GET", "/v1/locks/a", "", servertest.Bearer("old")...)
		time.Sleep(7 * time.Second)
		requireOldSecret(srv, 7, "request")

		srv.Want(200, "*", "GET", "/getLock/a", "", servertest.Bearer("old")...)
		requireOldSecret(srv, 0, "request")
	})
}

func TestOpenEventStreamUsesItsOldSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithApp(t)
		stream := openEventStream(srv, "old")
		rotateApp(srv)
		time.Sleep(time.Minute)
		requireOldSecret(srv, 0, "event stream")

		_ = stream.Close()
		time.Sleep(time.Minute)
		requireOldSecret(srv, 60, "event stream")
	})
}

func TestConnectionsUseTheirOldSecret(t *testing.T) {
	for _, port := range []string{"redis", "mysql"} {
		t.Run(port, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := startWithApp(t)
				idle := connect(srv, port, nil, "old")
				for range 5 { // these must not hide it
					connect(srv, port, nil, servertest.CanaryAPIKey)
				}
				secret := rotateApp(srv)
				time.Sleep(61 * time.Second)
				requireOldSecret(srv, 1, port+" connection")

				// Its end counts too, although it falls between two rounds.
				_ = idle.Close()
				time.Sleep(time.Minute)
				requireOldSecret(srv, 60, port+" connection")

				// So does a login that no round sees.
				connect(srv, port, nil, "old").logIn(secret)
				time.Sleep(30 * time.Second)
				requireOldSecret(srv, 30, port+" connection")
			})
		})
	}
}

func TestSecondRotationRestartsTheIdleTimeOfAllOldSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithApp(t)
		second := rotateApp(srv)
		time.Sleep(time.Minute)
		rotateApp(srv)
		requireOldSecret(srv, 0, "")

		for _, secret := range []string{"old", second} {
			time.Sleep(time.Minute)
			srv.OK("GET", "/v1/locks/a", "", servertest.Bearer(secret)...)
			requireOldSecret(srv, 0, "request")
		}

		// An open connection no longer counts once its own secret has expired.
		time.Sleep(50 * time.Minute)
		connect(srv, "redis", nil, "old")
		time.Sleep(7*time.Minute + 30*time.Second)
		requireOldSecret(srv, 35, "redis connection")
	})
}

func TestChangeOfAnotherAccessTokenKeepsTheIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithApp(t)
		rotateApp(srv)
		time.Sleep(time.Minute)
		srv.AddToken("other", "lock:*")

		requireOldSecret(srv, 60, "")
	})
}

func TestIdleTimeIsShownOnlyForOneAccessTokenDuringItsOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithApp(t)
		requireAbsent := func(path string, headers []string) {
			t.Helper()
			if body := srv.Want(200, "*", "GET", path, "", headers...).Body; strings.Contains(body, "old_secret_idle") {
				t.Errorf("%s: got %s", path, body)
			}
		}
		requireAbsent("/v1/tokens/app", asAdmin)

		rotateApp(srv)
		requireAbsent("/v1/tokens/self", servertest.Bearer("old"))
		requireAbsent("/v1/tokens", asAdmin)

		time.Sleep(time.Hour)
		requireAbsent("/v1/tokens/app", asAdmin)
	})
}

// fakePeers stands for the other nodes on the topic of old secrets.
type fakePeers struct {
	receive func(message []byte) bool

	mu   sync.Mutex // guards sent
	sent []string
}

func (*fakePeers) Leads() bool { return true }

func (p *fakePeers) HandleTopic(topic string, handle func([]byte) bool) {
	if topic == "old-secrets" {
		p.receive = handle
	}
}

func (p *fakePeers) Broadcast(_ context.Context, topic string, messages [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, message := range messages {
		if topic == "old-secrets" {
			p.sent = append(p.sent, string(message))
		}
	}
}

// sentInRound returns the messages of the next round.
func (p *fakePeers) sentInRound() string {
	time.Sleep(5 * time.Second)
	synctest.Wait()

	p.mu.Lock()
	defer p.mu.Unlock()
	sent := strings.Join(p.sent, "\n")
	p.sent = nil
	return sent
}

func TestNodesSendOnlyNamesDurationsAndAddressesDuringAnOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := &fakePeers{}
		srv := startWithApp(t, func(cfg *server.Config) { cfg.Peers = peers })
		if sent := peers.sentInRound(); sent != "" {
			t.Errorf("before the overlap: got %s", sent)
		}

		rotateApp(srv)
		srv.Want(200, "*", "GET", "/getLock/a?auth=old", "")
		client := srv.OK("GET", "/v1/tokens/app", "", asAdmin...)["old_secret_client"]
		want := fmt.Sprintf(`[{"token":"app","idle":5000000000,"client":%q}]`, client)
		if sent := peers.sentInRound(); sent != want || strings.Contains(sent, "old") {
			t.Errorf("got %s, want %s", sent, want)
		}

		srv.OK("POST", "/v1/tokens/app/change", `{"keep_old":0}`, asAdmin...)
		if sent := peers.sentInRound(); sent != "" {
			t.Errorf("after the overlap: got %s", sent)
		}
	})
}

func TestNodesSendTheUseOfEveryAccessTokenWithAnOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const overlaps = 201 // more than one message has room for
		peers := &fakePeers{}
		srv := startWithApp(t, func(cfg *server.Config) { cfg.Peers = peers })
		for i := range overlaps {
			token := servertest.NewToken(fmt.Sprint("team-", i), fmt.Sprint("new-", i), "lock:*")
			old := servertest.NewToken("old", fmt.Sprint("old-", i))
			token.OldSecrets = []*command.OldSecret{
				{Sha256: old.GetSha256(), Sha1Twice: old.GetSha1Twice(), Expires: time.Now().Add(time.Hour).UnixNano()},
			}
			srv.PutToken(token)
		}
		peers.sentInRound() // discards the rounds that had only some of them

		if got := strings.Count(peers.sentInRound(), `"token":"team-`); got != overlaps {
			t.Errorf("got %d uses, want %d", got, overlaps)
		}
	})
}

func TestLaterUseOfAnOldSecretWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := &fakePeers{}
		srv := startWithApp(t, func(cfg *server.Config) { cfg.Peers = peers })
		rotateApp(srv)
		time.Sleep(time.Minute)

		for _, step := range []struct {
			message string
			idle    float64
			kind    string
		}{
			{`[{"token":"app","idle":90000000000,"client":"request from a"}]`, 60, "request"}, // before this node's start
			{`[{"token":"unknown","idle":0},{"token":"app","idle":20000000000,"client":"event stream from b"}]`, 20, "event stream"},
			{`[{"token":"app","idle":30000000000,"client":"request from c"}]`, 20, "event stream"},
			{`[{"token":"unknown","idle":0}]`, 20, "event stream"},
			{`[{"token":"app","idle":"corrupt"}]`, 20, "event stream"},
			{`[{"token":"app","idle":3000000000}]`, 3, "event stream"}, // that node has started
		} {
			peers.receive([]byte(step.message))
			requireOldSecret(srv, step.idle, step.kind)
		}
	})
}
