package serve

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

func TestStorageFlagsReachTheStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g, err := parse(t, "serve", "--data-dir", dir, "--hang-timeout", "73s", "--min-free-space", "321MiB")
	if err != nil {
		t.Fatal(err)
	}
	var got storage.Options
	errStop := errors.New("the test needs no store")
	config := g.Serve.nodeConfig(slog.New(slog.DiscardHandler), server.NewMetrics())
	config.Simulation = &node.Simulation{Open: func(o storage.Options) (*storage.Store, error) {
		got = o
		return nil, errStop
	}}
	if _, err := node.Open(t.Context(), config); !errors.Is(err, errStop) {
		t.Fatal(err)
	}
	if got.Dir != dir || got.HangTimeout != 73*time.Second || got.MinFree != 321<<20 {
		t.Errorf("the store got the options %+v", got)
	}
}
