package internal_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// logLines returns every message that the source logs at info level or above, and whether it can be
// logged above info. A message that is built at run time ends in "…".
func logLines(t *testing.T) map[string]bool {
	t.Helper()
	lines := map[string]bool{}
	for _, root := range []string{".", "../cmd"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			if filepath.ToSlash(path) == "node/raftutil/logger.go" {
				return nil // forwards the Raft library's messages, which are documented as a group
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok {
					if message, method := logged(t, path, call); message != "" {
						lines[message] = lines[message] || method != "Info"
					}
				}
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return lines
}

// logged returns the message and the method name if call is a logger call.
func logged(t *testing.T, path string, call *ast.CallExpr) (message, by string) {
	t.Helper()
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	// index of the message
	at, logs := map[string]int{"Info": 0, "Warn": 0, "Error": 0, "Log": 2}[method.Sel.Name]
	if !logs || len(call.Args) <= at {
		return "", ""
	}
	to := ""
	switch x := method.X.(type) {
	case *ast.Ident:
		to = x.Name
	case *ast.SelectorExpr:
		to = x.Sel.Name
	}
	if !slices.Contains([]string{"log", "Log", "logger", "Logger"}, to) {
		return "", ""
	}
	message = text(call.Args[at])
	if message == "" {
		t.Errorf("%s: a log message does not start with a constant string", path)
	}
	return message, method.Sel.Name
}

// text returns the constant prefix of a string expression.
func text(e ast.Expr) string {
	switch x := e.(type) {
	case *ast.BasicLit:
		s, _ := strconv.Unquote(x.Value)
		return s
	case *ast.BinaryExpr:
		return text(x.X) + "…"
	case *ast.Ident: // a constant declared in the same file
		if x.Obj != nil {
			if spec, ok := x.Obj.Decl.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
				return text(spec.Values[0])
			}
		}
	}
	return ""
}

var (
	// A table whose first column is headed "Message" lists log messages, one or more per row.
	lineTable = regexp.MustCompile(`(?m)^\| Message \|.*\n\|[-|]+\|\n((?:\|.*\n)+)`)
	quoted    = regexp.MustCompile("`([^`]+)`")
)

// documentedLines returns the log messages listed in a page's tables.
func documentedLines(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, table := range lineTable.FindAllStringSubmatch(string(text), -1) {
		for row := range strings.Lines(table[1]) {
			for _, m := range quoted.FindAllStringSubmatch(strings.Split(row, "|")[1], -1) {
				lines = append(lines, m[1])
			}
		}
	}
	return lines
}

// isLine reports whether a documented message, which may end in "…", matches a logged one.
func isLine(documented, logged string) bool {
	before, cut := strings.CutSuffix(documented, "…")
	return documented == logged || cut && strings.HasPrefix(logged, before)
}

// Every warning and error must be in the manual, and every message in the manual must exist. Info
// messages need not be documented.
func TestLogLinesAreDocumented(t *testing.T) {
	lines := logLines(t)
	if len(lines) < 30 {
		t.Fatalf("only %d lines were found: %v", len(lines), lines)
	}
	documented := documentedLines(t, "../docs/reference/log-messages.md")
	for line, bad := range lines {
		if bad && !slices.ContainsFunc(documented, func(d string) bool { return isLine(d, line) }) {
			t.Errorf("the server logs %q, which is missing from docs/reference/log-messages.md", line)
		}
	}
	for _, d := range documented {
		found := strings.HasPrefix(d, "component=")
		for line := range lines {
			found = found || isLine(d, line)
		}
		if !found {
			t.Errorf("docs/reference/log-messages.md lists %q, which is never logged", d)
		}
	}
}
