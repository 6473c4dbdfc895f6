package storage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// openWAL opens the log that check has verified.
func openWAL(check *logCheck, pool *pool, size int) (*wal, error) {
	list := check.meta.segments()
	w := &wal{dir: check.dir, size: size, meta: check.meta, pool: pool, g: check.g, nextID: list.NextSegmentID}
	for _, r := range list.Segments {
		s, path := &segment{segmentRecord: r}, check.path(r)
		if i := slices.IndexFunc(check.parts, func(p logPart) bool { return p.path == path }); i >= 0 {
			s.offsets, s.end = check.parts[i].offsets, check.parts[i].end
		}
		var err error
		if s.f, err = os.OpenFile(path, os.O_RDWR, fileMode); errors.Is(err, os.ErrNotExist) {
			err = w.create(s)
		}
		if err != nil {
			return nil, errors.Join(err, w.closeFiles())
		}
		w.segments = append(w.segments, s)
	}
	err := w.recycleUnlisted()
	if err == nil && len(w.segments) == 0 {
		err = w.commit(nil, 1)
	}
	if err != nil {
		return nil, errors.Join(err, w.closeFiles())
	}
	return w, nil
}

// recycleUnlisted moves the segment files that are not in the list into the pool.
func (w *wal) recycleUnlisted() error {
	files, err := os.ReadDir(w.dir)
	for _, f := range files {
		path, listed := filepath.Join(w.dir, f.Name()), func(s *segment) bool { return s.fileName() == f.Name() }
		if err != nil || filepath.Ext(path) != segmentSuffix || slices.ContainsFunc(w.segments, listed) {
			continue
		}
		if _, _, err := parseSegmentName(f.Name()); err != nil {
			return corrupt(w.dir, "%v", err)
		}
		err = w.pool.recycle(w.g, path)
	}
	return err
}
