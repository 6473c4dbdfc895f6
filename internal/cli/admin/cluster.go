package admin

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// ClusterCmd has the commands for a cluster.
type ClusterCmd struct {
	Status   clusterStatusCmd   `cmd:"" help:"Show the members and how they are."`
	Wait     clusterWaitCmd     `cmd:"" help:"Wait until every member is there and up to date."`
	Add      clusterAddCmd      `cmd:"" help:"Take a node that waits for it into the cluster."`
	Remove   clusterRemoveCmd   `cmd:"" help:"Take a member out of the cluster."`
	Promote  clusterPromoteCmd  `cmd:"" help:"Let a member vote without waiting for it to catch up."`
	Transfer clusterTransferCmd `cmd:"" help:"Hand leadership to another member."`
	Certs    clusterCertsCmd    `cmd:"" help:"Make certificates for the nodes."`
}

// ClusterResponse is what the server says of its cluster.
type ClusterResponse struct {
	ID       string           `json:"cluster_id"`
	Name     string           `json:"name"`
	Leader   string           `json:"leader"`
	Volatile bool             `json:"volatile"`
	Level    uint32           `json:"level"`
	Members  []memberResponse `json:"members"`
}

// memberResponse is one member.
type memberResponse struct {
	Name         string  `json:"name"`
	Address      string  `json:"address"`
	Voter        bool    `json:"voter"`
	Leader       bool    `json:"leader"`
	Reachable    bool    `json:"reachable"`
	AppliedIndex uint64  `json:"applied_index"`
	LastContact  float64 `json:"last_contact"` // seconds
	DiskFull     bool    `json:"disk_full"`
	Version      string  `json:"version"`
	KnowsLevel   uint32  `json:"knows_level"`
}

// clusterStatusCmd shows the cluster.
type clusterStatusCmd struct {
	cmdutil.ClientFlags
}

// Help shows an example.
func (*clusterStatusCmd) Help() string {
	return `Any node answers, also one that reaches no majority: then it says what it knows.

Examples:

    doubledutch cluster status
    doubledutch cluster status --server http://host2:7333 --json`
}

// Run asks one node.
func (s *clusterStatusCmd) Run(c *cmdutil.Console) error {
	var a ClusterResponse
	return s.Show(c, cmdutil.Request{Path: "/v1/cluster"}, &a, func() error { return printCluster(c.Out, &a) })
}

// printCluster prints one line for each member.
func printCluster(w io.Writer, a *ClusterResponse) error {
	t := cmdutil.NewTable(w)
	leader := "no leader known"
	if a.Leader != "" {
		leader = "leader " + cmdutil.Printable(a.Leader)
	}
	t.Line(fmt.Sprintf("cluster %s, %s, level %d (asked %s)", cmdutil.Cell(a.ID), leader, a.Level, cmdutil.Cell(a.Name)))
	if why := a.upgradeStatus(); why != "" {
		t.Line(why)
	}
	if a.Volatile {
		t.Line("in memory only: nothing survives a restart")
	}
	t.Line("")
	t.Row("NODE", "ADDRESS", "ROLE", "STATE", "APPLIED", "LAST CONTACT", "VERSION")
	for i := range a.Members {
		m := &a.Members[i]
		applied, contact, version := "-", "-", "-"
		if m.Reachable {
			applied, contact, version = strconv.FormatUint(m.AppliedIndex, 10), cmdutil.FormatSeconds(m.LastContact), cmdutil.Cell(m.Version)
		}
		t.Row(cmdutil.Cell(m.Name), cmdutil.Cell(m.Address), m.role(), m.state(), applied, contact, version)
	}
	return t.Done()
}

// upgradeStatus says why the cluster has not reached the newest level that a member knows, or nothing.
func (a *ClusterResponse) upgradeStatus() string {
	newest := a.Level
	for i := range a.Members {
		newest = max(newest, a.Members[i].KnowsLevel)
	}
	var behind []string
	for i := range a.Members {
		if a.Members[i].KnowsLevel < newest {
			behind = append(behind, cmdutil.Cell(a.Members[i].Name))
		}
	}
	if newest == a.Level {
		return ""
	}
	if len(behind) == 0 {
		return fmt.Sprintf("all nodes know level %d, which begins in a moment", newest)
	}
	return fmt.Sprintf("level %d begins when these nodes run a version that knows it: %s", newest, strings.Join(behind, ", "))
}

func (m *memberResponse) role() string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	default:
		return "joining"
	}
}

func (m *memberResponse) state() string {
	switch {
	case !m.Reachable:
		return "unreachable"
	case m.DiskFull:
		return "disk full"
	default:
		return "ok"
	}
}

// clusterAddCmd adds a node.
type clusterAddCmd struct {
	Name    string `arg:"" help:"Name of the node."`
	Address string `arg:"" help:"Where it waits: its --cluster-advertise or --cluster-listen."`
	cmdutil.ClientFlags
}

// Help says what has to be started first.
func (*clusterAddCmd) Help() string {
	return `The node has to wait for it: start it with an empty data directory and --join wait. It gets the log first, and votes when it
has caught up. A node that is started with the address of a member instead (--join host1:7334) needs no add.

Example, first on the new machine and then anywhere:

    doubledutch serve --name n4 --cluster-listen host4:7334 --join wait
    doubledutch cluster add n4 host4:7334`
}

// Run adds the node.
func (a *clusterAddCmd) Run(c *cmdutil.Console) error {
	if err := checkNodeName(a.Name); err != nil {
		return err
	}
	if err := exitcode.With(exitcode.Usage, node.CheckAddress(a.Address)); err != nil {
		return err
	}
	body := map[string]string{"add": a.Name, "address": a.Address}
	return change(&a.ClientFlags, c, cmdutil.Request{Method: "POST", Path: "/v1/cluster/members", Body: body},
		a.Name+" is a member, and votes when it has caught up")
}

// clusterRemoveCmd removes a member.
type clusterRemoveCmd struct {
	Name string `arg:"" help:"Name of the node."`
	cmdutil.ClientFlags
}

// Help says what becomes of the node.
func (*clusterRemoveCmd) Help() string {
	return `The node stops when it learns of it (exit code 14). To have it back, or to replace one that has lost its disk, remove
it, then start it with an empty data directory and --join.

Example:

    doubledutch cluster remove n3`
}

// Run removes the node.
func (r *clusterRemoveCmd) Run(c *cmdutil.Console) error {
	if err := checkNodeName(r.Name); err != nil {
		return err
	}
	return change(&r.ClientFlags, c, cmdutil.Request{Method: "DELETE", Path: cmdutil.Name(r.Name).Path("cluster/members")}, r.Name+" is no longer a member")
}

// clusterPromoteCmd makes a voter.
type clusterPromoteCmd struct {
	Name string `arg:"" help:"Name of the node."`
	cmdutil.ClientFlags
}

// Help says when it is needed.
func (*clusterPromoteCmd) Help() string {
	return `A node that joined votes automatically once it has caught up, so this is seldom needed.

Example:

    doubledutch cluster promote n4`
}

// Run promotes the node.
func (p *clusterPromoteCmd) Run(c *cmdutil.Console) error {
	if err := checkNodeName(p.Name); err != nil {
		return err
	}
	return change(&p.ClientFlags, c, cmdutil.Request{Method: "POST", Path: "/v1/cluster/members", Body: map[string]string{"promote": p.Name}}, p.Name+" votes")
}

// clusterTransferCmd hands leadership over.
type clusterTransferCmd struct {
	Name string `arg:"" optional:"" help:"Name of the node that shall lead (default: the one that is most up to date)."`
	cmdutil.ClientFlags
}

// Help shows examples.
func (*clusterTransferCmd) Help() string {
	return `A leader that is stopped with SIGTERM hands leadership over automatically.

Examples:

    doubledutch cluster transfer
    doubledutch cluster transfer n2`
}

// Run hands leadership over.
func (t *clusterTransferCmd) Run(c *cmdutil.Console) error {
	body, said := map[string]string{}, "leadership was handed over"
	if t.Name != "" {
		if err := checkNodeName(t.Name); err != nil {
			return err
		}
		body["to"], said = t.Name, t.Name+" leads"
	}
	return change(&t.ClientFlags, c, cmdutil.Request{Method: "POST", Path: "/v1/cluster/transfer", Body: body}, said)
}

// change makes a request that changes the cluster and prints what was done.
func change(f *cmdutil.ClientFlags, c *cmdutil.Console, r cmdutil.Request, said string) error {
	return f.Report(c, r, &struct{}{}, func() string { return said })
}

func checkNodeName(name string) error {
	return exitcode.With(exitcode.Usage, node.CheckName(name))
}
