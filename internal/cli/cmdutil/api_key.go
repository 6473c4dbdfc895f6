package cmdutil

import (
	"fmt"
	"os"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
	"github.com/doubledutch-lock/doubledutch/internal/input"
)

// APIKeyFlags are the two ways to pass an API key.
type APIKeyFlags struct {
	APIKey     Secret `name:"api-key" placeholder:"KEY" help:"API key, or a client's access token. Other users of this host can see command lines, so prefer ${env} or --api-key-file."`
	APIKeyFile string `name:"api-key-file" type:"file-name" placeholder:"FILE" help:"File that contains the API key, or a client's access token."`
}

// LoadAPIKey returns the API key, or "" if none is set.
func (a *APIKeyFlags) LoadAPIKey() (Secret, error) {
	if a.APIKeyFile != "" {
		key, err := readAPIKey(a.APIKeyFile)
		if err != nil {
			return "", fmt.Errorf("--api-key-file: %w", err)
		}
		return Secret(key), nil
	}
	key, err := values.APIKey(a.APIKey.Reveal())
	return Secret(key), err
}

// readAPIKey reads an API key from a file. An empty file is an error.
func readAPIKey(path string) (string, error) {
	text, err := input.ReadText(path)
	if err != nil {
		return "", err
	}

	key, err := values.APIKey(text)
	switch {
	case err != nil:
		return "", fmt.Errorf("%s: %w", path, err)
	case key == "":
		return "", fmt.Errorf("%s contains no API key", path)
	}
	return key, nil
}

// KeyIsPath reports whether --api-key or its variable names a file, which belongs in --api-key-file.
func (a *APIKeyFlags) KeyIsPath() bool {
	if a.APIKeyFile != "" {
		return false
	}
	info, err := os.Stat(a.APIKey.Reveal())
	return err == nil && !info.IsDir()
}

// AfterApply picks one of the flags if both are set.
func (a *APIKeyFlags) AfterApply(ctx *kong.Context) error {
	return NewSources(ctx).PickOne("api-key", "api-key-file")
}
