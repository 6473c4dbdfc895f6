package main

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func sample() *results {
	r := &results{Date: "2026-01-02", Machine: machine{CPU: "x", Cores: 2, SyncUS: 150}, Rounds: 3, Seconds: 3}
	for i, s := range systems() {
		o := &systemResult{System: s, Version: "1." + s.Name}
		for _, round := range []int{2, 0, 1} {
			for _, n := range []int{1, 64} {
				o.Cycles = append(o.Cycles, cycleRun{Clients: n, PerSecond: float64(1000*n/(i+1) + round), ServerCPU: float64(20 + i), P50: 1, P99: 2})
			}
			o.Handoffs = append(o.Handoffs, handoffRun{PerSecond: 1234, P50: 0.05, P99: 0.2, Most: 3, Least: int64(i % 2)})
		}
		r.Systems = append(r.Systems, o)
	}
	r.Failures = []string{"Nothing: it broke"}
	r.Systems = append(r.Systems, &systemResult{System: &System{Name: "Nothing"}})
	r.workload(productionName, "Java, one client of a follower").Runs = []cycleRun{{PerSecond: 900, ServerCPU: 310}, {PerSecond: 700, ServerCPU: 330}, {PerSecond: 800, ServerCPU: 320}}
	r.workload(productionName, pythonName)
	r.workload(productionName, sharedGoName(compared)).Runs = []cycleRun{{PerSecond: 1000}}
	r.workload(productionName, sharedGoName(manyCallers)).Runs = []cycleRun{{PerSecond: 900}}
	return r
}

func TestPageShowsMeasurements(t *testing.T) {
	text := sample().summary() + sample().details()
	for _, want := range []string{
		"| **DoubleDutch, three nodes with TLS** | yes, on a quorum | 64,001 (64,000–64,002) | 20.0 (20.0–20.0) | 1.00 / 2.00 | 1,001 (1,000–1,002) |",
		"| Cycles/s, relative to etcd | 3.00 (3.00–3.00) |",
		"| Cycles/s, relative to etcd at its leader | 4.00 (4.00–4.00) |",
		"| Hand-offs/s, relative to etcd | 1.00 (1.00–1.00) |",
		"| Cycles/s of one Go client with 512 goroutines, relative to 64 | 0.90 (0.90–0.90) |\n\n",
		"| Nothing |  | - | - | - / - | - |",
		"| Java, one client of a follower | 800 (700–900) | 320 (310–330) |",
		"| Python, one client of a follower, threads | - | - |",
		"| **DoubleDutch, one node** | 1,234 (1,234–1,234) | 0.05 / 0.20 | 0.00 | a client starved |",
		"| ZooKeeper, one node | 1.ZooKeeper, one node |",
		"Not measured: Nothing: it broke.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not have %q:\n%s", want, text)
		}
	}
	if strings.Contains(text, "%!") || strings.Contains(text, "NaN") {
		t.Errorf("a number is missing:\n%s", text)
	}
}

// The medians of these rates would suggest a ratio of 2.
func TestHeadlineComparesRoundByRound(t *testing.T) {
	measured := func(name string, rates ...float64) *systemResult {
		result := &systemResult{System: &System{Name: name}}
		for _, rate := range rates {
			result.Cycles = append(result.Cycles, cycleRun{Clients: compared, PerSecond: rate, ServerCPU: 1e6 / rate})
		}
		return result
	}
	r := &results{Systems: []*systemResult{measured(productionName, 400, 600, 1600), measured(etcdName, 100, 300, 400)}}

	const want = "| DoubleDutch, three nodes with TLS | etcd, three nodes with TLS | 4.00 (2.00–4.00) | 0.25 (0.25–0.50) |\n"
	if got := r.headline(); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant the last row %q", got, want)
	}
}

func TestThroughputIsComparedRoundByRound(t *testing.T) {
	if got, want := ratiosByRound(figures{900, 600, 300}, figures{300, 100}), (figures{3, 6}); !slices.Equal(got, want) {
		t.Errorf("got ratios %v, want %v", got, want)
	}
}

// The committed pages show the committed results, as this code renders them.
func TestPagesMatchSavedResults(t *testing.T) {
	r := &results{}
	if err := readResults(&options{out: ".."}, "peers.json", r); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := r.publish(&options{root: "..", out: dir}); err != nil {
		t.Fatal(err)
	}
	rendered := os.DirFS(dir)
	err := fs.WalkDir(rendered, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		want, errWant := fs.ReadFile(rendered, path)
		got, errGot := os.ReadFile("../" + path)
		if string(got) != string(want) {
			t.Errorf("%s is outdated; run: go run -C bench . -render", path)
		}
		return errors.Join(errWant, errGot)
	})
	if err != nil {
		t.Error(err)
	}
}

func TestPageHasMarks(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	once, err := peerMarks.replaceBetween(string(page), "new text")
	if err != nil || strings.Count(once, "new text") != 1 {
		t.Fatalf("got error %v and page:\n%s", err, once)
	}
	if twice, err := peerMarks.replaceBetween(once, "newer text"); err != nil || strings.Contains(twice, "new text") || len(twice) != len(once)+2 {
		t.Errorf("got error %v and page:\n%s", err, twice)
	}
	if _, err := peerMarks.replaceBetween("no marks", "x"); err == nil {
		t.Error("got no error for a page without marks")
	}
}

func TestPlotsAreSVG(t *testing.T) {
	plots := sample().plots()
	plots["empty.svg"] = (&results{}).plots()["cpu.svg"]
	if len(plots) != 3 {
		t.Errorf("got %d plots, want 3", len(plots))
	}
	for name, svg := range plots {
		texts := 0
		for d := xml.NewDecoder(strings.NewReader(svg)); ; {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if e, ok := token.(xml.StartElement); ok && e.Name.Local == "text" {
				texts++
			}
		}
		if texts < 3 || strings.Contains(svg, "NaN") || strings.Contains(svg, "Inf") || strings.Contains(svg, "%!") {
			t.Errorf("%s has %d texts:\n%s", name, texts, svg)
		}
	}
}

func TestNumberFormatsAndScales(t *testing.T) {
	if m := median([]float64{3, 1, 2}); m != 2 {
		t.Errorf("got the wrong median %g", m)
	}
	if m := median([]float64{4, 1}); m != 1 {
		t.Errorf("got the wrong median %g", m)
	}
	for n, want := range map[float64]string{0.123: "0.12", 12.34: "12.3", 1234.5: "1,234", -1234: "-1,234", 999.7: "1,000"} {
		if got := digits(n); got != want {
			t.Errorf("digits(%g) = %s, want %s", n, got, want)
		}
	}
	s := newLogScale([]float64{0, 3, 250}, 0, 300)
	if s.low != 1 || s.high != 1000 || s.at(1) != 0 || math.Abs(s.at(10)-100) > 1e-9 || s.at(5000) != 300 || len(s.ticks()) != 4 {
		t.Errorf("got scale %+v, want 1 to 1000", s)
	}
	moved := apart([]float64{50, 10, 12, 30}, 15)
	if moved[1] != 10 || moved[2] != 25 || moved[3] != 40 || moved[0] != 55 {
		t.Errorf("got positions %v, want [55 10 25 40]", moved)
	}
}

func TestChooseSkipsMissingSystems(t *testing.T) {
	there := &System{Name: "there", programs: []string{"sh"}}
	absent := &System{Name: "Absent", programs: []string{"sh", "no-such-program"}, packages: []string{"absent-server"}}
	all := []*System{there, absent}
	chosen, missing := choose(all, "")
	if len(chosen) != 1 || chosen[0] != there || len(missing) != 1 || !strings.Contains(missing[0].Error(), "absent-server") {
		t.Errorf("got %v and %v, want the installed system and the other's package", chosen, missing)
	}
	if chosen, missing := choose(all, "x, THERE"); len(chosen) != 1 || len(missing) != 0 {
		t.Errorf("got %v and %v, want only the requested system", chosen, missing)
	}
}

func TestFailureLeavesOtherResults(t *testing.T) {
	broken := func(context.Context, *host) (*service, error) { return nil, errors.New("it broke\nwith a log") }
	working := func(context.Context, *host) (*service, error) {
		return &service{urls: []string{""}, dial: func(context.Context, int) (client, error) { return slowLock{}, nil }}, nil
	}
	o := &options{rounds: 2, time: 5 * time.Millisecond}
	r := &results{Systems: []*systemResult{{System: &System{Name: "first", start: broken}}, {System: &System{Name: "second", start: working}}}}
	r.measurePeers(t.Context(), o, t.TempDir())
	driver := func(name, script string) workload {
		return driverWorkload(name, o, scriptWarmUp, func(context.Context, string, string, string) ([]string, error) {
			return []string{"sh", "-c", script}, nil
		})
	}
	workloads := []workload{driver("crashes", "exit 3"), driver("counts", "while read -r _; do echo 100; done")}
	r.measureWorkloads(t.Context(), o, t.TempDir(), setup{"third", broken, workloads}, setup{"fourth", working, workloads})
	if want := []string{"first: it broke", "third: it broke", "fourth: crashes: exit status 3"}; !slices.Equal(r.Failures, want) {
		t.Errorf("got failures %q, want %q", r.Failures, want)
	}
	if got := r.system("second").cycles(compared, perSecond); len(got) != o.rounds {
		t.Errorf("got the runs %v, want one per round", got)
	}
	if got := figuresOf(r.workload("fourth", "counts").Runs, perSecond); len(got) != o.rounds || slices.Min(got) <= 0 {
		t.Errorf("got the rates %v, want one per round", got)
	}
}

// slowLock excludes no one, and does not keep a CPU busy.
type slowLock struct{ noLock }

func (l slowLock) lock(context.Context, string) (held, error) {
	time.Sleep(time.Millisecond)
	return l, nil
}

// -render rewrites the page, the README and the plots from the saved results.
func TestRenderRewritesPageAndPlots(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.MkdirAll(dir+"/docs/plots", 0o755), os.MkdirAll(dir+"/docs/reference", 0o755)); err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(sample())
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"plots/peers.json": string(text), "reference/performance.md": "a\n" + peerMarks.begin + "\nold\n" + peerMarks.end + "\nz\n"} {
		if err := os.WriteFile(dir+"/docs/"+name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := comparePeers(t.Context(), &options{render: true, root: "..", out: dir}); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(dir + "/docs/reference/performance.md")
	if err != nil || !strings.Contains(string(page), strings.TrimSpace(sample().summary())) || !strings.HasPrefix(string(page), "a\n") || !strings.HasSuffix(string(page), "\nz\n") {
		t.Errorf("got error %v and page:\n%s", err, page)
	}
	readme, err := os.ReadFile(dir + "/README.md")
	if err != nil || !strings.Contains(string(readme), "| etcd, three nodes with TLS | 3.00 (3.00–3.00) | 0.91 (0.91–0.91) |") {
		t.Errorf("got error %v and README:\n%s", err, readme)
	}
	for name, svg := range sample().plots() {
		if got, err := os.ReadFile(dir + "/docs/plots/" + name); err != nil || string(got) != svg {
			t.Errorf("%s: %v", name, err)
		}
	}
}
