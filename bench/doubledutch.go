package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	ddclient "github.com/doubledutch-lock/doubledutch/client"
)

// doubledutch describes a deployment of DoubleDutch.
type doubledutch struct {
	nodes    int
	volatile bool
	secure   bool   // TLS on all ports, and clients use an access token
	binary   string // empty for the one built from this source tree
}

// fromSource is the version that the tables show for DoubleDutch.
const fromSource = "this source tree"

// system returns the deployment as a System. connect is given the nodes in turn.
func (d doubledutch) system(name, clientSettings string, connect connectFunc) *System {
	s := &System{Name: name, Ours: true, Durable: "yes", Settings: "`serve`; " + clientSettings}
	switch {
	case d.volatile:
		s.Durable, s.Settings = "no", "`serve --volatile`; "+clientSettings
	case d.secure:
		s.Settings = "`serve` with TLS on the client port, mutual TLS on the peer port and an access token; " + clientSettings
	}
	if d.nodes > 1 {
		s.Durable = "yes, on a quorum"
	}
	s.start = func(ctx context.Context, h *host) (*service, error) {
		running, err := d.start(ctx, h)
		if err != nil {
			return nil, err
		}
		running.dial = running.spread(connect)
		return running, nil
	}
	return s
}

// spread returns a dial function that assigns the clients to the nodes in turn.
func (s *service) spread(connect connectFunc) dialFunc {
	return func(ctx context.Context, id int) (client, error) { return connect(s, id%len(s.urls))(ctx, id) }
}

// start starts the nodes, and waits until each of them grants locks.
func (d doubledutch) start(ctx context.Context, h *host) (*service, error) {
	all, err := addresses(3 * d.nodes)
	if err != nil {
		return nil, err
	}
	clientAddrs, peers := all[:d.nodes], all[d.nodes:2*d.nodes]
	s := &service{version: fromSource, redis: all[2*d.nodes:]}
	advertised, err := h.advertise(peers...)
	if err != nil {
		return nil, err
	}
	var members []string
	for i, peer := range advertised {
		members = append(members, nodeName(i)+"="+peer)
	}
	scheme, certs := "http://", certificates("")
	if d.secure {
		if certs, err = makeCertificates(ctx, h, s, d.nodes); err != nil {
			return nil, err
		}
		scheme, s.apiKey = "https://", rand.Text()
	}
	for i, addr := range clientAddrs {
		args := []string{cmp.Or(d.binary, h.doubledutch()), "serve", "--listen", addr, "--redis-listen", s.redis[i], "--log-level", "error", "--quiet"}
		if d.volatile {
			args = append(args, "--volatile")
		} else {
			args = append(args, "--data-dir", filepath.Join(h.dir, fmt.Sprint("data", i)))
		}
		if d.nodes > 1 {
			args = append(args, "--name", nodeName(i), "--cluster-listen", peers[i], "--cluster", strings.Join(members, ","))
		}
		if h.isWAN() {
			args = append(args, "--cluster-timing", "wan")
		}
		if d.secure {
			args = append(args, "--api-key", s.apiKey, "--tls-cert", certs.cert(i), "--tls-key", certs.key(i),
				"--cluster-cert", certs.cert(i), "--cluster-key", certs.key(i), "--cluster-ca", certs.ca())
		}
		if err := h.start("", args...); err != nil {
			return nil, err
		}
		s.urls = append(s.urls, scheme+addr)
	}
	s.accessToken = s.apiKey // until there is a leader that can create one
	if err := s.awaitNodes(ctx, h); err != nil || !d.secure {
		return s, err
	}
	var created struct{ Secret string }
	token := map[string]any{"rights": []string{"lock:*"}}
	if err := s.call(ctx, ddclient.Request{Method: "POST", Path: "/v1/tokens/bench", Body: token}, &created); err != nil {
		return nil, fmt.Errorf("creating an access token: %w", err)
	}
	s.accessToken = created.Secret
	return s, s.awaitNodes(ctx, h)
}

func (s *service) awaitNodes(ctx context.Context, h *host) error {
	for i := range s.urls {
		s.dial = connectHTTP(s, i)
		if _, err := h.await(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// call sends an administrative request, and decodes the response.
func (s *service) call(ctx context.Context, r ddclient.Request, into any) error {
	c, err := ddclient.New(s.urls, ddclient.WithTLSConfig(s.tls), ddclient.WithAPIKey(s.apiKey))
	if err != nil {
		return err
	}
	body, err := c.Call(ctx, r)
	if err := errors.Join(err, c.Close()); err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// leader returns the index of the node that is the leader.
func (s *service) leader(ctx context.Context) (int, error) {
	if len(s.urls) == 1 {
		return 0, nil
	}
	var cluster struct{ Leader string }
	if err := s.call(ctx, ddclient.Request{Path: "/v1/cluster"}, &cluster); err != nil {
		return 0, err
	}
	leader, err := strconv.Atoi(strings.TrimPrefix(cluster.Leader, "n"))
	if err != nil {
		return 0, fmt.Errorf("the cluster reports the leader %q", cluster.Leader)
	}
	return leader, nil
}
