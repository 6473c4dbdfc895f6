package locks

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// pool is the flag --any: the names of locks of which some are wanted. They are read after parsing, when it is known whether a comma
// separates names.
type pool struct{ Given []string }

// Decode adds one value.
func (p *pool) Decode(ctx *kong.DecodeContext) error {
	text, err := cmdutil.PopText(ctx)
	p.Given = append(p.Given, text)
	return err
}

// names returns the names of all locks. count is --count, or 0.
func (p pool) names(oneName bool, count int) ([]string, error) {
	var all []string
	for _, text := range p.Given {
		names, err := []string{text}, values.CheckName(text)
		if !oneName {
			names, err = values.Names(text)
		}
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if slices.Contains(all, name) {
				return nil, fmt.Errorf("%q is named twice", name)
			}
			all = append(all, name)
		}
	}
	if count > len(all) {
		return nil, fmt.Errorf("--count can be at most as many as the locks of --any, which are %d", len(all))
	}
	return all, nil
}

// ResolvePool drops --any if the command line has a name. If both are on the command line, that is an error.
func (l *Options) ResolvePool(name string, s *cmdutil.Sources) error {
	if name == "" || len(l.Any.Given) == 0 {
		return nil
	}
	if s.From["any"] == cmdutil.FromCommandLine {
		return errors.New("a name and --any contradict each other: give one of them")
	}
	l.Any.Given, l.Count = nil, 0
	return nil
}

// PoolCount is how many of the locks are wanted; 0: all.
func (l *Options) PoolCount() int {
	if len(l.Any.Given) == 0 {
		return 0
	}
	return max(1, int(l.Count))
}

// describe names the locks that are wanted; name is one that is not free.
func (w *Request) describe(name string) string {
	if w.PoolCount == 0 {
		return fmt.Sprintf("%q", name)
	}
	return fmt.Sprintf("%d of %d locks, such as %q", w.PoolCount, len(w.Names), name)
}

// JoinNames names the locks that are held, with commas between them.
func JoinNames(l *dd.Lease) string { return strings.Join(l.Names(), ",") }
