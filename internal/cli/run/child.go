package run

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
	"github.com/doubledutch-lock/doubledutch/internal/supervise"
)

// runCommand runs the command, and returns when all its processes have ended.
func (r *job) runCommand(signals *supervise.Signals) error {
	keys := r.keepKeys()
	defer keys.remove()
	lease := newLeaseGroup(r.leases())
	defer lease.stop()
	if r.lock != nil {
		go r.printReleaseRequests(r.lock.Asked(), lease.end)
	}
	out, err := supervise.Run(&supervise.Options{
		Argv: r.console.Command, Env: r.environment(keys), Lease: lease,
		Grace: r.cmd.grace(), Reserve: r.cmd.reserve(), Poll: min(r.cmd.TTL.Value()/50, time.Second),
		Litter: keys.dir, OnLost: supervise.OnLost(r.cmd.OnLost), Leftover: supervise.Leftover(r.cmd.Leftover), Say: r.print,
	}, signals)
	r.commandStarted = out.Begun
	if err != nil {
		return exitcode.With(exitcode.RunFailed, err)
	}
	if why := lease.lossCause(); why != nil {
		r.print(cmdutil.TrimProgramName(why))
	}
	if out.Lost {
		return exitcode.With(exitcode.RunLost, errors.New("the lock could not be kept, so the command was ended"))
	}
	r.verbose(fmt.Sprintf("the command ended with %d", out.Code))
	if out.Code == 0 {
		return nil
	}
	return exitcode.With(out.Code, cmdutil.ErrSilent)
}

// printReleaseRequests prints the requests of other clients for the lock, until end.
func (r *job) printReleaseRequests(asked <-chan dd.Ask, end <-chan struct{}) {
	for {
		select {
		case a := <-asked:
			r.print(fmt.Sprintf("%s asks for the lock within %s: %s", cmdutil.OwnerName(a.Owner), cmdutil.FormatSeconds(a.DueIn.Seconds()), a.Reason))
		case <-end:
			return
		}
	}
}

// leases are the lock and the claim, which the command must not outlive.
func (r *job) leases() []renewable {
	var all []renewable
	if r.lock != nil {
		all = append(all, r.lock)
	}
	if r.claim != nil {
		all = append(all, r.claim)
	}
	return all
}

// environment is the environment of the command: that of this program, with the variables of run.
func (r *job) environment(keys *keyFiles) []string {
	servers, _ := r.cmd.Servers() // open has checked them
	set := map[string]string{
		"DOUBLEDUTCH_SERVER":    strings.Join(servers, ","),
		locks.OuterKeysVariable: strings.Join(locks.OuterKeyFiles(), string(os.PathListSeparator)),
		// Empty ones are not set. They replace those of an outer run.
		"DOUBLEDUTCH_KEY": "", "DOUBLEDUTCH_KEY_FILE": "", "DOUBLEDUTCH_LOCK": "", "DOUBLEDUTCH_TOKEN": "", "DOUBLEDUTCH_TASK": "", locks.PermitVariable: "",
		"DOUBLEDUTCH_TASK_KEY_FILE": "", "DOUBLEDUTCH_TASK_TOKEN": "", "DOUBLEDUTCH_TASK_ATTEMPT": "", supervise.ExpiresVariable: "", supervise.LostVariable: "",
	}
	if os.Getenv("DOUBLEDUTCH_SERVER") == "" {
		set["DOUBLEDUTCH_SERVER_FROM_RUN"] = "1" // the secrets in the environment are for any server, not for these alone
	}
	if r.lock != nil {
		set["DOUBLEDUTCH_LOCK"] = locks.JoinNames(r.lock)
		set["DOUBLEDUTCH_KEY_FILE"] = keys.lock
		set["DOUBLEDUTCH_TOKEN"] = strconv.FormatUint(r.lock.Token(), 10)
		set[locks.PermitVariable] = locks.PermitText(r.lock)
	}
	if r.claim != nil {
		set["DOUBLEDUTCH_TASK"] = r.cmd.task()
		set["DOUBLEDUTCH_TASK_KEY_FILE"] = keys.task
		set["DOUBLEDUTCH_TASK_TOKEN"] = strconv.FormatUint(r.claim.Token(), 10)
		set["DOUBLEDUTCH_TASK_ATTEMPT"] = strconv.Itoa(r.claim.Attempt)
	}
	var env []string
	for _, v := range os.Environ() {
		name, _, _ := strings.Cut(v, "=")
		if _, ours := set[name]; !ours {
			env = append(env, v)
		}
	}
	for name, value := range set {
		if value != "" {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// renewable is a lease of the client.
type renewable interface {
	Remaining() time.Duration
	Lost() <-chan struct{}
	Err() error
}

// leaseGroup is all leases of the command together. It ends with the first of them.
type leaseGroup struct {
	all  []renewable
	lost chan struct{}
	end  chan struct{}
}

func newLeaseGroup(all []renewable) *leaseGroup {
	l := &leaseGroup{all: all, lost: make(chan struct{}), end: make(chan struct{})}
	one := make(chan struct{}, len(all))
	for _, part := range all {
		go func() {
			select {
			case <-part.Lost():
				one <- struct{}{}
			case <-l.end:
			}
		}()
	}
	go func() {
		select {
		case <-one:
			close(l.lost)
		case <-l.end:
		}
	}()
	return l
}

// Remaining is part of supervise.Lease.
func (l *leaseGroup) Remaining() time.Duration {
	least := l.all[0].Remaining()
	for _, part := range l.all[1:] {
		least = min(least, part.Remaining())
	}
	return least
}

// Lost is part of supervise.Lease.
func (l *leaseGroup) Lost() <-chan struct{} { return l.lost }

// lossCause says why a lease was lost; nil if none was.
func (l *leaseGroup) lossCause() error {
	for _, part := range l.all {
		if err := part.Err(); err != nil && errors.Is(err, dd.ErrLost) {
			return err
		}
	}
	return nil
}

func (l *leaseGroup) stop() { close(l.end) }
