package redis

import (
	"sync"

	lua "github.com/yuin/gopher-lua"
)

// vm runs scripts, one after the other. It serves all clients, because making a machine costs more than running most scripts. Each run
// gets new globals and tables, so that nothing of a script stays.
type vm struct {
	lua  *lua.LState
	base *lua.LTable // what scripts get copies of
	tx   *tx         // whose script runs
}

var vmPool = sync.Pool{New: func() any { return newVM() }}

func newVM() *vm {
	l := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: 64, RegistrySize: 256, RegistryMaxSize: 64 << 10, MinimizeStackMemory: true})
	openLibraries(l)
	m := &vm{lua: l, base: l.G.Global}
	m.base.RawSetString("redis", m.module())
	return m
}

// run runs a script of t. A machine whose script has failed is not used again.
func (m *vm) run(t *tx, p *program, keys, arguments []string) (any, error) {
	l := m.lua
	m.tx = t
	l.SetContext(newBudget())
	script := l.NewFunctionFromProto(p.proto)
	script.Env = m.globals(p.constants)
	script.Env.RawSetString("KEYS", stringTable(l, keys))
	script.Env.RawSetString("ARGV", stringTable(l, arguments))
	l.Push(script)
	if err := l.PCall(0, 1, nil); err != nil {
		l.Close()
		return nil, scriptError(err)
	}
	reply, err := fromLua(l.Get(-1), 0)
	l.SetTop(0)
	m.tx = nil
	vmPool.Put(m)
	return reply, err
}

// globals returns copies of the functions and libraries of these names.
func (m *vm) globals(names []string) *lua.LTable {
	all := m.lua.NewTable()
	for _, name := range names {
		v := m.base.RawGetString(name)
		if library, ok := v.(*lua.LTable); ok {
			own := m.lua.NewTable()
			library.ForEach(own.RawSet)
			v = own
		}
		if v != lua.LNil {
			all.RawSetString(name, v)
		}
	}
	return all
}
