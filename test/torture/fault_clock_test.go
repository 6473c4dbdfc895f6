//go:build linux && torture

package torture

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

const (
	// wrongClockLead is how far a wrong clock is ahead. One that is behind would find the other nodes'
	// certificates not yet valid.
	wrongClockLead = 2 * time.Hour

	// monotonicEpoch is the number of seconds from 1885, in which Go's times with a monotonic reading
	// start, to 1970. time.Now adds it to the system clock.
	monotonicEpoch = 2682288000
)

func (c *cluster) wrongClockProgram() string { return filepath.Join(c.dir, "doubledutch-ahead") }

// prepareWrongClock writes a copy of the server whose time.Now adds a larger constant. Its wall clock
// is then wrong, but its monotonic clock is right. Linux has no namespace for the wall clock, and
// tracing every system call would be too slow.
func (c *cluster) prepareWrongClock() error {
	if *upgradeFrom != "" {
		return errors.New("the program with the wrong clock would upgrade its node out of turn")
	}
	image, err := os.ReadFile(c.program)
	if err != nil {
		return err
	}

	sites := additionsOf(image, monotonicEpoch)
	if len(sites) != 1 {
		return fmt.Errorf("found %d places in the binary that look like time.Now on x86-64, want 1", len(sites))
	}
	binary.LittleEndian.PutUint32(image[sites[0]:], monotonicEpoch+uint32(wrongClockLead/time.Second))
	return os.WriteFile(c.wrongClockProgram(), image, 0o700)
}

// additionsOf returns the offsets at which x86-64 code loads constant into a register, and adds it to
// another with the next instruction.
func additionsOf(image []byte, constant uint32) (offsets []int) {
	const movImmediate, rexW, add, lea = 0xb8, 0x48, 0x01, 0x8d
	const registerBits = 0x07

	operand := binary.LittleEndian.AppendUint32(nil, constant)
	for at := 1; ; at++ {
		skipped := bytes.Index(image[at:len(image)-2], operand)
		if skipped < 0 {
			return offsets
		}
		at += skipped

		next := image[at+len(operand):]
		isLoad := image[at-1]&^registerBits == movImmediate
		isAddition := next[0]&^registerBits == rexW && (next[1] == add || next[1] == lea)
		if isLoad && isAddition {
			offsets = append(offsets, at)
		}
	}
}

// leadWithWrongClock restarts a node with a clock that is ahead, and makes it the leader for a while.
// No job may start early (T3).
func (inj *injector) leadWithWrongClock() (bool, error) {
	n := inj.reserve()
	if n == nil {
		return false, errBusy
	}
	defer n.busy.Unlock()

	if err := inj.restartAs(n, inj.c.wrongClockProgram()); err != nil {
		return false, err
	}
	hasLed := eventually(15*time.Second, func() error {
		if v, err := n.view(""); err == nil && v.Leader == n.name {
			return nil
		}
		return errors.Join(errNotYet, n.call(http.MethodPost, "/v1/cluster/transfer", `{"to":"`+n.name+`"}`, nil))
	}) == nil

	time.Sleep(inj.between(2000, 5000))
	return hasLed, inj.restartAs(n, "")
}

// restartAs kills n, and starts it with another binary, or with the cluster's if program is empty.
func (inj *injector) restartAs(n *node, program string) error {
	defer inj.impair(n, "killed")()
	n.kill()

	n.mu.Lock()
	n.program = program
	n.mu.Unlock()
	return n.start()
}
