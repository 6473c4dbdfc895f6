//go:build linux && kubernetes

// Command app is the application in the test pods. Its file name selects what it does:
//
//	load    use locks until it is killed, and print its counters as a line of JSON every second
//	report  print the fencing token that "doubledutch run" has passed to it
//	freeze  send SIGSTOP to the server in the same pod
package main

import (
	"bytes"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

func main() {
	var err error
	switch name := filepath.Base(os.Args[0]); name {
	case "load":
		err = runLoad()
	case "report":
		_, err = fmt.Println("report with fencing token", os.Getenv("DOUBLEDUTCH_FENCING_TOKEN"))
	case "freeze":
		err = freeze()
	default:
		err = fmt.Errorf("unknown program %s", name)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// freeze needs a pod that shares its process namespace.
func freeze() error {
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return err
	}
	for _, file := range commands {
		if command, _ := os.ReadFile(file); bytes.Contains(command, []byte("\x00serve\x00")) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			return syscall.Kill(pid, syscall.SIGSTOP)
		}
	}
	return errors.New("no server runs in this pod")
}
