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

// Table prints aligned columns and remembers the first error. On a terminal, it cuts names and wraps the last column, to fit the width.
// Elsewhere nothing is cut, since a program may read the table.
type Table struct {
	out      *bufio.Writer
	tab      *tabwriter.Writer
	rows     [][]string
	flexible []int // columns that may be cut or wrapped
	width    int   // 0: any
	err      error

	streaming bool  // passOn has printed a part of it
	widest    []int // of the columns of a long table, in characters
}

// NewTable begins a table. texts are the columns in which long texts can stand, counted from 0, or lastColumn.
func NewTable(w io.Writer, texts ...int) *Table {
	out := bufio.NewWriter(w)
	return &Table{out: out, tab: tabwriter.NewWriter(out, 0, 8, 2, ' ', 0), flexible: texts, width: terminalWidth(w)}
}

// terminalWidth is 0 if w is no terminal.
func terminalWidth(w io.Writer) int {
	if !IsTerminal(w) {
		return 0
	}
	if width, _, err := term.GetSize(int(w.(*os.File).Fd())); err == nil && width > 0 {
		return width
	}
	return 80
}

// Row adds a row; its cells hold no tabs or newlines.
func (t *Table) Row(cells ...string) { t.rows = append(t.rows, cells) }

// More says how many rows were left out.
func (t *Table) More(n int) {
	if n > 0 {
		t.Flush()
		t.Line(fmt.Sprintf("... and %d more", n))
	}
}

// Flush prints the rows so far; later ones are aligned anew.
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

// FlushIfLarge prints the rows of a long table once there are many. Columns never become narrower again.
func (t *Table) FlushIfLarge() error {
	if len(t.rows) >= manyRows {
		t.streaming = true
		t.Flush()
	}
	return t.err
}

// keepWidths fills up the cells of the first row to the widths that the columns had before.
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

// Done prints what is left and returns the first error.
func (t *Table) Done() error {
	t.Flush()
	return t.err
}

const (
	manyRows   = 1000
	columnGap  = 2
	minColumn  = 12 // a text is not cut to less
	LastColumn = -1
)

// fit shortens texts until the rows are no wider than width, as far as possible.
func fit(rows [][]string, texts []int, width int) [][]string {
	if width == 0 || len(rows) == 0 || len(texts) == 0 {
		return rows
	}
	texts = slices.Clone(texts)
	for i := range texts {
		if texts[i] == LastColumn {
			texts[i] = len(rows[0]) - 1
		}
	}
	widths := columnWidths(rows)
	excess := columnGap*(len(widths)-1) - width
	for _, w := range widths {
		excess += w
	}
	for ; excess > 0; excess-- {
		widest := texts[0]
		for _, i := range texts {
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
		fitting = append(fitting, fitRow(cells, texts, widths)...)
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

// fitRow cuts the texts of a row, and wraps the last column into more rows.
func fitRow(cells []string, texts, widths []int) [][]string {
	cells = slices.Clone(cells)
	last := len(cells) - 1
	rest := []string{cells[last]}
	for _, i := range texts {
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

// truncate shortens a text that is longer than n characters.
func truncate(text string, n int) string {
	runes := []rune(text)
	if len(runes) <= n {
		return text
	}
	return string(runes[:n-1]) + "…"
}

// wrap breaks a text into lines of at most n characters, between words where it can.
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
