package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// A patientClient sends requests to one node, and retries them while the node is unavailable.
type patientClient struct {
	service *service
	node    int
	conn    *loadgen.Conn // nil while it is not connected
}

// handshakes limits the concurrent TLS handshakes, because thousands at once would all time out.
var handshakes = make(chan struct{}, 32)

func (c *patientClient) connect(ctx context.Context) (err error) {
	if c.conn != nil {
		return nil
	}

	handshakes <- struct{}{}
	defer func() { <-handshakes }()
	if c.conn, err = c.service.dialHTTP(ctx, c.node); err != nil {
		pause(ctx, time.Second) // keeps the other clients from dialling a node that is down
	}
	return err
}

// do sends a request such as "GET /metrics", and returns the body of the response. Each line of
// headers ends with CRLF.
func (c *patientClient) do(ctx context.Context, route, headers, body string) (string, error) {
	request := fmt.Appendf(nil, "%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s", route, headers, len(body), body)

	var response loadgen.Response
	err := retry(ctx, func() (err error) {
		if err := c.connect(ctx); err != nil {
			return err
		}
		if response, err = c.conn.Do(request, true); err != nil {
			c.close()
			return err
		}
		if response.Status == http.StatusRequestTimeout || response.Status >= http.StatusInternalServerError {
			return want200(response, nil)
		}
		return nil
	})
	return string(response.Body), want200(response, err)
}

// post sends a JSON object with the lock key and more fields.
func (c *patientClient) post(ctx context.Context, path, lockKey, fields string) error {
	_, err := c.do(ctx, "POST "+path, "Content-Type: application/json\r\n", `{"key":"`+lockKey+`",`+fields+`}`)
	return err
}

func (c *patientClient) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// hasCode reports whether err is a response with one of these error codes.
func hasCode(err error, codes ...string) bool {
	return err != nil && slices.ContainsFunc(codes, func(code string) bool {
		return strings.Contains(err.Error(), `"`+code+`"`)
	})
}

// forEach calls work for each number below count, on several connections to node. After the first
// error, it lets the running calls finish, and returns that error.
func (s *service) forEach(node, connections, count int, work func(client *patientClient, i int) error) error {
	var next atomic.Int64
	var workers sync.WaitGroup
	failures := make(chan error, connections)
	for range connections {
		workers.Go(func() {
			client := &patientClient{service: s, node: node}
			defer client.close()
			for len(failures) == 0 {
				i := int(next.Add(1)) - 1
				if i >= count {
					return
				}
				if err := work(client, i); err != nil {
					failures <- err
				}
			}
		})
	}

	workers.Wait()
	close(failures)
	return <-failures
}
