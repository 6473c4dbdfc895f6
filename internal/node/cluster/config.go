package cluster

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Config says how a node finds its cluster. Members, Join and Await apply only to a node that has
// no Raft log yet. With none of them, the node bootstraps a cluster of one.
type Config struct {
	// Name is this node's name. Once it is stored in the data directory, Name must be the same or
	// empty.
	Name string
	// Listen opens the transport to the other nodes. It is called once.
	Listen func(Hooks) (Transport, error)
	// Members maps names to addresses for bootstrapping a new cluster. It includes this node and
	// must be the same on all nodes.
	Members map[string]string
	// Join is the address of any member of a running cluster that this node should join.
	Join string
	// Await makes the node wait until a running cluster adds it.
	Await bool
	// Timing should suit the latency between the nodes. The zero value means LAN.
	Timing Timing
}

// Timing holds Raft's timeouts.
type Timing struct {
	// Election is about the longest stall of a leader that causes no election. A follower waits up
	// to twice as long before it starts one. A leader without a quorum keeps leading a little longer
	// than Election.
	Election time.Duration
	// Commit is how soon after its last entry a leader sends the commit index to the followers.
	Commit time.Duration
}

var (
	// LAN fails over in about a second, and tolerates stalls of a few hundred milliseconds.
	LAN = Timing{Election: 400 * time.Millisecond, Commit: 10 * time.Millisecond}
	// WAN is for round-trip times of up to 200 ms.
	WAN = Timing{Election: 2 * time.Second, Commit: 50 * time.Millisecond}
)

// EffectiveTiming returns Timing or its default. c may be nil.
func (c *Config) EffectiveTiming() Timing {
	if c == nil {
		return LAN
	}
	return cmp.Or(c.Timing, LAN)
}

// CheckAddress returns an error unless addr is a plain HOST:PORT that a node can have. It rejects
// unspecified, multicast and link-local addresses, which include cloud metadata services. A host
// name is checked when it is resolved for dialling.
func CheckAddress(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	portNumber, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || host == "" || portErr != nil || portNumber == 0 || strings.ContainsAny(host, "/@?#% ") {
		return fmt.Errorf("%q is not a valid node address; use HOST:PORT, for example host1:7334", addr)
	}

	if ip, err := netip.ParseAddr(host); err == nil {
		if ip = ip.Unmap(); ip.IsUnspecified() || ip.IsLinkLocalUnicast() || ip.IsMulticast() {
			return fmt.Errorf("%s is not a valid node address; use a unicast address that is not link-local", addr)
		}
	}
	return nil
}
