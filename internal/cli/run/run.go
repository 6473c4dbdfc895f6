package run

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/locks"
	"github.com/doubledutch-lock/doubledutch/internal/supervise"
)

// Cmd runs a command that holds a lock, has a task, or both.
type Cmd struct {
	Name     string           `arg:"" optional:"" predictor:"lock" help:"Name of the lock, or several names separated by commas, to hold all of them. Optional with --once. Not with --any."`
	Command  cmdutil.NonEmpty `short:"c" placeholder:"LINE" help:"Run this line in the shell, instead of a command."`
	Nonblock bool             `short:"n" aliases:"nb" help:"Do not wait: the same as --if-busy=fail."`
	// nil: not given, which matters with --if-busy. Without it, run waits forever, as flock does.
	Wait             *cmdutil.WaitDuration `short:"w" placeholder:"SECONDS" help:"Longest time to wait for the lock or the task (default: no limit)."`
	IfBusy           string                `enum:"wait,skip,fail" default:"wait" help:"What to do if others hold the lock: wait, skip (exit code 0) or fail. With -w, this happens when that time is over."`
	ConflictExitCode uint8                 `short:"E" default:"1" placeholder:"CODE" help:"Exit code if others hold the lock (default ${default})."`
	locks.Options

	Once cmdutil.NonEmpty `placeholder:"KEY" help:"Run the command as the task KEY: once over all machines, and never again after it has succeeded. With --every or --cron, the name of the lock is enough."`
	locks.TaskFlags

	TTL      cmdutil.PositiveDuration `name:"ttl" default:"30s" placeholder:"DURATION" help:"How long the lock stays held if this machine dies (default ${default})."`
	Grace    *cmdutil.Duration        `placeholder:"DURATION" help:"If the lock cannot be kept: time between TERM and KILL (default: a sixth of --ttl)."`
	OnLost   string                   `enum:"kill,signal,warn" default:"kill" help:"If the lock cannot be kept: kill the command in time (TERM, then KILL), signal (TERM only) or warn."`
	Leftover string                   `enum:"wait,kill,leave" default:"wait" help:"Processes that the command leaves running: wait for them, kill them (TERM, then KILL), or leave those that have left its process group."`
	Reason   string                   `placeholder:"TEXT" help:"Why the lock is held, for others to see (default: the name of the command)."`
	Verbose  bool                     `help:"Report each step on standard error."`
	cmdutil.ServerFlags

	lineGiven bool // -c is on the command line, so that a command after -- contradicts it
}

// Help shows how a script uses it.
func (*Cmd) Help() string {
	return `    doubledutch run NAME [flags] -- COMMAND

The command runs without a shell. It has the standard input, output and error of run, and run ends with its exit code. The
lock is released when the command and all processes that it has started have ended. If the lock cannot be kept, because no server can
be reached, all of them are killed before another client can get the lock. Short flags mean the same as those of flock(1).

Examples:

    doubledutch run database -- ./migrate --all
    doubledutch run -n backups -- rsync -a /data /mnt/backup || echo "another backup is running"
    doubledutch run -w 60 -E 75 accounts/alice,accounts/bob -- ./transfer
    doubledutch run --slots 3 --ttl 10s gpu -- ./render scene-17
    doubledutch run --any phone/a,phone/b -- sh -c './test-on "$DOUBLEDUTCH_LOCK"'
    doubledutch run --once migrate-42 -- ./migrate
    doubledutch run nightly --cron "30 2 * * *" --start-within 2h --if-busy=skip -- ./nightly-job

The command finds in its environment: DOUBLEDUTCH_LOCK, DOUBLEDUTCH_TOKEN (for fencing), DOUBLEDUTCH_KEY_FILE and
DOUBLEDUTCH_SERVER; with --slots also DOUBLEDUTCH_PERMIT, the number of its slot; for a task also DOUBLEDUTCH_TASK and its token and key file; and the descriptors DOUBLEDUTCH_EXPIRES_FD and
DOUBLEDUTCH_LOST_FD, which say until when the lock is held, and when it is lost.`
}

// AfterApply decides between flags that say the same thing in different ways.
func (r *Cmd) AfterApply(ctx *kong.Context) error {
	s := cmdutil.NewSources(ctx)
	for _, rivals := range [][]string{{"shared", "exclusive"}, {"nonblock", "wait"}, {"every", "cron"}} {
		if err := s.PickOne(rivals...); err != nil {
			return err
		}
	}
	if err := r.Resolve(r.Name, s); err != nil {
		return err
	}
	return r.check(s)
}

// check refuses what contradicts itself.
func (r *Cmd) check(s *cmdutil.Sources) error {
	r.lineGiven = s.From["command"] == cmdutil.FromCommandLine
	task := r.task()
	if r.Nonblock && s.From["if-busy"] > s.From["nonblock"] {
		r.Nonblock = false
	}
	switch {
	case r.Nonblock && s.From["if-busy"] == s.From["nonblock"] && r.IfBusy != "fail":
		return errors.New("--nonblock and --if-busy contradict each other: give one of them")
	case r.Once == "" && r.Scheduled() && r.IsPool():
		return errors.New("name the task with --once: it cannot have the names of --any")
	case !r.HasLock() && task == "":
		return errors.New("name a lock, or a task with --once")
	case task == "" && (r.MaxAttempts > 0 || r.Keep != -1):
		return errors.New("--keep and --max-attempts need a task: give --once, --every or --cron as well")
	case r.grace() > r.TTL.Value()/3:
		return fmt.Errorf("--grace can be at most a third of --ttl, or one failed renewal would end the command; for a grace of %s, give --ttl %s",
			cmdutil.FormatSeconds(r.grace().Seconds()), cmdutil.FormatSeconds(3*r.grace().Seconds()))
	}
	if r.Nonblock {
		r.IfBusy = "fail"
	}
	return r.CheckSchedule()
}

// grace is the time between TERM and KILL.
func (r *Cmd) grace() time.Duration {
	if r.Grace == nil {
		return r.TTL.Value() / 6
	}
	return r.Grace.Value()
}

// reserve is how long before the end of the lease the command is killed. The client's own margin comes on top of it.
func (r *Cmd) reserve() time.Duration { return min(r.TTL.Value()/8, 2*time.Second) }

// task is the name of the task, or "".
func (r *Cmd) task() string {
	if r.Once == "" && r.Scheduled() {
		return r.List()
	}
	return string(r.Once)
}

// waitLimit is how long to wait. Negative: as long as it takes.
func (r *Cmd) waitLimit() time.Duration {
	switch {
	case r.Wait != nil:
		return time.Duration(*r.Wait)
	case r.IfBusy == "wait":
		return -1
	}
	return 0
}

// Run acquires, runs the command, and releases.
func (r *Cmd) Run(c *cmdutil.Console) error {
	switch {
	case r.lineGiven && len(c.Command) > 0:
		return exitcode.With(exitcode.Usage, errors.New("give one command: the line of -c, or a command of its own"))
	case r.Command != "" && len(c.Command) == 0:
		c.Command = shellCommand(string(r.Command))
	case len(c.Command) == 0:
		return exitcode.With(exitcode.Usage, errors.New(`no command: write it after --, as in "doubledutch run db -- ./migrate"`))
	}
	if !supervise.Supported() {
		return exitcode.With(exitcode.RunFailed, supervise.ErrUnsupported)
	}
	if code, err := supervise.Check(c.Command); err != nil {
		if code == exitcode.RunNotFound && len(c.Command) == 1 && strings.Contains(c.Command[0], " ") {
			err = fmt.Errorf("%w; to have the shell run a line, give it to -c", err)
		}
		return exitcode.With(code, err)
	}
	signals := supervise.Listen()
	server, err := r.Open()
	if err != nil {
		return exitcode.With(exitcode.Usage, err)
	}
	err = (&job{cmd: r, console: c, server: server, start: time.Now()}).run(signals)
	if exitcode.Of(err) != exitcode.RunLost { // after a loss, no request is worth waiting for
		_ = server.Close()
	}
	if err == nil || errors.Is(err, cmdutil.ErrSilent) || errors.Is(err, cmdutil.ErrInterrupted) { // other errors have to be told
		signals.Follow()
	}
	return r.AddCredentialHint(err)
}
