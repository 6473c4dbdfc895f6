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

// catchHangups returns a channel that gets a value at SIGHUP. From then on the signal does not end the process.
func catchHangups() <-chan os.Signal {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	return signals
}

// reloadOnSignal reads the files with certificates and keys again at each signal, opens the audit log anew, and says so in the log.
func (s *Cmd) reloadOnSignal(signals <-chan os.Signal, log *slog.Logger, door *server.Server, member *node.Node) {
	for range signals {
		if err := door.ReopenAuditLog(); err != nil {
			log.Error("after SIGHUP the audit log could not be opened anew; the old file stays in use", "error", err)
		}
		if err := s.reload(door, member); err != nil {
			log.Error("after SIGHUP not all certificates and keys could be read again; the old ones stay in use", "error", err)
			continue
		}
		log.Info("certificates and keys were read again after SIGHUP", "tls", s.TLSCert != "", "api_key_file", s.APIKeyFile != "", "cluster", s.ClusterCert != "")
	}
}

// reload reads each file, even if others fail.
func (s *Cmd) reload(door *server.Server, member *node.Node) error {
	errs := []error{door.ReloadCertificate(), member.ReloadCertificates()}
	if s.APIKeyFile != "" {
		key, err := s.LoadAPIKey()
		if err == nil {
			err = door.ChangeAPIKey(key.Reveal())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("API key: %w", err))
		}
	}
	return errors.Join(errs...)
}
