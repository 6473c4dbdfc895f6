package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"flag"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// keepWaiting is the subprocess that has the waiters of one node, because those of all nodes can
// exceed the open-file limit of one process. Unlike "doubledutch bench wait", it replaces a waiter
// that fails.
func keepWaiting(ctx context.Context, o *options) error {
	if flag.NArg() != 3 {
		return errors.New("-waiters needs a server's URL, its CA file and the name of a held lock")
	}
	roots, err := values.ReadCertPool(flag.Arg(1))
	if err != nil {
		return err
	}
	server := &service{urls: []string{flag.Arg(0)}, tls: &tls.Config{RootCAs: roots}}
	path := "/v1/locks/" + flag.Arg(2)

	return server.forEach(0, o.waiters, o.waiters, func(client *patientClient, _ int) error {
		return retry(ctx, func() error { return client.post(ctx, path, rand.Text()+"WAITER", `"wait":-1,`+longTTL) })
	})
}
