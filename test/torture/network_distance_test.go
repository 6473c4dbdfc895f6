//go:build linux && torture

package torture

import (
	"errors"
	"net"
	"os"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/delay"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// roundTripEnv makes the test binary act as a delay, with this round trip.
const roundTripEnv = "TORTURE_ROUND_TRIP"

// distantNetwork adds a round trip to the traffic between the nodes of another network, whose faults
// still apply. Each node's peer port is behind a delay, which is a process on the node's host. Many
// kernels lack netem, which would otherwise do that.
type distantNetwork struct {
	network
	backends []string // where the nodes listen for their peers
	delays   []*harness.Process
}

// newDistantNetwork takes over near. The caller must close the result, even after an error.
func newDistantNetwork(near network, roundTrip time.Duration) (*distantNetwork, error) {
	d := &distantNetwork{network: near, backends: harness.FreeAddresses(nodeCount)}
	self, err := os.Executable()
	if err != nil {
		return d, err
	}

	for node, backend := range d.backends {
		front, _ := near.peerAddr(node)
		p, err := harness.Start(harness.Command{
			Argv:   append(near.wrap(node), self, front, backend),
			Env:    []string{roundTripEnv + "=" + roundTrip.String()},
			Stderr: os.Stderr,
		})
		if err != nil {
			return d, err
		}
		d.delays = append(d.delays, p)
	}
	return d, nil
}

func (d *distantNetwork) peerAddr(node int) (listen, advertise string) {
	_, advertise = d.network.peerAddr(node)
	return d.backends[node], advertise
}

func (d *distantNetwork) close() error {
	for _, p := range d.delays {
		p.KillAll()
	}
	return d.network.close()
}

// serveDelay is the process of a delay. It returns only if it fails.
func serveDelay(roundTrip, front, backend string) error {
	duration, err := time.ParseDuration(roundTrip)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", front)
	if err != nil {
		return err
	}
	delay.Serve(l, backend, duration)
	return errors.New("the delay cannot accept connections at " + front)
}
