package cmdutil

import (
	"fmt"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// APIKeyFlags is the pair of flags by which an API key is given.
type APIKeyFlags struct {
	APIKey     Secret `name:"api-key" placeholder:"KEY" help:"API key. Other users of this machine can see command lines: prefer the variable or the file (${env})."`
	APIKeyFile string `name:"api-key-file" type:"file-name" placeholder:"FILE" help:"File that holds the API key."`
}

// LoadAPIKey returns the API key, or "" if none is set.
func (a *APIKeyFlags) LoadAPIKey() (Secret, error) {
	if a.APIKeyFile != "" {
		key, err := values.ReadAPIKey(a.APIKeyFile)
		if err != nil {
			return "", fmt.Errorf("--api-key-file: %w", err)
		}
		return Secret(key), nil
	}
	key, err := values.APIKey(a.APIKey.Reveal())
	return Secret(key), err
}

// AfterApply decides which of the two counts if both were given.
func (a *APIKeyFlags) AfterApply(ctx *kong.Context) error {
	return NewSources(ctx).PickOne("api-key", "api-key-file")
}
