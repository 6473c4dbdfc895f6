package mysql

import "strings"

// version is the reported server version. Drivers adapt to it and some frameworks require a
// minimum, so it is that of a current MySQL 8 release.
const version = "8.4.7-DoubleDutch"

// versionNumber is version as it appears in executable comments such as /*!80407 … */.
const versionNumber = 80407

// systemVariables has the defaults of the variables that drivers, frameworks and proxies read.
var systemVariables = map[string]value{
	"auto_increment_increment": number(1), "autocommit": number(1), "character_set_client": words("utf8mb4"),
	"character_set_connection": words("utf8mb4"), "character_set_database": words("utf8mb4"), "character_set_results": words("utf8mb4"),
	"character_set_server": words("utf8mb4"), "character_set_system": words("utf8mb3"), "collation_connection": words("utf8mb4_0900_ai_ci"),
	"collation_database": words("utf8mb4_0900_ai_ci"), "collation_server": words("utf8mb4_0900_ai_ci"), "default_storage_engine": words("InnoDB"),
	"foreign_key_checks": number(1), "have_openssl": words("YES"), "have_ssl": words("YES"), "hostname": words("doubledutch"), "init_connect": words(""),
	"innodb_lock_wait_timeout": number(50), "innodb_read_only": number(0), "innodb_strict_mode": number(1), "interactive_timeout": number(28800), "license": words("Apache-2.0"),
	"lock_wait_timeout": number(31536000), "lower_case_table_names": number(0), "max_allowed_packet": number(maxPacket),
	"max_execution_time": number(0), "net_buffer_length": number(16384), "net_read_timeout": number(30), "net_write_timeout": number(60),
	"performance_schema": number(0), "protocol_version": number(10), "query_cache_size": number(0), "query_cache_type": words("OFF"),
	"read_only": number(0), "server_id": number(1), "sql_auto_is_null": number(0), "sql_mode": words("STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION"),
	"sql_safe_updates": number(0), "super_read_only": number(0), "system_time_zone": words("UTC"), "time_zone": words("SYSTEM"),
	"transaction_isolation": words("REPEATABLE-READ"), "transaction_read_only": number(0), "tx_isolation": words("REPEATABLE-READ"),
	"tx_read_only": number(0), "unique_checks": number(1), "version": words(version), "version_comment": words("DoubleDutch, a lock server"),
	"version_compile_machine": words("any"), "version_compile_os": words("any"), "wait_timeout": number(28800),
}

// systemVariable compiles @@name or @@scope.name.
func systemVariable(name string) (expression, error) {
	name = strings.ToLower(name)
	global := false
	if scope, rest, ok := strings.Cut(name, "."); ok && (scope == "session" || scope == "global" || scope == "local") {
		name, global = rest, scope == "global"
	}
	v, ok := systemVariables[name]
	if !ok {
		return expression{}, fail(1193, "HY000", "Unknown system variable '%.80s'", name)
	}
	if settable[name] == nil || global {
		return constant(v), nil
	}
	return expression{kind: v.kind, eval: func(c *client) (value, error) { return c.systemValue(name), nil }}, nil
}

// systemValue returns the connection's value of a system variable, or its default.
func (c *client) systemValue(name string) value {
	if name == "autocommit" {
		return truth(c.autocommit)
	}
	if v, ok := c.system[name]; ok {
		return v
	}
	return systemVariables[name]
}

// like reports whether s matches a LIKE pattern. It backtracks only to the most recent %, so it
// cannot take exponential time.
func like(s, pattern string) bool {
	p, n := 0, 0
	percent, after := -1, 0 // position of the most recent %, and the end of its match in s
	for n < len(s) {
		if p < len(pattern) && pattern[p] == '%' {
			percent, after = p, n
			p++
			continue
		}
		if size, ok := likeByte(pattern[p:], s[n]); ok {
			p += size
			n++
			continue
		}
		if percent < 0 {
			return false
		}
		after++
		p, n = percent+1, after
	}
	return strings.Trim(pattern[p:], "%") == ""
}

// likeByte matches c against the first element of a pattern, and returns that element's length.
func likeByte(pattern string, c byte) (size int, ok bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == c
	}
	return 1, pattern[0] == '_' || pattern[0] == c
}
