//go:build linux && clients

package protocols

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// acquirers acquire a lock through each protocol with an access token's secret. They also return
// the response, to explain a rejection.
var acquirers = map[string]func(t *testing.T, host, secret, name string) (taken bool, reply string){
	"text": func(t *testing.T, host, secret, name string) (bool, string) {
		return send(t, "GET", "http://"+addressOf(host, "HTTP")+"/getLock/"+escaped(name)+"?auth="+secret, nil)
	},
	"classic": func(t *testing.T, host, secret, name string) (bool, string) {
		return send(t, "GET", "http://"+addressOf(host, "HTTP")+"/getlock?lockname="+escaped(name)+"&auth="+secret, nil)
	},
	"v1": func(t *testing.T, host, secret, name string) (bool, string) {
		return send(t, "POST", "http://"+addressOf(host, "HTTP")+"/v1/locks/"+escaped(name), func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+secret) })
	},
	"Terraform": func(t *testing.T, host, secret, name string) (bool, string) {
		return send(t, "LOCK", "http://"+addressOf(host, "HTTP")+"/terraform/"+escaped(name), func(r *http.Request) {
			r.SetBasicAuth("terraform", secret)
			r.Body = io.NopCloser(strings.NewReader(`{"ID":"` + name + `"}`))
		})
	},
	"Redis": func(t *testing.T, host, secret, name string) (bool, string) {
		out := output(t, "redis-cli", "-h", host, "-p", ports["Redis"], "--no-auth-warning", "-a", secret, "SET", name, "mine", "NX", "PX", "30000")
		return out == "OK", out
	},
	"MySQL": func(t *testing.T, host, secret, name string) (bool, string) {
		out := output(t, "mariadb", "--no-defaults", "--host="+host, "--port="+ports["MySQL"], "--user=job", "--password="+secret, "--batch", "--skip-column-names",
			"--execute=SELECT GET_LOCK('"+name+"', 0)")
		return out == "1", out
	},
}

func escaped(name string) string { return strings.ReplaceAll(name, "/", "%2F") }

func send(t *testing.T, method, url string, change func(*http.Request)) (ok bool, reply string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	if change != nil {
		change(r)
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return false, err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return false, err.Error()
	}
	return res.StatusCode == http.StatusOK, cmp.Or(res.Header.Get("Lock-Error"), string(body))
}

// output runs a program and returns everything that it prints.
func output(t *testing.T, argv ...string) string {
	t.Helper()
	prereq.Tool(t, argv[0])
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Env = document.Environment()
	out, _ := cmd.CombinedOutput() // the output explains a failure
	return strings.TrimSpace(string(out))
}

// sharedCluster is a durable three-node cluster that several teams use.
type sharedCluster struct {
	t           *testing.T
	hosts       [3]string
	dirs        [3]string
	nodes       [3]*server
	adminSecret string
}

func (c *sharedCluster) start() {
	c.t.Helper()
	var members []string
	for i, host := range c.hosts {
		members = append(members, fmt.Sprintf("n%d=%s:7334", i+1, host))
	}
	for i, host := range c.hosts {
		c.nodes[i] = launch(c.t, program, "serve", "--data-dir", c.dirs[i], "--name", fmt.Sprintf("n%d", i+1), "--listen", addressOf(host, "HTTP"),
			"--terraform", "--redis-listen", addressOf(host, "Redis"), "--mysql-listen", addressOf(host, "MySQL"), "--cluster-listen", host+":7334", "--cluster", strings.Join(members, ","))
	}
	for i, n := range c.nodes {
		n.await(c.t, isReady(c.hosts[i]))
	}
}

// admin runs the CLI as an administrator, and returns the last line of its output.
func (c *sharedCluster) admin(args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), program, append(args, "--server", "http://"+addressOf(c.hosts[1], "HTTP"))...)
	cmd.Env = append(document.Environment(), "DOUBLEDUTCH_API_KEY="+c.adminSecret)
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%v: %v: %s", args, err, out)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return lines[len(lines)-1]
}

// Two teams on one cluster can neither acquire nor see each other's locks through any protocol.
// Every node rejects a revoked access token, also after a restart.
func TestTeamsAreIsolated(t *testing.T) {
	c := &sharedCluster{t: t}
	for i := range c.hosts {
		c.hosts[i], c.dirs[i] = loopback(21+i), filepath.Join(t.TempDir(), "data")
	}
	c.start()
	c.adminSecret = c.admin("token", "create", "ann", "--allow", "admin")
	secrets := map[string]string{}
	for _, team := range []string{"web", "db"} {
		secrets[team] = c.admin("token", "create", team, "--allow", "lock:"+team+"/*")
	}
	for protocol, acquire := range acquirers {
		for i, host := range c.hosts {
			for team, other := range map[string]string{"web": "db", "db": "web"} {
				name := fmt.Sprintf("/%s-%d", strings.ToLower(protocol), i)
				if ok, reply := acquire(t, host, secrets[team], team+name); !ok {
					t.Errorf("%s: %s cannot acquire its own lock: %s", protocol, team, reply)
				}
				if ok, reply := acquire(t, host, secrets[team], other+name+"-"); ok || !strings.Contains(reply, "lock:"+other+name) {
					t.Errorf("%s: %s requested a lock of %s: got %s, want a permission error", protocol, team, other, reply)
				}
			}
		}
	}
	for i, host := range c.hosts {
		_, list := send(t, "GET", "http://"+addressOf(host, "HTTP")+"/v1/locks?limit=1000", func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+secrets["db"]) })
		if strings.Contains(list, "web") || !strings.Contains(list, "db/v1-") {
			t.Errorf("n%d: got the listing %s, want only the locks of db", i+1, list)
		}
	}
	c.checkIsolation(secrets["web"])
	c.admin("token", "revoke", "web")
	start := time.Now()
	c.awaitRevoked("web", secrets["web"])
	t.Logf("all nodes and protocols rejected the access token %v after it was revoked, including client startup", time.Since(start).Round(time.Millisecond))
	for _, n := range c.nodes {
		n.KillAll()
	}
	c.start()
	c.awaitRevoked("web", secrets["web"])
	if ok, reply := acquirers["v1"](t, c.hosts[0], secrets["db"], "db/again"); !ok {
		t.Errorf("after the restart, db got %s, want a grant", reply)
	}
}

// checkIsolation checks that the lock permission does not allow changing another identity's lease,
// even with commands that Redis allows every client.
func (c *sharedCluster) checkIsolation(secret string) {
	c.t.Helper()
	other := c.admin("token", "create", "web2", "--allow", "lock:web/*")
	redis := func(secret string, args ...string) string {
		return output(c.t, append([]string{"redis-cli", "-h", c.hosts[0], "-p", ports["Redis"], "--no-auth-warning", "-a", secret}, args...)...)
	}
	for _, step := range []struct {
		secret, command, want string
	}{
		{secret, "SET web/own mine NX PX 30000", "OK"},
		{other, "DEL web/own", "break:web/own"},
		{other, "SET web/own theirs", "break:web/own"},
		{other, "GETSET web/own theirs", "break:web/own"},
		{other, "PEXPIRE web/own 1", "break:web/own"},
		{other, "EXPIRE web/own 3600", "break:web/own"},
		{other, "PERSIST web/own", "break:web/own"},
		{other, `EVAL return(redis.call("del",KEYS[1])) 1 web/own`, "break:web/own"},
		{other, `EVAL return(redis.call("get",KEYS[1])=="mine"and(redis.call("pexpire",KEYS[1],1))) 1 web/own`, "break:web/own"},
		{other, "FLUSHALL", "break:web/own"},
		{secret, "GET web/own", "mine"},
		{secret, "DEL web/own", "1"},
	} {
		if got := redis(step.secret, strings.Fields(step.command)...); !strings.Contains(got, step.want) {
			c.t.Errorf("%s: got %s, want %s", step.command, got, step.want)
		}
	}
}

// awaitRevoked waits until every node rejects the secret through every protocol.
func (c *sharedCluster) awaitRevoked(team, secret string) {
	c.t.Helper()
	deadline := time.Now().Add(document.Timeout)
	for protocol, acquire := range acquirers {
		for i, host := range c.hosts {
			for n := 0; ; n++ {
				ok, reply := acquire(c.t, host, secret, fmt.Sprintf("%s/revoked-%s-%d-%d", team, strings.ToLower(protocol), i, n))
				if !ok {
					break
				}
				if time.Now().After(deadline) {
					c.t.Fatalf("%s: n%d still accepts a revoked access token: %s", protocol, i+1, reply)
				}
			}
		}
	}
}
