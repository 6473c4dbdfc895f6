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

// Table prints aligned columns, and remembers the first write error. On a terminal, it truncates or
// wraps flexible columns to fit the width. Other output is never shortened, because a program may
// read it.
type Table struct {
	out      *bufio.Writer
	tab      *tabwriter.Writer
	rows     [][]string
	flexible []int // columns that may be truncated or wrapped
	width    int   // of the terminal; 0 if unlimited
	err      error

	streaming bool  // FlushIfLarge has printed some rows
	widest    []int // column widths so far, in characters, while streaming
}

// NewTable starts a table. flexible lists the columns that may be shortened, counting from 0; see
// also LastColumn.
func NewTable(w io.Writer, flexible ...int) *Table {
	out := bufio.NewWriter(w)
	return &Table{out: out, tab: tabwriter.NewWriter(out, 0, 8, 2, ' ', 0), flexible: flexible, width: terminalWidth(w)}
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
	rows := fit(t.rows, t.flexible, t.width)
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
	manyRows   = 1000
	columnGap  = 2
	minColumn  = 12 // flexible columns are not shortened below this
	LastColumn = -1
)

// fit shortens the flexible columns until the rows fit in width, as far as possible.
func fit(rows [][]string, flexible []int, width int) [][]string {
	if width == 0 || len(rows) == 0 || len(flexible) == 0 {
		return rows
	}
	flexible = slices.Clone(flexible)
	for i := range flexible {
		if flexible[i] == LastColumn {
			flexible[i] = len(rows[0]) - 1
		}
	}
	widths := columnWidths(rows)
	excess := columnGap*(len(widths)-1) - width
	for _, w := range widths {
		excess += w
	}
	for ; excess > 0; excess-- {
		widest := flexible[0]
		for _, i := range flexible {
			if widths[i] > widths[widest] {
				widest = i
			}
		}
		if widths[widest] <= minColumn {
			break
		}
		widths[widest]--
	}
	var fitting [][]string
	for _, cells := range rows {
		fitting = append(fitting, fitRow(cells, flexible, widths)...)
	}
	return fitting
}

func columnWidths(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, cells := range rows {
		for i, c := range cells {
			widths[i] = max(widths[i], utf8.RuneCountInString(c))
		}
	}
	return widths
}

// fitRow truncates the flexible cells of a row, and wraps the last one into additional rows.
func fitRow(cells []string, flexible, widths []int) [][]string {
	cells = slices.Clone(cells)
	last := len(cells) - 1
	rest := []string{cells[last]}
	for _, i := range flexible {
		switch {
		case i < last:
			cells[i] = truncate(cells[i], widths[i])
		case i == last:
			rest = wrap(cells[last], widths[last])
		}
	}
	rows := [][]string{cells}
	cells[last] = rest[0]
	for _, text := range rest[1:] {
		more := make([]string, len(cells))
		more[last] = text
		rows = append(rows, more)
	}
	return rows
}

// truncate shortens text to n characters.
func truncate(text string, n int) string {
	runes := []rune(text)
	if len(runes) <= n {
		return text
	}
	return string(runes[:n-1]) + "…"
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
