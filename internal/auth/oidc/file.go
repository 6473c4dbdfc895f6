package oidc

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// The file has, for each issuer, the JSON Web Key Set that it answered last. Whoever can write it can forge identities, and as the file is in
// the data directory, holds as well.

// load reads the file. Without it, or if it is damaged, the issuers are asked.
func (s *Issuers) load() {
	if s.config.File == "" {
		return
	}
	data, err := os.ReadFile(s.config.File)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	saved := map[string]jsontext.Value{}
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	for url, from := range saved {
		k, wrong := readKeys(from, time.Time{})
		if k == nil {
			err = wrong
			continue
		}
		s.of(url).keys.Store(k)
	}
	if err != nil {
		s.config.Log.Warn("not all keys of the issuers of identities could be read; they will be fetched", "error", err)
	}
}

// save writes the file anew.
func (s *Issuers) save() {
	if s.config.File == "" {
		return
	}
	s.saving.Lock()
	defer s.saving.Unlock()
	if err := replace(s.config.File, s.content()); err != nil {
		s.config.Log.Warn("the keys of the issuers of identities could not be saved", "error", err)
	}
}

func (s *Issuers) content() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	saved := map[string]jsontext.Value{}
	for url, i := range s.known {
		if k := i.keys.Load(); k != nil {
			saved[url] = k.from
		}
	}
	data, _ := json.Marshal(saved, json.Deterministic(true)) // of what was read as JSON
	return data
}

// replace writes a whole new file in the place of the old one. After a crash of the machine it may be empty, which load takes for damage.
func replace(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp") // with the mode 0600
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}
