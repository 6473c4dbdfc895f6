//go:build linux || darwin || windows

package supervise

import "time"

// order is what the wrapper tells the guardian, one at a time.
type order struct {
	// Start is the first one.
	Start *start `json:"start,omitempty"`
	// KillAt moves the moment at which the command is killed.
	KillAt instant `json:"kill_at,omitempty"`
	// Lost: the lease is gone.
	Lost bool `json:"lost,omitempty"`
	// Signal is to be passed on to the command's group.
	Signal int `json:"signal,omitempty"`
	// Resume: the wrapper was stopped with the command and goes on. With Terminal, the command is given the terminal again.
	Resume   bool `json:"resume,omitempty"`
	Terminal bool `json:"terminal,omitempty"`
}

// start says how to run the command, which the guardian's own arguments and environment tell.
type start struct {
	KillAt   instant       `json:"kill_at"`
	Grace    time.Duration `json:"grace"`
	OnLost   OnLost        `json:"on_lost"`
	Leftover Leftover      `json:"leftover"`
	// Files are created in a directory called DirName.
	Files   []File `json:"files"`
	DirName string `json:"dir_name"`
	// Group is the process group of the wrapper, whose terminal the command may have. 0: there is no terminal.
	Group int `json:"group"`
	// Foreground: the command has the terminal from the beginning.
	Foreground bool `json:"foreground"`
}

// report is what the guardian tells the wrapper.
type report struct {
	// Started is the process id of the command, and id of its group.
	Started int `json:"started,omitempty"`
	// Stopped: the command was stopped by this signal, and has given up the terminal.
	Stopped int `json:"stopped,omitempty"`
	// Resumed is how many times the wrapper had said Resume by then.
	Resumed int `json:"resumed,omitempty"`
	// Gone is the last one: nothing is left.
	Gone *Outcome `json:"gone,omitempty"`
}
