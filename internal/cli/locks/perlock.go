package locks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// maxPermits is the server's upper bound for a limit, a weight and a usage report.
const maxPermits = 1_000_000_000

// permitCount is a number of permits.
type permitCount int

// UnmarshalText parses a decimal number.
func (p *permitCount) UnmarshalText(text []byte) error {
	n, err := cmdutil.ParseNumber(string(text), maxPermits)
	*p = permitCount(n)
	return err
}

// textValue is a pointer to a T that can parse itself.
type textValue[T any] interface {
	*T
	UnmarshalText(text []byte) error
}

// perLock is a flag whose value can differ between the locks of a request. VALUE applies to all
// locks, and NAME=VALUE to one. The flag can be repeated, and can list several NAME=VALUE pairs
// separated by commas. A later value replaces an earlier one.
type perLock[T comparable, P textValue[T]] struct {
	byName map[string]T // the key "" holds the value without a name
}

type (
	perLockCount  = perLock[permitCount, *permitCount]
	perLockWindow = perLock[cmdutil.PositiveDuration, *cmdutil.PositiveDuration]
)

// Decode adds one occurrence of the flag.
func (p *perLock[T, P]) Decode(ctx *kong.DecodeContext) error {
	text, err := cmdutil.PopText(ctx)
	if err != nil {
		return err
	}
	return p.add(text)
}

// add parses VALUE or a list of pairs. A name may contain commas or equals signs.
func (p *perLock[T, P]) add(text string) error {
	var pairs []string
	for rest, more := text, true; more; {
		name, value, named := strings.Cut(rest, "=")
		if !named {
			pairs = append(pairs, rest)
			break
		}
		value, rest, more = strings.Cut(value, ",")
		pairs = append(pairs, name+"="+value)
	}

	if p.byName == nil {
		p.byName = map[string]T{}
	}
	for _, pair := range pairs {
		at := strings.LastIndexByte(pair, '=')
		if (at < 0 && len(pairs) > 1) || at == 0 {
			return fmt.Errorf("%.100q has a value without a lock name; write NAME=VALUE,NAME=VALUE", text)
		}

		var value T
		if err := P(&value).UnmarshalText([]byte(values.Trim(pair[at+1:]))); err != nil {
			return err
		}
		p.byName[pair[:max(at, 0)]] = value
	}
	return nil
}

// get returns the value for the named lock, or the zero value if there is none.
func (p *perLock[T, P]) get(name string) T {
	if value, ok := p.byName[name]; ok {
		return value
	}
	return p.byName[""]
}

// contains reports whether value was given for any lock.
func (p *perLock[T, P]) contains(value T) bool {
	return slices.Contains(slices.Collect(maps.Values(p.byName)), value)
}

// names returns the locks that have a value of their own, sorted.
func (p *perLock[T, P]) names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.byName)), func(name string) bool { return name == "" })
}
