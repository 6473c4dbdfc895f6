//go:build linux && clients

package protocols

import (
	"os"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

var mysqlClients = []client{
	{"MySQL", "go-sql-driver/mysql", golang("mysql"), 6},
	{"MySQL", "mariadb", []string{"bash", "mariadb.sh"}, 6},
	{"MySQL", "PyMySQL", python("py_dbapi.py", "pymysql"), 7},
	{"MySQL", "mysqlclient", python("py_dbapi.py", "MySQLdb"), 7},
	{"MySQL", "mysql-connector-python", python("py_dbapi.py", "mysql.connector"), 7},
	{"MySQL", "Tooz", python("py_tooz.py"), 3},
	{"MySQL", "django-mysql", python("py_django.py"), 4},
	{"MySQL", "ActiveRecord", []string{"/usr/bin/ruby", "activerecord.rb"}, 3},
	{"MySQL", "mysql2 (npm)", []string{"node", "mysql2.mjs"}, 4},
	{"MySQL", "mariadb (npm)", []string{"node", "mariadb.mjs"}, 4},
	{"MySQL", "Connector/J", java("ConnectorJ"), 7},
	{"MySQL", "MariaDB Connector/J", java("MariaDB"), 6},
}

// TestMySQLManual runs the examples of docs/migrate/mysql.md.
func TestMySQLManual(t *testing.T) {
	blocks, err := document.Read("docs/migrate/mysql.md", "<!-- run mysql -->")
	if err != nil || len(blocks) == 0 {
		t.Fatalf("the page has %d examples: %v", len(blocks), err)
	}
	interpreter := python()[0]
	if _, err := os.Stat(interpreter); err != nil {
		prereq.Missing(t, "PyMySQL: run tools/install protocol-clients")
	}
	const apiKey = "the-key-of-this-test"
	host := serve(t, "--api-key", apiKey)
	h := &document.Runner{Address: addressOf(host, "HTTP"), Program: program, Python: interpreter}
	for _, b := range blocks {
		for i, line := range b.Code {
			b.Code[i] = strings.ReplaceAll(line, "127.0.0.1", host)
		}
		b.Code = append([]string{"import pymysql", "API_KEY = '" + apiKey + "'"}, b.Code...)
		if err := h.Run(&b); err != nil {
			t.Errorf("line %d: %v", b.Line, err)
		}
	}
}

// TestMySQLLibraryStatements replays, on one connection, the statements of libraries whose
// languages are rarely installed. MariaDB must give the same results.
func TestMySQLLibraryStatements(t *testing.T) {
	prereq.Tool(t, "mariadb")
	hosts := []string{serve(t)}
	if real := serveMariaDB(t); real != "" {
		hosts = append(hosts, real)
	}
	for _, host := range hosts {
		c := mysqlNode{host: host}.connect(t)
		expect(t, "USE", c.do("USE app; SELECT 'done'"), "done")
		for _, s := range []struct{ statement, reply string }{
			{"SELECT GET_LOCK(SUBSTRING(CONCAT(DATABASE(), 'mutex'), 1, 64), 0)", "1"}, // Yii 2
			{"SELECT IS_FREE_LOCK('appmutex')", "0"},
			{"SELECT RELEASE_LOCK(SUBSTRING(CONCAT(DATABASE(), 'mutex'), 1, 64))", "1"},
			// Rust's sqlx, when it connects.
			{"SET sql_mode=(SELECT CONCAT(@@sql_mode, ',PIPES_AS_CONCAT,NO_ENGINE_SUBSTITUTION')),time_zone='+00:00',NAMES utf8mb4 COLLATE utf8mb4_unicode_ci; SELECT 'a' || 'b'", "ab"},
			{"SELECT GET_LOCK('job', 0) AS t1f0c2a /* with_advisory_lock */", "1"},
			{"SELECT GET_LOCK(CONCAT('x:', CRC32('job')), 0), CONCAT_WS(':', 'x', CRC32('job'))", "1\tx:4225294584"},
			{"SELECT LENGTH(SYSDATE(6))", "26"},
			{"SELECT RELEASE_ALL_LOCKS()", "2"},
		} {
			if got := c.do(s.statement); got != s.reply {
				t.Errorf("%s at %s: got %s, want %s", s.statement, host, got, s.reply)
			}
		}
	}
}
