// Command clients tests the Go client that its first argument names against the server whose host
// and port follow. See test/clients/protocols.
package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"runtime/debug"
	"strings"
	"time"
)

// client is a lock library and its test operations. An operation receives the server's address, and
// panics on failure.
type client struct {
	module     string
	operations []operation
}

type operation struct {
	name string
	run  func(address string)
}

var clients = map[string]client{"mysql": mysqlClient, "redislock": redislockClient, "redsync": redsyncClient, "rueidislock": rueidislockClient}

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: clients CLIENT HOST PORT")
		os.Exit(2)
	}
	c, address := clients[os.Args[1]], net.JoinHostPort(os.Args[2], os.Args[3])
	report("version", "ok", version(c.module))
	for _, o := range c.operations {
		outcome, text := "ok", ""
		func() {
			defer func() {
				if wrong := recover(); wrong != nil {
					outcome, text = "failed", fmt.Sprint(wrong)
				}
			}()
			o.run(address)
		}()
		report(o.name, outcome, text)
	}
	report("", "end", "")
}

func report(test, outcome, text string) {
	line, err := json.Marshal(map[string]string{"test": test, "outcome": outcome, "text": text})
	must(err)
	fmt.Println(string(line))
}

// version returns the version of a module that is linked into this program.
func version(module string) string {
	info, _ := debug.ReadBuildInfo()
	for _, m := range info.Deps {
		if m.Path == module {
			return strings.TrimPrefix(m.Version, "v")
		}
	}
	return "unknown"
}

func that(holds bool, what string) {
	if !holds {
		panic("expected that " + what)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// soon calls do after a short delay, while the caller blocks.
func soon(do func()) { time.AfterFunc(300*time.Millisecond, do) }
