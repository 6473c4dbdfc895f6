package cmdutil

import (
	"fmt"
	"os"
	"reflect"

	"github.com/alecthomas/kong"
)

// source says where the value of a flag comes from. A greater one counts before a smaller one.
type source int

const (
	FromDefault source = iota
	FromFile
	FromEnv
	FromCommandLine
)

// Sources says where the flags of one command line have their values from.
type Sources struct {
	flags map[string]*kong.Flag
	From  map[string]source
}

// NewSources looks at a context whose values have been applied.
func NewSources(ctx *kong.Context) *Sources {
	s := &Sources{flags: map[string]*kong.Flag{}, From: map[string]source{}}
	for _, f := range ctx.Flags() {
		s.flags[f.Name] = f
		if EnvIsSet(f) {
			s.From[f.Name] = FromEnv
		}
	}
	for _, p := range ctx.Path {
		switch {
		case p.Flag == nil:
		case p.Resolved:
			s.From[p.Flag.Name] = FromFile
		default:
			s.From[p.Flag.Name] = FromCommandLine
		}
	}
	return s
}

// EnvIsSet reports whether the environment gives f a value.
func EnvIsSet(f *kong.Flag) bool {
	for _, name := range f.Envs {
		if _, ok := os.LookupEnv(name); ok {
			return true
		}
	}
	return false
}

// PickOne decides between flags of which only one can count. The one from the stronger source wins and the others lose
// their values; two from the same source contradict each other, unless it is the default.
func (s *Sources) PickOne(names ...string) error {
	winner := ""
	for _, name := range names {
		switch {
		case s.flags[name].Target.IsZero():
		case winner == "":
			winner = name
		case s.From[name] == s.From[winner]:
			return fmt.Errorf("%s and %s contradict each other: give one of them", s.describe(winner), s.describe(name))
		case s.From[name] > s.From[winner]:
			winner = name
		}
	}
	for _, name := range names {
		if name != winner {
			target := s.flags[name].Target
			target.Set(reflect.Zero(target.Type()))
		}
	}
	return nil
}

// describe names a flag in the way in which its value was given.
func (s *Sources) describe(name string) string {
	switch s.From[name] {
	case FromEnv:
		return s.flags[name].Envs[0]
	case FromFile:
		return fmt.Sprintf("%q in the configuration file", name)
	default:
		return "--" + name
	}
}
