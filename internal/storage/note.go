package storage

import (
	"errors"
	"os"
	"strings"
)

// A Note is a small text file in the data directory, which records a fact about this node that is
// not part of the replicated state. Earlier releases ignore these files. A Store without a
// directory keeps its notes in memory.
type Note string

// The notes, by file name. Package membership defines what they mean.
const (
	Provisional Note = "provisional"
	Conflict    Note = "conflict"
)

// readNotes loads the notes in the directory.
func (s *Store) readNotes() error {
	for _, n := range []Note{Provisional, Conflict} {
		text, err := os.ReadFile(s.NotePath(n))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		s.notes.Store(n, strings.TrimSpace(string(text)))
	}
	return nil
}

// Note returns the text of a note, and whether it exists. It does not block.
func (s *Store) Note(n Note) (text string, ok bool) {
	v, ok := s.notes.Load(n)
	text, _ = v.(string)
	return text, ok
}

// NotePath returns the path of a note's file, or "" if the Store has no directory.
func (s *Store) NotePath(n Note) string {
	if s.dir == "" {
		return ""
	}
	return s.dir.path(string(n))
}

// SetNote durably creates or replaces a note.
func (s *Store) SetNote(n Note, text string) error {
	s.notes.Store(n, text)
	if s.dir == "" || s.g.place.lost() != "" {
		return nil
	}
	return s.g.sequence("write "+s.NotePath(n), func() error { return writeFileAtomic(s.g, s.NotePath(n), []byte(text+"\n")) })
}

// RemoveNote durably removes a note, if it exists.
func (s *Store) RemoveNote(n Note) error {
	_, existed := s.notes.LoadAndDelete(n)
	if !existed || s.dir == "" || s.g.place.lost() != "" {
		return nil
	}
	return s.g.sequence("remove "+s.NotePath(n), func() error { return removeDurably(s.g, s.NotePath(n)) })
}
