package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// apiKeys are the server's API keys. secondary is empty except during a rotation.
type apiKeys struct{ primary, secondary cmdutil.Secret }

// openAPIKeys loads the API keys from the flags and their files.
func (s *Cmd) openAPIKeys(log *slog.Logger) (*values.Reloader[apiKeys], error) {
	if s.KeyIsPath() {
		log.Warn("the API key is the path of a file, and the path itself is used as the secret", "fix", "use DOUBLEDUTCH_API_KEY_FILE or --api-key-file")
	}
	return values.NewReloader(s.loadAPIKeys, func(err error) {
		if err != nil {
			log.Error("failed to reload the API keys; keeping the old ones", "error", err)
		}
	}, s.APIKeyFile, s.SecondaryAPIKeyFile)
}

func (s *Cmd) loadAPIKeys() (keys apiKeys, err error) {
	// A rotation ends by renaming the secondary file to the primary one. In this order, its key is
	// found in at least one of them.
	if keys.secondary, err = readSecondaryKey(s.SecondaryAPIKeyFile); err != nil {
		return keys, fmt.Errorf("--secondary-api-key-file: %w", err)
	}
	if keys.primary, err = s.LoadAPIKey(); err == nil && keys.primary == "" && s.SecondaryAPIKeyFile != "" {
		err = errors.New("--secondary-api-key-file needs --api-key-file")
	}
	return keys, err
}

// readSecondaryKey returns "" if the file is empty or absent, so that deleting it revokes the key.
func readSecondaryKey(path string) (cmdutil.Secret, error) {
	text, err := values.ReadText(path)
	switch {
	case path == "", errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", err
	}
	key, err := values.APIKey(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return cmdutil.Secret(key), nil
}
