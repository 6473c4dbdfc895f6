package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

func etcdOne() *System {
	return &System{
		Name: "etcd, one node", Durable: "yes", Settings: "defaults; the same client as for three nodes",
		start: func(ctx context.Context, h *host) (*service, error) { return startEtcd(ctx, h, 1, false) },
	}
}

func etcdThree() *System {
	return &System{
		Name: etcdName, Durable: "yes, on a quorum",
		Settings: "TLS on the client port, mutual TLS on the peer port, no authentication; clientv3 with concurrency.Mutex, one session per client, with the addresses of all nodes",
		start:    func(ctx context.Context, h *host) (*service, error) { return startEtcd(ctx, h, 3, true) },
	}
}

// etcdAtLeader is etcd at its fastest. Its client does not look for the leader by itself.
func etcdAtLeader() *System {
	return &System{
		Name: etcdLeaderName, Durable: "yes, on a quorum", Settings: "the same, but with only the leader's address",
		start: func(ctx context.Context, h *host) (*service, error) {
			s, err := startEtcd(ctx, h, 3, true)
			if err != nil {
				return nil, err
			}
			leader, err := etcdLeader(ctx, s)
			s.dial = func(ctx context.Context, _ int) (client, error) { return dialEtcd(ctx, []string{leader}, s.tls) }
			return s, err
		},
	}
}

// etcdLeader returns the URL of the leader.
func etcdLeader(ctx context.Context, s *service) (string, error) {
	c, err := newEtcdClient(s.urls, s.tls)
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	for _, url := range s.urls {
		status, err := c.Status(ctx, url)
		if err != nil {
			return "", err
		}
		if status.Leader == status.Header.MemberId {
			return url, nil
		}
	}
	return "", errors.New("no node is the leader")
}

// buildEtcd builds the version of etcd that go.mod pins. Distributions package much older ones.
func buildEtcd(ctx context.Context, o *options, shared string) error {
	return o.provide(ctx, filepath.Join(o.root, "bench"), "go.etcd.io/etcd/server/v3", filepath.Join(shared, "etcd"))
}

func startEtcd(ctx context.Context, h *host, nodes int, secure bool) (*service, error) {
	all, err := addresses(2 * nodes)
	if err != nil {
		return nil, err
	}
	clientAddrs, peers := all[:nodes], all[nodes:]
	s, scheme, certs := &service{}, "http://", certificates("")
	if secure {
		if certs, err = makeCertificates(ctx, h, s, nodes); err != nil {
			return nil, err
		}
		scheme = "https://"
	}
	advertised, err := h.advertise(peers...)
	if err != nil {
		return nil, err
	}
	var members []string
	for i, peer := range advertised {
		members = append(members, nodeName(i)+"="+scheme+peer)
	}
	program := filepath.Join(h.shared, "etcd")
	for i := range nodes {
		clientURL, peer := scheme+clientAddrs[i], scheme+peers[i]
		args := []string{
			program, "--name", nodeName(i), "--data-dir", filepath.Join(h.dir, fmt.Sprint("data", i)),
			"--listen-client-urls", clientURL, "--advertise-client-urls", clientURL, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", scheme + advertised[i],
			"--initial-cluster", strings.Join(members, ","), "--log-level", "error",
		}
		if h.isWAN() { // the election timeout of --cluster-timing wan
			args = append(args, "--heartbeat-interval", "200", "--election-timeout", "2400")
		}
		if secure {
			args = append(args, "--cert-file", certs.cert(i), "--key-file", certs.key(i),
				"--peer-cert-file", certs.cert(i), "--peer-key-file", certs.key(i), "--peer-trusted-ca-file", certs.ca(), "--peer-client-cert-auth")
		}
		if err := h.start("", args...); err != nil {
			return nil, err
		}
		s.urls = append(s.urls, clientURL)
	}
	s.dial = func(ctx context.Context, _ int) (client, error) { return dialEtcd(ctx, s.urls, s.tls) }
	if _, err := h.await(ctx, s); err != nil {
		return nil, err
	}
	version, err := h.prepare(ctx, "", program, "--version")
	first, _, _ := strings.Cut(version, "\n")
	s.version = strings.TrimPrefix(first, "etcd Version: ")
	return s, err
}

func newEtcdClient(urls []string, trust *tls.Config) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: urls, TLS: trust, DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
}

func dialEtcd(ctx context.Context, urls []string, trust *tls.Config) (client, error) {
	c, err := newEtcdClient(urls, trust)
	if err != nil {
		return nil, err
	}
	lease, err := c.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	s, err := concurrency.NewSession(c, concurrency.WithLease(lease.ID))
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return &etcdClient{c, s}, nil
}

type etcdClient struct {
	conn    *clientv3.Client
	session *concurrency.Session
}

func (c *etcdClient) lock(ctx context.Context, name string) (held, error) {
	m := concurrency.NewMutex(c.session, "/locks/"+name)
	if err := m.Lock(ctx); err != nil {
		return nil, err
	}
	return etcdHeld{m}, nil
}

func (c *etcdClient) close() {
	_ = c.session.Close()
	_ = c.conn.Close()
}

type etcdHeld struct{ *concurrency.Mutex }

func (h etcdHeld) unlock(ctx context.Context) error { return h.Unlock(ctx) }
