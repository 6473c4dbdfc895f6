package cmdutil

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"golang.org/x/term"
)

// Table prints aligned columns, and remembers the first write error. It never shortens a cell,
// because names that share a prefix would look identical.
type Table struct {
	out   *bufio.Writer
	tab   *tabwriter.Writer
	rows  [][]string
	width int // at which the last column wraps; 0 if it does not
	err   error

	streaming bool  // FlushIfLarge has printed some rows
	widest    []int // column widths so far, in characters, while streaming
}

// NewTable starts a table.
func NewTable(w io.Writer) *Table {
	out := bufio.NewWriter(w)
	return &Table{out: out, tab: tabwriter.NewWriter(out, 0, 8, columnGap, ' ', 0)}
}

// NewWrappingTable starts a table whose last column is wrapped to fit a terminal. Other output keeps
// each row on one line, because a program may read it.
func NewWrappingTable(w io.Writer) *Table {
	t := NewTable(w)
	t.width = terminalWidth(w)
	return t
}

// terminalWidth returns 0 if w is not a terminal.
func terminalWidth(w io.Writer) int {
	if !IsTerminal(w) {
		return 0
	}
	if width, _, err := term.GetSize(int(w.(*os.File).Fd())); err == nil && width > 0 {
		return width
	}
	return 80
}

// Row adds a row. Cells must not contain tabs or newlines.
func (t *Table) Row(cells ...string) { t.rows = append(t.rows, cells) }

// More reports that n rows were omitted, if n is positive.
func (t *Table) More(n int) {
	if n > 0 {
		t.Flush()
		t.Line(fmt.Sprintf("... and %d more", n))
	}
}

// Flush prints the pending rows. Later rows are aligned separately.
func (t *Table) Flush() {
	rows := fit(t.rows, t.width)
	if t.streaming {
		t.keepWidths(rows)
	}

	for _, cells := range rows {
		if _, err := io.WriteString(t.tab, strings.Join(cells, "\t")+"\n"); err != nil && t.err == nil {
			t.err = err
		}
	}
	t.rows = nil

	if err := errors.Join(t.tab.Flush(), t.out.Flush()); err != nil && t.err == nil {
		t.err = err
	}
}

// FlushIfLarge prints the pending rows if there are many. Columns do not shrink in later rows.
func (t *Table) FlushIfLarge() error {
	if len(t.rows) >= manyRows {
		t.streaming = true
		t.Flush()
	}
	return t.err
}

// keepWidths pads the first row to the widths that the columns have had so far.
func (t *Table) keepWidths(rows [][]string) {
	for _, cells := range rows {
		for i, cell := range cells[:max(0, len(cells)-1)] {
			if i == len(t.widest) {
				t.widest = append(t.widest, 0)
			}
			t.widest[i] = max(t.widest[i], utf8.RuneCountInString(cell))
		}
	}

	if len(rows) == 0 {
		return
	}
	first := slices.Clone(rows[0])
	for i, width := range t.widest[:min(len(t.widest), max(0, len(first)-1))] {
		first[i] += strings.Repeat(" ", width-utf8.RuneCountInString(first[i]))
	}
	rows[0] = first
}

// Line prints text outside the columns.
func (t *Table) Line(text string) {
	t.Flush()
	if _, err := fmt.Fprintln(t.out, text); err != nil && t.err == nil {
		t.err = err
	}
}

// Done prints the pending rows and returns the first error.
func (t *Table) Done() error {
	t.Flush()
	return t.err
}

const (
	manyRows  = 1000
	columnGap = 2
	minColumn = 12 // the narrowest column that is worth wrapping
)

// fit wraps the last column into additional rows, if the other columns leave room for it in width.
func fit(rows [][]string, width int) [][]string {
	if width == 0 || len(rows) == 0 {
		return rows
	}

	last := len(rows[0]) - 1
	room := width
	for _, w := range columnWidths(rows)[:last] {
		room -= w + columnGap
	}
	if room < minColumn {
		return rows
	}

	var fitting [][]string
	for _, cells := range rows {
		others := cells[:len(cells)-1]
		for _, line := range wrap(cells[len(others)], room) {
			fitting = append(fitting, append(slices.Clone(others), line))
			others = make([]string, len(others))
		}
	}
	return fitting
}

func columnWidths(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, cells := range rows {
		for i, cell := range cells {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	return widths
}

// wrap breaks text into lines of at most n characters, at spaces where possible.
func wrap(text string, n int) []string {
	var lines []string
	for runes := []rune(text); ; {
		if len(runes) <= n {
			return append(lines, string(runes))
		}

		end := n
		for i := n; i > n/3; i-- {
			if runes[i] == ' ' {
				end = i
				break
			}
		}
		lines = append(lines, string(runes[:end]))
		runes = []rune(strings.TrimLeft(string(runes[end:]), " "))
	}
}
