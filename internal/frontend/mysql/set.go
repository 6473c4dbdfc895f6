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
	"sql_mode":             (*client).setMode,
	"character_set_client": setCharset("character_set_client"), "character_set_connection": setCharset("character_set_connection"),
	"character_set_results": setCharset("character_set_results"), "collation_connection": setCollation,
	"max_execution_time": setMilliseconds, "max_statement_time": setSeconds, "time_zone": setZone,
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
	var all []assignment
	var values []expression
	for {
		some, err := p.setting()
		if err != nil {
			return nil, err
		}
		for _, a := range some {
			all, values = append(all, a), append(values, a.to)
		}
		if p.symbol(",") == "" {
			break
		}
	}
	return &statement{run: func(c *client) (*result, error) {
		v, err := c.evalAll(values)
		if err != nil {
			return nil, err
		}
		before := c.state
		before.variables, before.system = maps.Clone(c.variables), maps.Clone(c.system)
		for i, a := range all {
			if err := a.set(c, v[i]); err != nil {
				c.state = before
				return nil, err
			}
		}
		return nil, nil
	}}, nil
}

// setting parses one comma-separated part of SET.
func (p *parser) setting() ([]assignment, error) {
	global := p.word("SESSION", "LOCAL", "GLOBAL", "PERSIST") // in upper case
	if p.word("NAMES") != "" {
		return p.names("character_set_client", "character_set_results", "character_set_connection")
	}
	if p.word("CHARSET") != "" || p.word("CHARACTER") != "" && p.word("SET") != "" {
		return p.names("character_set_client", "character_set_results")
	}
	t := p.peek()
	scope, name, scoped := strings.Cut(strings.ToLower(t.text), ".")
	if !scoped {
		scope, name = strings.ToLower(global), scope
	}
	userVariable := t.kind == variableToken
	if !userVariable && (settable[name] == nil || t.kind != wordToken && t.kind != systemToken) {
		return nil, p.skip(",")
	}
	if !userVariable && (scope == "global" || scope == "persist") {
		return nil, unsupported("SET " + strings.ToUpper(scope) + " " + name)
	}
	p.next()
	if p.symbol("=", ":=") == "" {
		return nil, p.unexpected()
	}
	if userVariable {
		name = strings.ToLower(t.text)
		e, err := p.expression()
		return []assignment{{e, func(c *client, v value) error { return c.setVariable(name, v) }}}, err
	}
	e, err := p.settingValue(name)
	return []assignment{setSystem(name, e)}, err
}

// settingValue parses an expression, or a bare word such as ON, which is taken as a string.
func (p *parser) settingValue(name string) (expression, error) {
	t := p.peek()
	if after := p.tokens[min(p.at+1, len(p.tokens)-1)]; t.kind == wordToken && (after.kind == endToken || after.text == "," || after.text == ";" || after.text == "COLLATE") {
		p.next()
		switch strings.ToUpper(t.text) {
		case "DEFAULT":
			return constant(systemVariables[name]), nil
		case "NULL":
			return constant(value{}), nil
		}
		return constant(textValue(t.text)), nil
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
func (p *parser) names(variables ...string) (all []assignment, err error) {
	t := p.next()
	if t.kind != wordToken && t.kind != stringToken {
		return nil, syntax(p.s[t.start:])
	}
	set := t.text
	if strings.EqualFold(set, "DEFAULT") {
		set = utf8Charset.String()
	}
	for _, name := range variables {
		all = append(all, setSystem(name, constant(textValue(set))))
	}
	if p.word("COLLATE") != "" {
		if collation := p.next().text; !strings.EqualFold(collation, "DEFAULT") {
			all = append(all, setSystem("collation_connection", constant(textValue(collation))))
		}
	}
	return all, nil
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
