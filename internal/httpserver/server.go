package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver/fastpath"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

// Responder answers requests; a Handler is one.
type Responder interface {
	http.Handler
	// ServePlain answers a request of HTTP/1.1 whose body is there. It returns false, and has done nothing, if the answer may be a stream.
	ServePlain(w http.ResponseWriter, r *http.Request) bool
}

// Server speaks HTTP/1.1 and HTTP/2 with the clients of one listener.
type Server struct {
	http      *http.Server
	responder Responder
	log       *slog.Logger

	mu    sync.Mutex         // guards what follows
	plain *fastpath.Listener // nil: net/http has it all
}

// NewServer returns a server. cert, if not nil, has it speak TLS.
func NewServer(a Responder, cert *netutil.Certificate, log *slog.Logger) *Server {
	var p http.Protocols
	p.SetHTTP1(true)
	p.SetHTTP2(true)
	p.SetUnencryptedHTTP2(true)
	var config *tls.Config
	if cert != nil {
		config = cert.Config("h2", "http/1.1")
	}
	return &Server{responder: a, log: log, http: &http.Server{
		Handler:           a,
		Protocols:         &p,
		TLSConfig:         config,
		ReadHeaderTimeout: IdleTimeout,
		ReadTimeout:       IdleTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       IdleTimeout,
		MaxHeaderBytes:    MaxHeader,
		ConnContext:       withConn,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams,
			SendPingTimeout:      netutil.SilentAfter,
			PingTimeout:          netutil.ProbeTimeout,
		},
		// net/http's own complaints are about what clients sent; they quote no paths and no headers.
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		// "OPTIONS *" is no path of ours.
		DisableGeneralOptionsHandler: true,
	}}
}

// Serve answers the requests that come by ln until Shutdown, and then returns nil.
func (s *Server) Serve(ln net.Listener) error {
	var err error
	ln = &loggingListener{Listener: ln, log: s.log}
	if s.http.TLSConfig != nil {
		err = s.http.ServeTLS(ln, "", "")
	} else {
		err = s.http.Serve(s.plainFirst(ln))
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// Shutdown stops accepting and lets what is in flight finish. When ctx ends first, connections are left, which Close cuts.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	plain := s.plain
	s.mu.Unlock()
	err := s.http.Shutdown(ctx)
	if plain != nil {
		err = errors.Join(err, plain.Shutdown(ctx))
	}
	return err
}

// Close cuts all connections.
func (s *Server) Close() { _ = s.http.Close() }

// plainFirst has the plain requests of ln's connections answered without net/http, which is most of what they cost otherwise.
func (s *Server) plainFirst(ln net.Listener) net.Listener {
	if !netutil.SeesHangups {
		return ln
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plain = fastpath.Listen(ln, fastpath.Config{
		Serve: s.responder.ServePlain, Context: plainContext, IdleTimeout: IdleTimeout, WriteTimeout: DeliverTimeout,
		Header: commonHeader,
	})
	return s.plain
}

// plainContext returns the context for plain requests. Only connections whose end can be seen while nobody reads are served so.
func plainContext(nc net.Conn) context.Context {
	if netutil.Raw(nc) == nil {
		return nil
	}
	return withConn(context.Background(), nc)
}
