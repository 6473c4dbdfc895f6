package supervise

import (
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
)

// commandLine returns the program that runs argv, and its command line, which is "" if Go's quoting
// is right.
func commandLine(argv []string) (program, line string, err error) {
	if program, err = find(argv[0]); err != nil {
		return "", "", err
	}

	switch name := strings.ToLower(filepath.Base(program)); {
	case name == "cmd.exe":
		line, err = shellLine(argv)
		return program, line, err
	case strings.HasSuffix(name, ".bat"), strings.HasSuffix(name, ".cmd"):
		return batchCommandLine(program, argv)
	}
	return program, "", nil
}

// batchCommandLine is commandLine for a batch file.
func batchCommandLine(file string, argv []string) (program, line string, err error) {
	path, err := filepath.Abs(file) // %~dp0 is unreliable with a quoted relative path
	if err != nil {
		return "", "", err
	}
	if line, err = batchLine(path, argv); line == "" {
		return file, "", err
	}

	system, err := windows.GetSystemDirectory()
	return filepath.Join(system, "cmd.exe"), line, err
}
