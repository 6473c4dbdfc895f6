package mysql

import (
	"maps"
	"strings"
	"time"
)

// settable lists the system variables that affect statements or responses here. SET changes them
// for the connection. It accepts and ignores all other system variables.
var settable = map[string]func(c *client, v value) (value, error){
	"autocommit": func(c *client, v value) (value, error) {
		c.autocommit = v.isTrue() || strings.EqualFold(v.s, "ON") || strings.EqualFold(v.s, "TRUE")
		return v, nil
	},
	"sql_mode":                 (*client).setMode,
	"character_set_client":     setCharset("character_set_client"),
	"character_set_connection": setCharset("character_set_connection"),
	"character_set_results":    setCharset("character_set_results"),
	"collation_connection":     setCollation,
	"max_execution_time":       setMilliseconds,
	"max_statement_time":       setSeconds,
	"time_zone":                setZone,
	"timestamp": func(_ *client, v value) (value, error) {
		if v.isTrue() {
			return v, unsupported("SET timestamp")
		}
		return v, nil
	},
}

// An assignment is the part of a SET statement that sets one variable.
type assignment struct {
	to  expression
	set func(c *client, v value) error
}

// set parses SET. As in MariaDB, all values are evaluated before the first assignment, and no
// variable changes if any assignment fails.
func (p *parser) set() (*statement, error) {
	if p.word("STATEMENT") != "" {
		return nil, unsupported("SET STATEMENT")
	}

	var assignments []assignment
	var expressions []expression
	for {
		parsed, err := p.setting()
		if err != nil {
			return nil, err
		}
		for _, assign := range parsed {
			assignments = append(assignments, assign)
			expressions = append(expressions, assign.to)
		}
		if p.symbol(",") == "" {
			break
		}
	}

	return &statement{run: func(c *client) (*result, error) {
		values, err := c.evalAll(expressions)
		if err != nil {
			return nil, err
		}

		before := c.state
		before.variables = maps.Clone(c.variables)
		before.system = maps.Clone(c.system)
		for i, assign := range assignments {
			if err := assign.set(c, values[i]); err != nil {
				c.state = before
				return nil, err
			}
		}
		return nil, nil
	}}, nil
}

// setting parses one comma-separated part of SET.
func (p *parser) setting() ([]assignment, error) {
	scopeKeyword := p.word("SESSION", "LOCAL", "GLOBAL", "PERSIST") // in upper case
	if p.word("NAMES") != "" {
		return p.names("character_set_client", "character_set_results", "character_set_connection")
	}
	if p.word("CHARSET") != "" || p.word("CHARACTER") != "" && p.word("SET") != "" {
		return p.names("character_set_client", "character_set_results")
	}

	tok := p.peek()
	scope, name, scoped := strings.Cut(strings.ToLower(tok.text), ".")
	if !scoped {
		scope, name = strings.ToLower(scopeKeyword), scope
	}

	isUserVariable := tok.kind == variableToken
	if !isUserVariable && (settable[name] == nil || tok.kind != wordToken && tok.kind != systemToken) {
		return nil, p.skip(",")
	}
	if !isUserVariable && (scope == "global" || scope == "persist") {
		return nil, unsupported("SET " + strings.ToUpper(scope) + " " + name)
	}

	p.next()
	if p.symbol("=", ":=") == "" {
		return nil, p.unexpected()
	}

	if isUserVariable {
		name = strings.ToLower(tok.text)
		expr, err := p.expression()
		return []assignment{{expr, func(c *client, v value) error { return c.setVariable(name, v) }}}, err
	}
	expr, err := p.settingValue(name)
	return []assignment{setSystem(name, expr)}, err
}

// settingValue parses an expression, or a bare word such as ON, which is taken as a string.
func (p *parser) settingValue(name string) (expression, error) {
	tok := p.peek()
	after := p.tokens[min(p.at+1, len(p.tokens)-1)]
	standsAlone := after.kind == endToken || after.text == "," || after.text == ";" || after.text == "COLLATE"
	if tok.kind == wordToken && standsAlone {
		p.next()
		switch strings.ToUpper(tok.text) {
		case "DEFAULT":
			return constant(systemVariables[name]), nil
		case "NULL":
			return constant(value{}), nil
		}
		return constant(textValue(tok.text)), nil
	}
	return p.expression()
}

// setSystem returns an assignment to a system variable.
func setSystem(name string, to expression) assignment {
	return assignment{to, func(c *client, v value) error {
		v, err := settable[name](c, v)
		if err == nil {
			c.system[name] = v
		}
		return err
	}}
}

// names parses the character set after NAMES or CHARACTER SET, and assigns it to the given
// variables.
func (p *parser) names(variables ...string) (assignments []assignment, err error) {
	tok := p.next()
	if tok.kind != wordToken && tok.kind != stringToken {
		return nil, syntax(p.s[tok.start:])
	}
	charsetName := tok.text
	if strings.EqualFold(charsetName, "DEFAULT") {
		charsetName = utf8Charset.String()
	}

	for _, name := range variables {
		assignments = append(assignments, setSystem(name, constant(textValue(charsetName))))
	}
	if p.word("COLLATE") != "" {
		if collation := p.next().text; !strings.EqualFold(collation, "DEFAULT") {
			assignments = append(assignments, setSystem("collation_connection", constant(textValue(collation))))
		}
	}
	return assignments, nil
}

// setZone sets time_zone.
func setZone(c *client, v value) (value, error) {
	name := v.String()
	if strings.EqualFold(name, "SYSTEM") || strings.EqualFold(name, "UTC") {
		c.zone = time.UTC
		return v, nil
	}
	if offset, err := time.Parse("-07:00", name); err == nil {
		c.zone = offset.Location()
		return v, nil
	}

	zone, err := time.LoadLocation(name)
	if v.kind != text || name == "" || name == "Local" || err != nil {
		return v, newError(1298, "HY000", "Unknown or incorrect time zone: '%.80s'", name)
	}
	c.zone = zone
	return v, nil
}
