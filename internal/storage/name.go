package storage

import (
	"fmt"
	"os"
	"strings"
)

// defaultName derives a node name from the host name.
func defaultName() string {
	host, err := os.Hostname()
	if err != nil {
		host = ""
	}
	return sanitizeName(host)
}

// sanitizeName turns a host name into a valid node name. It replaces invalid characters with
// dashes, and returns "node" if nothing else remains.
func sanitizeName(host string) string {
	name := strings.Map(func(r rune) rune {
		if validNameChar(r) {
			return r
		}
		return '-'
	}, host)
	name = strings.Trim(name[:min(len(name), maxName)], "-")
	if name == "" {
		return "node"
	}
	return name
}

// CheckName returns an error if name is not a valid node name.
func CheckName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("a node name must have 1 to %d characters", maxName)
	}
	for _, r := range name {
		if !validNameChar(r) {
			return fmt.Errorf("a node name may contain only letters, digits, - and _, not %q", r)
		}
	}
	return nil
}

func validNameChar(r rune) bool {
	return ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9') || r == '-' || r == '_'
}

// matchName checks the requested node name, if there is one, against the stored name.
func matchName(requested, have string) error {
	if requested == "" || requested == have {
		return nil
	}
	return fmt.Errorf("the data directory belongs to node %q, not %q, and a node cannot be renamed; "+
		"use the stored name, omit the name, or give the new node its own directory", have, requested)
}
