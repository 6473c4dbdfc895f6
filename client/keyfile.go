package client

import (
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// keyFile is a file with an API key that may be replaced while the application runs, as Kubernetes
// does with service account tokens before they expire.
type keyFile struct {
	path string

	// guards the fields below; held while the small file is read, at most once a second
	mu   sync.Mutex
	key  string
	read time.Time
}

const keyFileMaxAge = time.Second

func openKeyFile(path string) (*keyFile, error) {
	key, err := values.ReadAPIKey(path)
	return &keyFile{path: path, key: key, read: time.Now()}, err
}

// current returns the key in the file, or the last valid one if the file cannot be read.
func (f *keyFile) current() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); now.Sub(f.read) >= keyFileMaxAge {
		f.read = now
		if key, err := values.ReadAPIKey(f.path); err == nil {
			f.key = key
		}
	}
	return f.key
}

// bearer returns the API key for the next request, or "" if there is none.
func (c *config) bearer() string {
	if c.apiKeyFile != nil {
		return c.apiKeyFile.current()
	}
	return c.apiKey
}
