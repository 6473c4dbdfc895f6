package storage

import (
	"errors"
	"os"
	"strings"
)

// A Note is a small text file in the data directory, which records a fact about this node that is
// not part of the replicated state. A Store without a directory keeps its notes in memory.
type Note string

// The notes, by file name. Package membership defines what they mean.
const (
	Provisional Note = "provisional"
	Conflict    Note = "conflict"
)

// readNotes loads the notes in the directory.
func (s *Store) readNotes() error {
	for _, note := range []Note{Provisional, Conflict} {
		text, err := os.ReadFile(s.NotePath(note))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		s.notes.Store(note, strings.TrimSpace(string(text)))
	}
	return nil
}

// Note returns the text of a note, and whether it exists. It does not block.
func (s *Store) Note(note Note) (text string, ok bool) {
	value, ok := s.notes.Load(note)
	text, _ = value.(string)
	return text, ok
}

// NotePath returns the path of a note's file, or "" if the Store has no directory.
func (s *Store) NotePath(note Note) string {
	if s.dir == "" {
		return ""
	}
	return s.dir.path(string(note))
}

// SetNote durably creates or replaces a note.
func (s *Store) SetNote(note Note, text string) error {
	s.notes.Store(note, text)
	if s.dir == "" || s.g.place.lost() != "" {
		return nil
	}
	return s.g.sequence("write "+s.NotePath(note), func() error {
		return writeFileAtomic(s.g, s.NotePath(note), []byte(text+"\n"))
	})
}

// RemoveNote durably removes a note, if it exists.
func (s *Store) RemoveNote(note Note) error {
	_, existed := s.notes.LoadAndDelete(note)
	if !existed || s.dir == "" || s.g.place.lost() != "" {
		return nil
	}
	return s.g.sequence("remove "+s.NotePath(note), func() error { return removeDurably(s.g, s.NotePath(note)) })
}
