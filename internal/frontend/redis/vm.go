package redis

import (
	"sync"

	lua "github.com/yuin/gopher-lua"
)

// vm is a Lua interpreter that runs one script at a time. Interpreters are pooled across clients,
// because creating one costs more than running most scripts. Each run gets fresh globals and
// library tables, so that a script leaves nothing behind.
type vm struct {
	lua  *lua.LState
	base *lua.LTable // the globals, of which scripts get copies
	tx   *tx         // the transaction of the running script
}

var vmPool = sync.Pool{New: func() any { return newVM() }}

func newVM() *vm {
	l := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: 64, RegistrySize: 256, RegistryMaxSize: 64 << 10, MinimizeStackMemory: true})
	openLibraries(l)
	m := &vm{lua: l, base: l.G.Global}
	m.base.RawSetString("redis", m.module())
	return m
}

// run runs a script within t. If the script raises an error, the interpreter is closed.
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
	reply, err := fromLua(l.Get(-1), 0, &t.replyBudget)
	l.SetTop(0)
	m.tx = nil
	return reply, err
}

// globals returns a table with copies of the named functions and libraries.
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
