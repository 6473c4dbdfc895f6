package redis

import (
	"io"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// These commands are about the connection.

func quit(t *tx, _ []string) (any, error) {
	t.c.answer(status("OK"))
	return nil, io.EOF
}

func (c *client) login(user, password string) error {
	who, err := c.svc.Identify(password)
	if r := apierr.From(err); err != nil && r.Code == apierr.CodeUnauthorized {
		return fault("WRONGPASS " + r.Detail)
	}
	if err != nil {
		return err
	}
	if !c.proved {
		c.certified, c.proved = c.conn.Caller(), true
	}
	c.conn.SetCaller(who)
	c.own = own{}
	if c.user = user; user == "default" {
		c.user = ""
	}
	return nil
}

// reset makes the connection as it was when it began.
func reset(t *tx, _ []string) (any, error) {
	c := t.c
	for t := range c.topics {
		c.drop(t)
	}
	c.name, c.user = "", ""
	c.transaction, c.replies = transaction{}, loud
	if c.proved {
		c.conn.SetCaller(c.certified)
		c.proved = false
	}
	c.own = own{}
	c.speak(2)
	return status("RESET"), nil
}

func authenticate(t *tx, w []string) (any, error) {
	c := t.c
	user := ""
	if len(w) > 1 {
		user = w[0]
	}
	return status("OK"), c.login(user, w[len(w)-1])
}

func hello(t *tx, w []string) (any, error) {
	c := t.c
	version := c.version
	if len(w) > 0 {
		if _, err := whole(w[0]); err != nil {
			return nil, fault("ERR Protocol version is not an integer or out of range")
		}
		if w[0] != "2" && w[0] != "3" {
			return nil, fault("NOPROTO unsupported protocol version")
		}
		version = int(w[0][0] - '0')
		w = w[1:]
	}
	for len(w) > 0 {
		option := strings.ToUpper(w[0])
		var err error
		switch {
		case option == "AUTH" && len(w) > 2:
			err, w = c.login(w[1], w[2]), w[3:]
		case option == "SETNAME" && len(w) > 1:
			err, w = c.rename(w[1]), w[2:]
		default:
			err = fault("ERR Syntax error in HELLO option '" + w[0][:min(len(w[0]), 40)] + "'")
		}
		if err != nil {
			return nil, err
		}
	}
	if err := c.svc.Admit(c.conn.Caller()); err != nil {
		return nil, err
	}
	c.speak(version)
	return pairs{
		"server", "redis", "version", redisVersion, "proto", int64(version), "id", int64(1), "mode", "standalone", "role", "master", "modules", []any{},
	}, nil
}

func (c *client) rename(name string) error {
	if strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' }) {
		return fault("ERR Client names cannot contain spaces, newlines or special characters.")
	}
	c.name = name
	return nil
}

// replies says whether the client gets answers.
type replies int

const (
	loud     replies = iota
	off              // it wants none
	skipNext         // none to the next command
	skipThis
)

func (c *client) setReplies(mode string) error {
	switch {
	case mode == "ON":
		c.replies = loud
	case mode == "OFF":
		c.replies = off
	case mode != "SKIP":
		return errSyntax
	case c.replies != off:
		c.replies = skipNext
	}
	return nil
}

func clientCommand(t *tx, w []string) (any, error) {
	c := t.c
	switch strings.ToUpper(w[0]) {
	case "SETNAME":
		if len(w) != 2 {
			return nil, errArity("client|setname")
		}
		return status("OK"), c.rename(w[1])
	case "GETNAME":
		if c.name == "" {
			return nil, nil
		}
		return c.name, nil
	case "ID":
		return int64(1), nil
	case "SETINFO", "NO-EVICT", "NO-TOUCH":
		return status("OK"), nil
	case "TRACKING":
		// With OPTIN, the client hears of changes only of keys that it names by CLIENT CACHING, which is refused.
		if options := strings.ToUpper(strings.Join(w[1:], " ")); options == "OFF" || options == "ON OPTIN" {
			return status("OK"), nil
		}
	case "REPLY":
		if len(w) != 2 {
			return nil, errArity("client|reply")
		}
		return status("OK"), c.setReplies(strings.ToUpper(w[1]))
	}
	return nil, errUnknown("client|" + w[0])
}

// redisVersion is the version that libraries see.
const redisVersion = "7.4.0"

func info(t *tx, _ []string) (any, error) {
	return strings.Join([]string{
		"# Server", "redis_version:" + redisVersion, "redis_mode:standalone", "server_name:doubledutch", "os:any", "arch_bits:64", "tcp_port:0",
		"# Memory", "number_of_cached_scripts:" + strconv.Itoa(t.c.door.scripts.count()), "# Persistence", "loading:0", "# Replication", "role:master", "connected_slaves:0", "# Cluster", "cluster_enabled:0", "",
	}, "\r\n"), nil
}

func config(_ *tx, w []string) (any, error) {
	if strings.EqualFold(w[0], "GET") {
		return pairs{}, nil
	}
	return nil, errUnknown("config|" + w[0])
}
