package serve

import (
	"os"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

func TestClusterFlagsThatContradict(t *testing.T) {
	t.Parallel()
	const trio = "n1=host1:7334,n2=host2:7334,n3=host3:7334"
	for args, want := range map[string]string{
		"--cluster " + trio: "--cluster needs --cluster-listen",
		"--join host1:7334": "--join needs --cluster-listen",
		"--name n1":         "--name needs --cluster-listen",
		"--cluster-ca x":    "--cluster-ca needs --cluster-listen",
		"--cluster-listen 127.0.0.1:0 --name n1 --cluster " + trio + " --join host2:7334":              "--cluster and --join contradict each other",
		"--cluster-listen 127.0.0.1:0 --name n4 --cluster " + trio:                                     "--cluster does not list this node, n4",
		"--cluster-listen 127.0.0.1:0 --cluster " + trio:                                               "--cluster needs --name",
		"--cluster-listen 127.0.0.1:0 --name n1 --cluster " + trio + " --cluster-advertise other:7334": "--cluster-advertise contradicts --cluster",
		"--cluster-listen 127.0.0.1:0 --name n1 --cluster n1":                                          `"n1" is not NAME=ADDRESS`,
		"--cluster-listen 127.0.0.1:0 --name n1 --cluster n1=host1":                                    `"host1" is not a valid node address`,
		"--cluster-listen 127.0.0.1:0 --name n1 --cluster n1=host1:1,n1=host2:1":                       "node n1 is listed twice",
		"--cluster-listen 127.0.0.1:0 --name n1 --cluster n1=host1:1,n2=host1:1":                       "n1 and n2 have the same address",
		"--cluster-listen 127.0.0.1:0 --name n.1":                                                      "--name: a node name",
		"--cluster-listen 127.0.0.1 --name n1":                                                         "--cluster-listen: ",
		"--cluster-listen 127.0.0.1:0 --join host1":                                                    "--join: ",
		"--cluster-listen 127.0.0.1:0 --cluster-cert x":                                                "must be used together",
		"--cluster-listen 127.0.0.1:0 --cluster-timing moon":                                           "--cluster-timing must be one of",
	} {
		if _, err := parse(t, append([]string{"serve"}, strings.Fields(args)...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("serve %s: %v, want %q", args, err, want)
		}
	}
}

func TestClusterFlags(t *testing.T) {
	t.Setenv("DOUBLEDUTCH_CLUSTER", "n1=host1:7334, n2=host2:7334")
	g, err := parse(t, "serve", "--volatile", "--name", "n2", "--cluster-listen", "0.0.0.0:7334", "--cluster-timing", "wan")
	if err != nil {
		t.Fatal(err)
	}
	c := g.Serve.cluster(nil)
	if c.Name != "n2" || len(c.Members) != 2 || c.Members["n2"] != "host2:7334" || c.Timing != node.WAN || c.Join != "" {
		t.Errorf("%+v", c)
	}
	if got := g.Serve.advertise(c.Members); got != "host2:7334" {
		t.Errorf("advertises %q", got)
	}
	t.Setenv("DOUBLEDUTCH_CLUSTER", "")
	if err := os.Unsetenv("DOUBLEDUTCH_CLUSTER"); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ args, want string }{
		{"--cluster n1=host1:7334 --name n1 --cluster-listen 10.0.0.1:7334", "host1:7334"},
		{"--cluster-listen host9:7334 --join host1:7334", "host9:7334"},
		{"--cluster-listen host9:7334 --cluster-advertise host8:1", "host8:1"},
		{"--cluster-listen 127.0.0.1:0", ""},
	} {
		g, err := parse(t, append([]string{"serve", "--volatile"}, strings.Fields(tt.args)...)...)
		if err != nil {
			t.Fatal(err)
		}
		if got := g.Serve.advertise(g.Serve.cluster(nil).Members); got != tt.want {
			t.Errorf("%s advertises %q, want %q", tt.args, got, tt.want)
		}
	}
	if g, err := parse(t, "serve"); err != nil || g.Serve.cluster(nil) != nil {
		t.Errorf("a single server: %v", err)
	}
}

// parse parses a serve command line without running it.
func parse(t *testing.T, args ...string) (*commandLine, error) {
	t.Helper()
	g := &commandLine{}
	_, err := kong.Must(g, append(cmdutil.ParserOptions(), Vars(), kong.Bind(&cmdutil.Console{}))...).Parse(args)
	return g, err
}

type commandLine struct {
	Serve Cmd `cmd:""`
}
