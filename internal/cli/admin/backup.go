package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/backup"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// BackupCmd writes a backup of a running cluster, or of a stopped node.
type BackupCmd struct {
	File    string `arg:"" type:"file-name" help:"File to write; - is standard output."`
	DataDir string `name:"data-dir" env:"DOUBLEDUTCH_BACKUP_DATA_DIR" type:"file-name" placeholder:"DIR" help:"Back up the data directory of a stopped server, instead of asking a running one."`
	Force   bool   `help:"Replace FILE if it exists."`
	cmdutil.ClientFlags
}

// Help says what is in the file and when it is needed.
func (*BackupCmd) Help() string {
	return `The backup contains everything that was acknowledged before it began. The server keeps running, and any node of a cluster
can be asked. FILE is checked, and appears only when it is complete, with mode 0600.

FILE CONTAINS THE KEYS OF ALL LOCKS: anybody who can read it can release them. Protect it like the data directory. A server
without an API key gives backups only to clients on its own machine.

With --data-dir, the backup is made from the disk of a stopped node, where nothing changes. Use this when a majority of a cluster is
permanently lost. If several nodes are left, take the one with the highest term and, among equals, the highest log entry; both are
printed.

Examples:

    doubledutch backup locks.backup
    doubledutch backup --server https://host2:7333 "locks-$(date +%F).backup"
    doubledutch backup - | age -r age1... > locks.backup.age
    doubledutch backup --data-dir /var/lib/doubledutch last.backup

"doubledutch restore --check FILE" shows what a backup contains, "doubledutch restore FILE" starts a new cluster from it.`
}

// AfterApply ignores a data-dir of the configuration file, which is there for serve. It does not mean that the server is stopped. For the
// same reason, backup has a variable of its own.
func (b *BackupCmd) AfterApply(ctx *kong.Context) error {
	if cmdutil.NewSources(ctx).From["data-dir"] == cmdutil.FromFile {
		b.DataDir = ""
	}
	return b.APIKeyFlags.AfterApply(ctx) // the parser calls only one AfterApply for each command
}

// backupReport describes a backup.
type backupReport struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	backup.Header
}

// Run writes the file.
func (b *BackupCmd) Run(c *cmdutil.Console) error {
	cmdutil.SecureProcess(cmdutil.NewLogger(c.Err, "warn", "auto")) // keys pass through
	t, err := newOutputFile(c, b.File, b.Force)
	if err != nil {
		return err
	}
	defer t.discard()
	r := backupReport{File: b.File}
	if b.DataDir != "" {
		r.Header, r.Bytes, err = b.fromDir(c, t)
	} else {
		r.Header, r.Bytes, err = b.fromServer(c, t)
	}
	if err != nil {
		return err
	}
	if err := t.commit(); err != nil {
		return err
	}
	return b.printResult(t.messages, &r)
}

// fromDir reads the data directory of a stopped server. A signal ends it at the next write, and the file is removed.
func (b *BackupCmd) fromDir(c *cmdutil.Console, to io.Writer) (backup.Header, int64, error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	i, err := node.ReadDir(b.DataDir, cmdutil.NewLogger(c.Err, "warn", "auto"), cmdutil.Version())
	if err != nil {
		return backup.Header{}, 0, exitcode.With(cmdutil.StorageExitCode(err), fmt.Errorf("back up %s: %w", b.DataDir, err))
	}
	n, err := i.WriteTo(&interruptible{ctx, to})
	return i.Header(), n, err
}

// interruptible is a writer that fails once a signal came.
type interruptible struct {
	ctx context.Context //nolint:containedctx // of the one call that writes
	w   io.Writer
}

func (i *interruptible) Write(p []byte) (int, error) {
	if i.ctx.Err() != nil {
		return 0, cmdutil.ErrInterrupted
	}
	return i.w.Write(p)
}

// fromServer gets a backup from a server, and checks it.
func (b *BackupCmd) fromServer(c *cmdutil.Console, to io.Writer) (h backup.Header, size int64, err error) {
	err = b.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		body, err := server.Stream(ctx, cmdutil.Request{Path: "/v1/cluster/backup"})
		if err != nil {
			return cmdutil.Explain(err)
		}
		defer func() { _ = body.Close() }()
		var n uint64
		h, n, err = backup.Verify(io.TeeReader(body, to))
		size = int64(n)
		switch {
		case ctx.Err() != nil:
			return cmdutil.ErrInterrupted
		case errors.Is(err, backup.ErrDamaged), errors.Is(err, dd.ErrUnavailable):
			return exitcode.With(exitcode.Unavailable, fmt.Errorf("the backup from %s arrived incomplete and was not kept: %w", b.Server, err))
		}
		return err
	})
	return h, size, err
}

// printResult prints the report.
func (b *BackupCmd) printResult(w io.Writer, r *backupReport) error {
	if b.JSON {
		return cmdutil.PrintJSON(w, r)
	}
	_, err := fmt.Fprintf(w, "backed up %s: %d bytes, %s\n", contents(&r.Header), r.Bytes, origin(&r.Header))
	return err
}

// contents says in words what is in a backup.
func contents(h *backup.Header) string {
	return fmt.Sprintf("%d locks (%d holds, %d waiting), %d sessions", h.Locks, h.Holds, h.Waiters, h.Sessions)
}

// origin says in words where a backup is from.
func origin(h *backup.Header) string {
	entry := fmt.Sprintf("log entry %d", h.Index)
	if h.Term > 0 {
		entry = fmt.Sprintf("log entry %d of term %d", h.Index, h.Term)
	}
	return fmt.Sprintf("%s, token epoch %d, cluster %s, by %s at %s", entry, h.Epoch, h.ClusterID, cmdutil.Cell(h.Node), h.Made)
}
