//go:build linux && compat

package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

func TestPythonClientKeepsItsPublicAPI(t *testing.T) {
	t.Parallel()
	python := prereq.Tool(t, "python3")
	requireSuperset(t, 1550, func(t *testing.T, tr tree) surface {
		return surfaceOfLines(mustRun(t, ".", python, "-B", "testdata/python_api.py", tr.root))
	})
}

func TestTypeScriptClientKeepsItsPublicAPI(t *testing.T) {
	t.Parallel()
	node := prereq.Tool(t, "node")
	tools := filepath.Join(current.root, "clients/typescript")
	installNodeModules(t, current.root)
	requireSuperset(t, 9000, func(t *testing.T, tr tree) surface {
		return surfaceOfLines(mustRun(t, ".", node, "testdata/typescript_api.mjs", tr.root, tools))
	})
}

// surfaceOfLines reads the output of a script that prints one fact per line.
func surfaceOfLines(text string) surface {
	s := surface{}
	for line := range strings.Lines(text) {
		s.add("%s", strings.TrimSpace(line))
	}
	return s
}
