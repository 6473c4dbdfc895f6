//go:build linux

package conformance

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const optionsPage = "docs/reference/options.md"

// A declaration says where an interface declares options. The names are the first group of pattern,
// in those parts of the files that match within, or anywhere if within is empty.
type declaration struct {
	files, within, pattern string
}

const (
	javaSources = "clients/java/client/src/main/java/io/github/doubledutch/"

	// The CLI's reference is generated from its grammar.
	cliReference = "docs/reference/cli.md"

	cliFlag         = "(?m)^\\| `(?:-\\w, )?(--[\\w-]+)"
	pythonField     = `(?m)^ +(\w+): `
	typeScriptField = `readonly (\w+)\?:`
)

// optionTables has the tables of the page by their headings, with the sources of their columns.
var optionTables = map[string]struct {
	schemas []string // of the OpenAPI document
	columns map[string][]declaration
}{
	"Locks": {[]string{"Acquire", "AcquireSet"}, map[string][]declaration{
		"CLI": {{cliReference, "### `acquire`.*?\n### ", cliFlag}},
		"Go": {
			{"client/*.go", "", `func (\w+)\(.*\) (?:Lock|Wait|Common)Option`},
			{"client/acquire.go", "", `func \(\w+ \*Client\) (Lock\w+)`},
		},
		"Python": {
			{"clients/python/doubledutch/locks/options.py", "class HoldOptions.*class LockOptions", pythonField},
			{"clients/python/doubledutch/client.py", "", `def (lock\w*)\(`},
			{"clients/python/doubledutch/client.py", `def lock_any\(.*?\)`, `(\w+): int`},
		},
		"TypeScript": {
			{"clients/typescript/src/values/options.ts", "", typeScriptField},
			{"clients/typescript/src/client.ts", "", `(?m)^\t(?:async )?(lock\w+)\(`},
		},
		"Java": {{javaSources + "LockRequest.java", "", `public LockRequest (\w+)\(`}},
	}},
	"Tasks": {[]string{"Claim"}, map[string][]declaration{
		"CLI":    {{cliReference, "### `task claim`.*?\n### ", cliFlag}},
		"Go":     {{"client/*.go", "", `func (\w+)\(.*\) (?:Task|Wait|Common)Option`}},
		"Python": {{"clients/python/doubledutch/base.py", `def once\(.*?\) ->`, pythonField}},
		"TypeScript": {
			{"clients/typescript/src/values/options.ts", `interface (Owner|TTL|Wait)Options.*?\n}`, typeScriptField},
			{"clients/typescript/src/tasks/task-options.ts", `type Schedule .*?\nexport `, typeScriptField},
			{"clients/typescript/src/tasks/task-options.ts", `type OnceOptions .*?\nexport `, typeScriptField},
		},
		"Java": {{javaSources + "TaskRequest.java", "", `public TaskRequest (\w+)\(`}},
	}},
}

// notOnPage lists the names that the page leaves out, with the reason.
var notOnPage = map[string]string{
	"cannot_start": "it is no option, but turns a claim into a report",
	"--mode":       "--shared does the same, and also works with run",
}

// The page must have a row for every request field. Each name in it must exist in its interface, and
// an interface that it shows without an option must not have that option.
func TestOptionsPageMatchesTheInterfaces(t *testing.T) {
	schemas := loadSchemas(t)
	for heading, table := range optionTables {
		t.Run(heading, func(t *testing.T) {
			rows := readOptionTable(t, heading)

			var fields []string
			for _, schema := range table.schemas {
				fields = append(fields, fieldsOf(schemas, schemas[schema])...)
			}
			for _, field := range fields {
				hasField := func(row optionRow) bool { return row["HTTP"] == field }
				if !slices.ContainsFunc(rows, hasField) && notOnPage[field] == "" {
					t.Errorf("%s has no row for the field %q", optionsPage, field)
				}
			}

			checkOptionColumn(t, rows, "HTTP", fields)
			for column, declarations := range table.columns {
				checkOptionColumn(t, rows, column, declaredNames(t, declarations))
			}
		})
	}
}

// checkOptionColumn compares one column with the names that its interface declares.
func checkOptionColumn(t *testing.T, rows []optionRow, column string, declared []string) {
	t.Helper()
	for _, row := range rows {
		listed := row[column]
		if listed != "" && !slices.Contains(declared, listed) {
			t.Errorf("%s lists %q for %s, which has only %v", optionsPage, listed, column, declared)
		}

		// A name that differs from the row's only in style must be the one in this cell.
		for _, name := range declared {
			isSameOption := withoutStyle(name) == withoutStyle(cmp.Or(row["HTTP"], row["TypeScript"]))
			if isSameOption && name != listed && notOnPage[name] == "" {
				t.Errorf("%s lists %q for %s, want %q", optionsPage, listed, column, name)
			}
		}
	}
}

// withoutStyle makes head_start, --head-start and HeadStart equal.
func withoutStyle(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(name))
}

// An optionRow has an option's name by column. A cell that does not start with code has no name.
type optionRow map[string]string

// readOptionTable returns the rows of the table below a heading of the page.
func readOptionTable(t *testing.T, heading string) []optionRow {
	t.Helper()
	_, section, found := strings.Cut(readSources(t, optionsPage), "\n## "+heading+"\n\n")
	if !found {
		t.Fatalf("%s has no heading %q", optionsPage, heading)
	}
	table, _, _ := strings.Cut(section, "\n\n")
	lines := strings.Split(table, "\n")
	columns := strings.Split(lines[0], "|")

	name := regexp.MustCompile("^ `([\\w-]+)")
	var rows []optionRow
	for _, line := range lines[2:] {
		row := optionRow{}
		for i, cell := range strings.Split(line, "|") {
			if match := name.FindStringSubmatch(cell); match != nil {
				row[strings.TrimSpace(columns[i])] = match[1]
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// declaredNames reads the names from the source text, so that the test needs no other toolchain.
func declaredNames(t *testing.T, declarations []declaration) []string {
	t.Helper()
	var names []string
	for _, source := range declarations {
		text := readSources(t, source.files)
		if source.within != "" {
			parts := regexp.MustCompile("(?s)"+source.within).FindAllString(text, -1)
			text = strings.Join(parts, "\n")
		}

		matches := regexp.MustCompile(source.pattern).FindAllStringSubmatch(text, -1)
		if len(matches) == 0 {
			t.Fatalf("found no options with %q; have they moved?", source)
		}
		for _, match := range matches {
			names = append(names, match[1])
		}
	}
	return names
}

// readSources concatenates the files that match a pattern below the repository's root.
func readSources(t *testing.T, pattern string) string {
	t.Helper()
	files, err := filepath.Glob("../../../" + pattern)
	check(t, err)

	var text strings.Builder
	for _, file := range files {
		content, err := os.ReadFile(file)
		check(t, err)
		text.Write(content)
	}
	return text.String()
}
