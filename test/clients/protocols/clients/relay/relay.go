// Command relay takes part in TestRelay through the Go client, which handles renewal and failover.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

func main() {
	var nodes []string
	for _, host := range os.Args[1:] {
		nodes = append(nodes, "http://"+host+":7333")
	}
	locks, err := client.New(nodes)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	answers := bufio.NewReader(os.Stdin)
	say := func(word string) string {
		fmt.Println(word)
		answer, _ := answers.ReadString('\n')
		return strings.TrimSpace(answer)
	}
	for say("ready") != "" {
		err := locks.Do(context.Background(), "relay", func(ctx context.Context, lease *client.Lease) error {
			for say("in") == "stay" && ctx.Err() == nil {
				_, _ = locks.Verify(ctx, "relay", lease.Token())
			}
			say("out")
			return nil
		}, client.TTL(5*time.Second))
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
}
