package supervise

import (
	"errors"
	"time"
)

// Lease is what the command must not outlive. Its methods are called from one goroutine.
type Lease interface {
	// Remaining is how long the lease can be relied on from now, as known at the time of the call, counted from the moment at
	// which the last acknowledged request was sent. Not positive when it is over.
	Remaining() time.Duration
	// Lost is closed when the lease is known to be gone, or cannot be relied on any more.
	Lost() <-chan struct{}
}

// OnLost is what happens to a command whose lease comes to its end.
type OnLost string

const (
	// Kill: TERM, and KILL to everything before the lease can be somebody else's.
	Kill OnLost = "kill"
	// Signal: TERM only.
	Signal OnLost = "signal"
	// Warn: nothing but a line of text, and what the command can read from its descriptors.
	Warn OnLost = "warn"
)

// Leftover is what happens to processes that are still there when the command itself has ended.
type Leftover string

const (
	// Wait: Run waits for their end.
	Wait Leftover = "wait"
	// End: they are ended, TERM first.
	End Leftover = "kill"
	// Leave: those that have left the command's process group stay; the others are waited for.
	Leave Leftover = "leave"
)

// Options say what to run, and how.
type Options struct {
	// Argv is the command and its arguments. The command is looked for in PATH, and run without a shell.
	Argv []string
	// Env is its environment; variables for the descriptors are added.
	Env []string
	// Lease is held until Run returns, by the caller.
	Lease Lease
	// Grace is how long the command has between TERM and KILL.
	Grace time.Duration
	// Reserve is how long before the end of the lease KILL is sent, so that the kernel has time to do it. More than 0.
	Reserve time.Duration
	// Poll is how often the lease is asked how long it remains.
	Poll time.Duration
	// OnLost and Leftover must be one of the constants.
	OnLost   OnLost
	Leftover Leftover
	// Files are created for the command, and removed after it has exited, even if the caller is
	// killed.
	Files []File
	// Say prints a line for a person. It is called from one goroutine, and its being slow delays nothing but other lines.
	Say func(line string)
}

// File is a temporary file for the command, which only the current user can access.
type File struct {
	// Variable is the environment variable that receives the path of the file.
	Variable string
	// Name is the base name of the file, and Content its initial content.
	Name, Content string
	// Collect asks for the final content in Outcome.Collected. At most one file may set it.
	Collect bool
}

// MaxCollected is the most that a command may write to a collected file, in bytes.
const MaxCollected = 8 << 10

// Outcome is how a run has ended. When Run returns, nothing of the command is left, except what Leave leaves and what Signal
// and Warn let go on.
type Outcome struct {
	// Code is the command's exit code as a shell tells it: 126 if it could not be executed, 127 if it was not found, 128+n if
	// signal n ended it.
	Code int
	// Begun: the command was started, or may have been. Otherwise nothing of it has run.
	Begun bool
	// Lost: the command was told to end, or killed, because its lease came to the end, or could not begin any more.
	Lost bool
	// Interrupted: SIGINT has ended the command, or what it had left behind. With Alone, the command had the terminal, so that Ctrl-C has
	// reached no other part of the job.
	Interrupted, Alone bool
	// Collected is the final content of the file with Collect set. If it is longer than
	// MaxCollected, it has been truncated.
	Collected []byte
}

// ErrUnsupported is returned by Run where the system has nothing to build on.
var ErrUnsupported = errors.New("running a command under a lock works on Linux, macOS and Windows only")

// Names of the variables of the command's environment that tell the numbers of descriptors.
const (
	// ExpiresVariable: reading that descriptor at offset 0 gives one line, "held" or "lost", a space, and the moment at which
	// the command is killed, in seconds of CLOCK_BOOTTIME (the first number in /proc/uptime), always of the same length.
	ExpiresVariable = "DOUBLEDUTCH_EXPIRES_FD"
	// LostVariable: reading that descriptor blocks until the command is to end because of its lease.
	LostVariable = "DOUBLEDUTCH_LOST_FD"
)
