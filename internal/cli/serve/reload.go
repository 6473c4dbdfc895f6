package serve

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server"
)

// catchHangups returns a channel that receives SIGHUP, which then no longer ends the process.
func catchHangups() <-chan os.Signal {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	return signals
}

// reloadOnSignal reopens the audit log and reloads the certificates and the API key on each signal.
func (s *Cmd) reloadOnSignal(signals <-chan os.Signal, log *slog.Logger, srv *server.Server, nd *node.Node) {
	for range signals {
		if err := srv.ReopenAuditLog(); err != nil {
			log.Error("cannot reopen the audit log after SIGHUP; the old file stays in use", "error", err)
		}
		if err := s.reload(srv, nd); err != nil {
			log.Error("cannot reload all certificates and keys after SIGHUP; the old ones stay in use", "error", err)
			continue
		}
		log.Info("reloaded certificates and keys after SIGHUP", "tls", s.TLSCert != "", "api_key_file", s.APIKeyFile != "", "cluster", s.ClusterCert != "")
	}
}

// reload reloads every file, even if some of them fail.
func (s *Cmd) reload(srv *server.Server, nd *node.Node) error {
	errs := []error{srv.ReloadCertificate(), nd.ReloadCertificates()}
	if s.APIKeyFile != "" {
		key, err := s.LoadAPIKey()
		if err == nil {
			err = srv.ChangeAPIKey(key.Reveal())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("API key: %w", err))
		}
	}
	return errors.Join(errs...)
}
