// Command shards is an example that spreads 16 shards over its replicas. Start it several times, with
// the URLs of the nodes as its arguments, and watch the shards move as replicas come and go.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/client"
)

func main() {
	dd, err := client.New(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = dd.Close() }()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	replica := balancer{client: dd, prefix: "shop/outbox/", shards: 16, work: consume}
	replica.run(ctx)
}

// consume stands for the application's work on one shard.
func consume(ctx context.Context, shard int, lease *client.Lease) error {
	log.Printf("leading shard %d with fencing token %d", shard, lease.Token())
	<-ctx.Done()
	log.Printf("left shard %d", shard)
	return nil
}
