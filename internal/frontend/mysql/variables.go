package mysql

import "strings"

// version is the reported server version. Drivers adapt to it and some frameworks require a
// minimum, so it is that of a current MySQL 8 release.
const version = "8.4.7-DoubleDutch"

// versionNumber is version as it appears in executable comments such as /*!80407 … */.
const versionNumber = 80407

// systemVariables has the defaults of the variables that drivers, frameworks and proxies read.
var systemVariables = map[string]value{
	"auto_increment_increment": intValue(1),
	"autocommit":               intValue(1),
	"character_set_client":     textValue("utf8mb4"),
	"character_set_connection": textValue("utf8mb4"),
	"character_set_database":   textValue("utf8mb4"),
	"character_set_results":    textValue("utf8mb4"),
	"character_set_server":     textValue("utf8mb4"),
	"character_set_system":     textValue("utf8mb3"),
	"collation_connection":     textValue("utf8mb4_0900_ai_ci"),
	"collation_database":       textValue("utf8mb4_0900_ai_ci"),
	"collation_server":         textValue("utf8mb4_0900_ai_ci"),
	"default_storage_engine":   textValue("InnoDB"),
	"foreign_key_checks":       intValue(1),
	"have_openssl":             textValue("YES"),
	"have_ssl":                 textValue("YES"),
	"hostname":                 textValue("doubledutch"),
	"init_connect":             textValue(""),
	"innodb_lock_wait_timeout": intValue(50),
	"innodb_read_only":         intValue(0),
	"innodb_strict_mode":       intValue(1),
	"interactive_timeout":      intValue(28800),
	"license":                  textValue("Apache-2.0"),
	"lock_wait_timeout":        intValue(31536000),
	"lower_case_table_names":   intValue(0),
	"max_allowed_packet":       intValue(maxPacket),
	"max_execution_time":       intValue(0),
	"net_buffer_length":        intValue(16384),
	"net_read_timeout":         intValue(30),
	"net_write_timeout":        intValue(60),
	"performance_schema":       intValue(0),
	"protocol_version":         intValue(10),
	"query_cache_size":         intValue(0),
	"query_cache_type":         textValue("OFF"),
	"read_only":                intValue(0),
	"server_id":                intValue(1),
	"sql_auto_is_null":         intValue(0),
	"sql_mode":                 textValue("STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION"),
	"sql_safe_updates":         intValue(0),
	"super_read_only":          intValue(0),
	"system_time_zone":         textValue("UTC"),
	"time_zone":                textValue("SYSTEM"),
	"transaction_isolation":    textValue("REPEATABLE-READ"),
	"transaction_read_only":    intValue(0),
	"tx_isolation":             textValue("REPEATABLE-READ"),
	"tx_read_only":             intValue(0),
	"unique_checks":            intValue(1),
	"version":                  textValue(version),
	"version_comment":          textValue("DoubleDutch, a lock server"),
	"version_compile_machine":  textValue("any"),
	"version_compile_os":       textValue("any"),
	"wait_timeout":             intValue(28800),
}

// systemVariable compiles @@name or @@scope.name.
func systemVariable(name string) (expression, error) {
	name = strings.ToLower(name)
	global := false
	if scope, rest, ok := strings.Cut(name, "."); ok && (scope == "session" || scope == "global" || scope == "local") {
		name = rest
		global = scope == "global"
	}

	defaultValue, ok := systemVariables[name]
	if !ok {
		return expression{}, newError(1193, "HY000", "Unknown system variable '%.80s'", name)
	}
	if settable[name] == nil || global {
		return constant(defaultValue), nil
	}
	return expression{
		kind: defaultValue.kind,
		eval: func(c *client) (value, error) { return c.systemValue(name), nil },
	}, nil
}

// systemValue returns the connection's value of a system variable, or its default.
func (c *client) systemValue(name string) value {
	if name == "autocommit" {
		return boolValue(c.autocommit)
	}
	if v, ok := c.system[name]; ok {
		return v
	}
	return systemVariables[name]
}

// like reports whether s matches a LIKE pattern. It backtracks only to the most recent %, so it
// cannot take exponential time.
func like(s, pattern string) bool {
	patternAt := 0
	textAt := 0
	percent := -1 // position of the most recent %
	matchEnd := 0 // the end of its match in s

	for textAt < len(s) {
		if patternAt < len(pattern) && pattern[patternAt] == '%' {
			percent = patternAt
			matchEnd = textAt
			patternAt++
			continue
		}
		if size, ok := likeByte(pattern[patternAt:], s[textAt]); ok {
			patternAt += size
			textAt++
			continue
		}

		if percent < 0 {
			return false
		}
		matchEnd++
		patternAt = percent + 1
		textAt = matchEnd
	}
	return strings.Trim(pattern[patternAt:], "%") == ""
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
