package storage

import (
	"encoding/hex"
	"errors"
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

// validID reports whether id consists of 32 lower-case hex digits.
func validID(id string) bool {
	_, err := hex.DecodeString(id)
	return err == nil && len(id) == 32 && strings.ToLower(id) == id
}

// matchName checks the requested node name, if there is one, against the stored name.
func matchName(requested, have string) error {
	if requested == "" || requested == have {
		return nil
	}
	return fmt.Errorf("the data directory belongs to node %q, not %q, and a node cannot be renamed; "+
		"use the stored name, omit the name, or give the new node its own directory", have, requested)
}

// SetCluster durably sets the cluster ID, which is 32 lower-case hex digits. It fails if the Store
// has log entries or a snapshot, because those belong to the current cluster. Call it before
// starting Raft.
func (s *Store) SetCluster(id string) error {
	if !validID(id) {
		return fmt.Errorf("invalid cluster ID %q: want 32 lower-case hexadecimal digits", id)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if id == s.id.cluster {
		return nil
	}
	if err := s.requireEmpty(); err != nil {
		return fmt.Errorf("join cluster %s: %w", id, err)
	}

	changed := s.id
	changed.cluster = id
	if err := s.rewriteFormat(changed); err != nil {
		return err
	}
	s.id = changed
	return nil
}

// requireEmpty returns an error if the Store has log entries or a snapshot.
func (s *Store) requireEmpty() error {
	last, err := s.log.LastIndex()
	if err != nil {
		return err
	}
	snapshot, err := newestSnapshot(s.snaps)
	if err != nil {
		return err
	}
	if last != 0 || snapshot != 0 {
		return errors.New("the data directory contains data from another cluster; start the node with an empty directory")
	}
	return nil
}

// rewriteFormat writes id to the format file. s.mu must be held.
func (s *Store) rewriteFormat(id identity) error {
	if s.media != nil {
		return errors.Join(s.g.err(), s.media.SaveIdentity(id.encode()))
	}
	if s.dir == "" {
		return s.g.err()
	}

	handle, err := s.g.begin("write the format file")
	if err != nil {
		return err
	}
	return s.g.end(handle, writeFileAtomic(s.g, s.dir.format(), id.encode()))
}
