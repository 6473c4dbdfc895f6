//go:build linux && clients

package hosts

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/postgres"
)

const shopReadme = "examples/shop/README.md"

// TestShop runs the application in examples/shop.
func TestShop(t *testing.T) {
	dir := installShop(t)
	site := installWheel(t).site

	// environment returns the variables that the README's first section leaves set.
	environment := func(db *postgres.Server) []string {
		path := []string{filepath.Dir(program), installed(t, "bin/frameworks/bin"), os.Getenv("PATH")}
		return []string{
			"PATH=" + strings.Join(path, ":"), "PYTHONPATH=" + site, "no_proxy=*",
			"PGHOST=" + db.Dir, "PGPORT=5432", "PGUSER=postgres", "PGDATABASE=postgres",
		}
	}

	t.Run("follows its README", func(t *testing.T) { testShopReadme(t, dir, environment(postgres.Start(t))) })
	t.Run("stores every update once in a rolling restart", func(t *testing.T) {
		db := postgres.Start(t)
		testRollingRestart(t, newShop(t, dir, db, environment(db)))
	})
	t.Run("resigns while a request drains", func(t *testing.T) {
		db := postgres.Start(t)
		testShopDrain(t, newShop(t, dir, db, environment(db)))
	})
	t.Run("starts no job without its port", func(t *testing.T) {
		testStartsNoJobWithoutItsPort(t, harness.Command{Argv: []string{"node", dir + "/worker.ts", takenPort(t)}})
	})
}

// installShop copies the example out of the repository, and gives it its Node packages without a registry.
func installShop(t *testing.T) (dir string) {
	dir = filepath.Join(harness.CopySources(t, "examples/shop"), "examples/shop")

	unpackNodeClient(t, dir)
	must(t, os.Symlink(installed(t, "test/manual/transactions/testdata/node/node_modules/pg"), dir+"/node_modules/pg"))
	return dir
}

// testShopReadme runs the README's blocks on free ports. All but the test's block share one shell.
func testShopReadme(t *testing.T, dir string, env []string) {
	runner := document.Start(t, program)
	runner.Env = env
	ports := []string{"8001", "8002", "9001", "9002"}
	var replacements []string
	for i, address := range harness.FreeAddresses(len(ports)) {
		replacements = append(replacements, ports[i], portOf(t, address))
	}
	freePorts := strings.NewReplacer(replacements...)

	for _, mark := range []string{document.RunMark, "<!-- test -->"} {
		blocks, err := document.Read(shopReadme, mark)
		must(t, err)

		script := []string{"cd " + dir}
		for _, block := range blocks {
			for _, line := range block.Code {
				script = append(script, freePorts.Replace(line))
			}
		}
		must(t, runner.Run(&document.Block{Line: 1, Language: "sh", Code: script}))
	}
}

func portOf(t *testing.T, address string) string {
	_, port, err := net.SplitHostPort(address)
	must(t, err)
	return port
}

// A shop is a deployment of the example with two replicas.
type shop struct {
	dir       string
	env       []string
	db        *postgres.Server
	server    *harness.Server
	observer  *client.Client
	addresses []string // of the replicas' services

	accepted atomic.Int64 // the number of orders that have had a successful response
}

// A shopReplica has the process of each election.
type shopReplica map[string]*harness.Process

func newShop(t *testing.T, dir string, db *postgres.Server, env []string) *shop {
	server := startServer(t)
	observer, err := client.New([]string{server.URL})
	must(t, err)
	t.Cleanup(func() { _ = observer.Close() })

	env = append(env, "DOUBLEDUTCH_SERVER="+server.URL)
	return &shop{dir: dir, env: env, db: db, server: server, observer: observer, addresses: harness.FreeAddresses(2)}
}

func (s *shop) start(t *testing.T, argv ...string) *harness.Process {
	process, _ := harness.Background(t, harness.Command{Argv: append([]string{"env", "--chdir", s.dir}, argv...), Env: s.env})
	return process
}

// deploy migrates and starts a replica, and waits until it takes part in both elections.
func (s *shop) deploy(t *testing.T, i int) shopReplica {
	if code, err := s.start(t, program, "run", "shop/migrate", "--", "alembic", "upgrade", "head").Exit(harness.HangTimeout); code != 0 || err != nil {
		t.Fatalf("the migration has ended with the code %d and the error %v", code, err)
	}

	replica := shopReplica{
		"shop/invoices": s.start(t, "uvicorn", "service:app", "--no-access-log", "--port", portOf(t, s.addresses[i])),
		"shop/points":   s.start(t, "node", "worker.ts", "0"), // any port for its health endpoint
	}
	for election, process := range replica {
		harness.Eventually(t, "the replica takes part in "+election, func() bool { return s.takesPart(t, election, process) })
	}
	return replica
}

// takesPart reports whether the process is the leader or a standby.
func (s *shop) takesPart(t *testing.T, election string, process *harness.Process) bool {
	lock, err := s.observer.Get(t.Context(), election)
	must(t, err)
	pid, err := process.Pid()
	must(t, err)

	owner := regexp.MustCompile(fmt.Sprintf(`\b%d$`, pid)) // a default owner ends with the process ID
	return slices.ContainsFunc(lock.Holders, func(h client.Holder) bool { return owner.MatchString(h.Owner) }) ||
		slices.ContainsFunc(lock.Queue, func(w client.Waiter) bool { return owner.MatchString(w.Owner) })
}

// stop ends a replica, which must leave no lease to expire.
func (s *shop) stop(t *testing.T, replica shopReplica) {
	for _, process := range replica {
		must(t, process.Signal(syscall.SIGTERM))
	}
	for election, process := range replica {
		// After its shutdown, uvicorn raises the signal again.
		if code, err := process.Exit(harness.HangTimeout); err != nil || (code != 0 && code != -int(syscall.SIGTERM)) {
			t.Fatalf("the process of %s has ended with the code %d and the error %v", election, code, err)
		}
		if s.takesPart(t, election, process) {
			t.Errorf("the process of %s has exited without resigning", election)
		}
	}
}

// testShopDrain sends SIGTERM to the service while it waits for the body of an order.
func testShopDrain(t *testing.T, s *shop) {
	const election = "shop/invoices"
	service := s.deploy(t, 0)[election]
	beginRequest(t, s.addresses[0], "PUT /customers/alice/orders/first", http.StatusContinue,
		"Content-Length: 1", "Expect: 100-continue")

	must(t, service.Signal(syscall.SIGTERM))

	harness.Eventually(t, "the service resigns", func() bool { return !s.takesPart(t, election, service) })
	if service.IsGone() {
		t.Error("the service has not waited for its request")
	}
}

// orderAmount is the amount of every order.
const orderAmount = 3

// placeOrders has several callers place orders for two customers until stop is called.
func (s *shop) placeOrders(t *testing.T) (stop func()) {
	var isStopped atomic.Bool
	var callers sync.WaitGroup
	for caller := range 4 {
		callers.Go(func() {
			for n := 0; !isStopped.Load() && !t.Failed(); n++ {
				s.placeOrder(t, fmt.Sprintf("/customers/customer-%d/orders/%d-%d", caller%2, caller, n), n)
			}
		})
	}

	stop = func() {
		isStopped.Store(true)
		callers.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// placeOrder repeats a request at alternate replicas, as a load balancer would, until one accepts it.
func (s *shop) placeOrder(t *testing.T, path string, firstReplica int) {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for attempt := firstReplica; t.Context().Err() == nil; attempt++ {
		body := strings.NewReader(fmt.Sprintf(`{"amount": %d}`, orderAmount))
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+s.addresses[attempt%2]+path, body)
		request.Header.Set("Content-Type", "application/json")

		response, err := web.Do(request)
		if err != nil { // the replica is restarting
			time.Sleep(10 * time.Millisecond)
			continue
		}
		_ = response.Body.Close()

		switch response.StatusCode {
		case http.StatusOK:
			s.accepted.Add(1)
			return
		case http.StatusServiceUnavailable:
		default:
			t.Errorf("PUT %s: %s", path, response.Status)
			return
		}
	}
}

// awaitPoints waits until the consumer has reached the given number of invoices.
func (s *shop) awaitPoints(t *testing.T, invoices int64) {
	t.Helper()
	harness.Eventually(t, fmt.Sprintf("%d invoices have their points", invoices), func() bool {
		return s.db.Query(t, fmt.Sprintf("SELECT last_invoice >= %d FROM points_position", invoices)) == "t"
	})
}

// recordBatches stores when each batch of a leader takes its fence.
const recordBatches = `
	CREATE TABLE batches (election text, token bigint, at timestamptz DEFAULT clock_timestamp());
	CREATE FUNCTION record_batch() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO batches VALUES (NEW.resource, NEW.token); RETURN NULL; END';
	CREATE TRIGGER record_batch AFTER INSERT OR UPDATE ON doubledutch_fence FOR EACH ROW
		WHEN (NEW.resource NOT LIKE 'shop/customers/%') EXECUTE FUNCTION record_batch()`

// takeovers lists the times between the starts of a leader's last batch and its successor's first.
const takeovers = `
	SELECT election, round(extract(epoch FROM gap), 3) FROM (
		SELECT election, at, at - lag(at) OVER term AS gap, token - lag(token) OVER term AS change
		FROM batches WINDOW term AS (PARTITION BY election ORDER BY at)
	) AS all_batches WHERE change <> 0 ORDER BY election, at`

func testRollingRestart(t *testing.T, s *shop) {
	replicas := []shopReplica{s.deploy(t, 0), s.deploy(t, 1)}
	s.db.Query(t, recordBatches)
	stopOrders := s.placeOrders(t)
	awaitProgress := func() { s.awaitPoints(t, s.accepted.Load()+20) }

	for i := range replicas {
		awaitProgress()
		s.stop(t, replicas[i])
		awaitProgress()
		replicas[i] = s.deploy(t, i)
	}

	stopOrders()
	orders := s.accepted.Load()
	s.awaitPoints(t, orders)
	trigger(t, s.server, "shop/daily-sales")

	total := fmt.Sprint(orders * orderAmount)
	harness.Eventually(t, "the job has added up the sales", func() bool {
		return s.db.Query(t, "SELECT sum(amount) FROM daily_sales") == total
	})
	for query, want := range map[string]string{
		"SELECT count(*), count(invoice), max(invoice) FROM orders": fmt.Sprintf("%d|%[1]d|%[1]d", orders),
		"SELECT sum(spent) FROM customers":                          total,
		"SELECT sum(points) FROM points":                            total,
	} {
		if got := s.db.Query(t, query); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	t.Logf("%d orders; the takeovers, in seconds:\n%s", orders, s.db.Query(t, takeovers))
}
