//go:build linux && clients

package protocols

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/prereq"
)

// TestMySQLMeansTheSame asks MariaDB and our door for the values of many expressions. Names of locks are made by them, so ours has to be the same,
// character for character, or an error.
func TestMySQLMeansTheSame(t *testing.T) {
	prereq.Tool(t, "mariadb")
	if _, err := exec.LookPath("mariadbd"); err != nil {
		prereq.Missing(t, "MariaDB")
	}
	there, here := mysqlNode{host: serveMariaDB(t)}.connect(t), mysqlNode{host: serve(t)}.connect(t)
	const each = 400
	for seed, settings := range []string{
		"sql_mode=''", "sql_mode='PIPES_AS_CONCAT'", "sql_mode='ANSI'", "sql_mode='NO_BACKSLASH_ESCAPES,PIPES_AS_CONCAT'", "NAMES latin1", "NAMES utf8mb4 COLLATE utf8mb4_bin",
	} {
		for _, c := range []*mysqlConnection{there, here} {
			expect(t, settings, c.do("SET "+settings+"; SELECT 'done'"), "done")
		}
		g, refused := maker{rand.New(rand.NewPCG(uint64(seed), 7))}, 0
		for range each {
			e := "CONCAT(" + g.expression(3) + ")"
			want, got := there.ask(e), here.ask(e)
			if strings.HasPrefix(got, "ERROR ") {
				refused++
			} else if got != want {
				t.Errorf("with %s, %s is %q, and %q for MariaDB", settings, e, got, want)
			}
		}
		if refused > each/2 {
			t.Errorf("with %s, %d of %d expressions were refused", settings, refused, each)
		}
	}
}

// maker makes expressions at random.
type maker struct{ *rand.Rand }

func (g maker) one(of ...string) string { return of[g.IntN(len(of))] }

func (g maker) value() string {
	switch g.IntN(8) {
	case 0:
		return g.one("0", "7", "007", "9223372036854775807", "9223372036854775808", "18446744073709551615", "99999999999999999999")
	case 1:
		return g.one("1.50", ".5", "00.10", "3.", "0.000000000000000000001", "12345678901234567890.12")
	case 2:
		return fmt.Sprintf("%d.%de%d", g.IntN(10), g.Uint64N(1e17), g.IntN(50)-25)
	case 3:
		return g.one("x'41'", "0x4a6f62", "b'1000001'", "_utf8mb4'job'", "_latin1'a'", "N'job'", "TRUE", "NULL", "DATABASE()")
	default:
		return g.one("'job'", "'Job'", "'a' 'b'", "'it''s'", `'a\n\_b'`, `'a\\'`, `'a\x'`, `"job"`, "'12'", "'3.50x'", "' 4 '", "''", "'é'", "'Ä-ß'", "'1e3'", "'-7'")
	}
}

// expression makes one that is so many deep at most.
func (g maker) expression(deep int) string {
	if deep == 0 || g.IntN(4) == 0 {
		return g.value()
	}
	e := func() string { return g.expression(deep - 1) }
	count := func() string { return g.one("0", "1", "2", "3", "-2", "1.5", "2.5", "'2'", "2.5e0", "64") }
	switch g.IntN(12) {
	case 0:
		return e() + g.one(" + ", " - ", " * ", " % ", " MOD ", " || ") + e()
	case 1:
		return "(" + e() + g.one(" = ", " < ", " <> ", " >= ", " <=> ", " AND ", " OR ") + e() + ")"
	case 2:
		return g.one("- ", "NOT ", "! ", "+ ") + g.value()
	case 3:
		return "CONCAT(" + e() + ", " + e() + ")"
	case 4:
		return "CONCAT_WS(" + e() + ", " + e() + ", " + e() + ")"
	case 5:
		return g.one("LEFT", "RIGHT", "SUBSTRING", "MID") + "(" + e() + ", " + count() + g.one(")", ")", ", 2)")
	case 6:
		return "SUBSTRING(" + e() + " FROM " + count() + " FOR " + count() + ")"
	case 7:
		return g.one("LOWER", "UPPER", "TRIM", "MD5", "SHA1", "CRC32", "LENGTH", "CHAR_LENGTH") + "(" + e() + ")"
	case 8:
		return "CAST(" + e() + " AS " + g.one("CHAR", "CHAR(3)", "SIGNED", "UNSIGNED", "DECIMAL(20, 2)", "DECIMAL", "DOUBLE") + ")"
	case 9:
		return g.one("IF(", "COALESCE(", "REPLACE(") + e() + ", " + e() + ", " + e() + ")"
	case 10:
		return "CASE " + g.one("", e()) + " WHEN " + e() + " THEN " + e() + " ELSE " + e() + " END"
	default:
		return "(" + e() + " IS " + g.one("", "NOT ") + g.one("NULL", "TRUE", "FALSE") + ")"
	}
}
