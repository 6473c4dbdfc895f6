package locks

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/user"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// Options are the flags of acquire and run that say how a lock is wanted.
type Options struct {
	OneName   bool                     `help:"Take the name as one name, even if it contains a comma."`
	Any       pool                     `predictor:"lock" placeholder:"NAMES" help:"Instead of a name: take any one of these locks, separated by commas, the first that is free. Can be repeated."`
	Count     uint32                   `placeholder:"N" help:"With --any: take so many of the locks (default: 1)."`
	Shared    bool                     `short:"s" help:"Share the lock with other readers."`
	Exclusive bool                     `short:"x" aliases:"e" help:"Hold the lock alone (default)."`
	Slots     uint32                   `placeholder:"N" help:"Use the lock as a semaphore: N clients can hold it at the same time."`
	Take      uint32                   `placeholder:"N" help:"Take so many of the slots (default: 1)."`
	Per       cmdutil.PositiveDuration `placeholder:"DURATION" help:"Let each slot come back after this time, not at the release: a rate."`
	LockDelay cmdutil.Duration         `placeholder:"DURATION" help:"How long the lock stays blocked if the hold expires or is broken."`
	Owner     string                   `placeholder:"TEXT" help:"Who holds the lock, for others to see (default: user@host)."`
}

// Check refuses what contradicts itself.
func (l *Options) Check() error {
	switch {
	case len(l.Any.Given) == 0 && l.Count > 0:
		return errors.New("--count needs --any: the locks of which so many are wanted")
	case len(l.Any.Given) > 0 && l.Shared:
		return errors.New("--any and --shared contradict each other: who takes any of several locks holds it alone")
	case l.Slots > 0 && l.Shared:
		return errors.New("--slots and --shared contradict each other: a semaphore has no readers")
	case l.Slots > 0 && l.Take > l.Slots: // without --slots, the limit of the lock counts
		return errors.New("--take can be at most as much as --slots")
	case l.Per > 0 && l.Slots == 0:
		return errors.New("--per needs --slots: how many may be taken in that time")
	}
	return nil
}

// Names takes the name of a lock, or several with commas between them. With --any, there is no text.
func (l *Options) Names(text string) ([]string, error) {
	if len(l.Any.Given) > 0 {
		names, err := l.Any.names(l.OneName, int(l.Count))
		return names, exitcode.With(exitcode.Usage, err)
	}
	if l.OneName {
		return []string{text}, exitcode.With(exitcode.Usage, values.CheckName(text))
	}
	names, err := values.Names(text)
	if len(names) == 1 {
		names[0] = text
	}
	return names, exitcode.With(exitcode.Usage, err)
}

// DefaultOwner is user@host, as far as known.
func DefaultOwner() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, err := os.Hostname()
	if err != nil {
		return name
	}
	return name + "@" + host
}

func (l *Options) clientOptions() []dd.LockOption {
	options := []dd.LockOption{dd.Owner(cmp.Or(l.Owner, DefaultOwner())), dd.LockDelay(l.LockDelay.Value())}
	if l.Shared {
		options = append(options, dd.Shared())
	}
	if l.Slots > 0 {
		options = append(options, dd.Slots(int(l.Slots)))
	}
	if l.Take > 0 {
		options = append(options, dd.Take(int(l.Take)))
	}
	if l.Per > 0 {
		options = append(options, dd.Per(l.Per.Value()))
	}
	return options
}

// Acquire acquires the locks that w names, all or none.
func (l *Options) Acquire(ctx context.Context, w *Request, more ...dd.LockOption) (*dd.Lease, error) {
	return w.wait(ctx, func(options ...dd.LockOption) (*dd.Lease, error) {
		options = append(append(options, l.clientOptions()...), more...)
		if len(l.Any.Given) > 0 {
			return w.Server.LockAny(ctx, w.Names, append(options, dd.Count(w.PoolCount))...)
		}
		if len(w.Names) > 1 {
			return w.Server.LockAll(ctx, w.Names, options...)
		}
		return w.Server.Lock(ctx, w.Names[0], options...)
	})
}
