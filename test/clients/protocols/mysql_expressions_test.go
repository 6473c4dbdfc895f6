//go:build linux && clients

package protocols

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// Applications compute lock names with SQL expressions, so each random expression must either have
// exactly the value that MariaDB gives it, or fail.
func TestMySQLExpressionsMatchMariaDB(t *testing.T) {
	prereq.Tool(t, "mariadb")
	if _, err := exec.LookPath("mariadbd"); err != nil {
		prereq.Missing(t, "MariaDB")
	}
	reference, ours := mysqlNode{host: serveMariaDB(t)}.connect(t), mysqlNode{host: serve(t)}.connect(t)
	const each = 400
	for seed, settings := range []string{
		"sql_mode=''", "sql_mode='PIPES_AS_CONCAT'", "sql_mode='ANSI'", "sql_mode='NO_BACKSLASH_ESCAPES,PIPES_AS_CONCAT'", "NAMES latin1", "NAMES utf8mb4 COLLATE utf8mb4_bin",
	} {
		for _, c := range []*mysqlConnection{reference, ours} {
			expect(t, settings, c.do("SET "+settings+"; SELECT 'done'"), "done")
		}
		g, rejected := generator{rand.New(rand.NewPCG(uint64(seed), 7))}, 0
		for range each {
			e := "CONCAT(" + g.expression(3) + ")"
			want, got := reference.eval(e), ours.eval(e)
			if strings.HasPrefix(got, "ERROR ") {
				rejected++
			} else if got != want {
				t.Errorf("with %s, %s: got %q, MariaDB returns %q", settings, e, got, want)
			}
		}
		if rejected > each/2 {
			t.Errorf("with %s, %d of %d expressions were rejected", settings, rejected, each)
		}
	}
}

// generator generates random expressions.
type generator struct{ *rand.Rand }

func (g generator) pick(of ...string) string { return of[g.IntN(len(of))] }

func (g generator) value() string {
	switch g.IntN(8) {
	case 0:
		return g.pick("0", "7", "007", "9223372036854775807", "9223372036854775808", "18446744073709551615", "99999999999999999999")
	case 1:
		return g.pick("1.50", ".5", "00.10", "3.", "0.000000000000000000001", "12345678901234567890.12")
	case 2:
		return fmt.Sprintf("%d.%de%d", g.IntN(10), g.Uint64N(1e17), g.IntN(50)-25)
	case 3:
		return g.pick("x'41'", "0x4a6f62", "b'1000001'", "_utf8mb4'job'", "_latin1'a'", "N'job'", "TRUE", "NULL", "DATABASE()")
	default:
		return g.pick("'job'", "'Job'", "'a' 'b'", "'it''s'", `'a\n\_b'`, `'a\\'`, `'a\x'`, `"job"`, "'12'", "'3.50x'", "' 4 '", "''", "'é'", "'Ä-ß'", "'1e3'", "'-7'")
	}
}

// expression returns an expression of at most the given depth.
func (g generator) expression(depth int) string {
	if depth == 0 || g.IntN(4) == 0 {
		return g.value()
	}
	e := func() string { return g.expression(depth - 1) }
	count := func() string { return g.pick("0", "1", "2", "3", "-2", "1.5", "2.5", "'2'", "2.5e0", "64") }
	switch g.IntN(12) {
	case 0:
		return e() + g.pick(" + ", " - ", " * ", " % ", " MOD ", " || ") + e()
	case 1:
		return "(" + e() + g.pick(" = ", " < ", " <> ", " >= ", " <=> ", " AND ", " OR ") + e() + ")"
	case 2:
		return g.pick("- ", "NOT ", "! ", "+ ") + g.value()
	case 3:
		return "CONCAT(" + e() + ", " + e() + ")"
	case 4:
		return "CONCAT_WS(" + e() + ", " + e() + ", " + e() + ")"
	case 5:
		return g.pick("LEFT", "RIGHT", "SUBSTRING", "MID") + "(" + e() + ", " + count() + g.pick(")", ")", ", 2)")
	case 6:
		return "SUBSTRING(" + e() + " FROM " + count() + " FOR " + count() + ")"
	case 7:
		return g.pick("LOWER", "UPPER", "TRIM", "MD5", "SHA1", "CRC32", "LENGTH", "CHAR_LENGTH") + "(" + e() + ")"
	case 8:
		return "CAST(" + e() + " AS " + g.pick("CHAR", "CHAR(3)", "SIGNED", "UNSIGNED", "DECIMAL(20, 2)", "DECIMAL", "DOUBLE") + ")"
	case 9:
		return g.pick("IF(", "COALESCE(", "REPLACE(") + e() + ", " + e() + ", " + e() + ")"
	case 10:
		return "CASE " + g.pick("", e()) + " WHEN " + e() + " THEN " + e() + " ELSE " + e() + " END"
	default:
		return "(" + e() + " IS " + g.pick("", "NOT ") + g.pick("NULL", "TRUE", "FALSE") + ")"
	}
}
