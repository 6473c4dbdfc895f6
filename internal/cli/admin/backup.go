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

// BackupCmd writes a backup of a running cluster or of a stopped node.
type BackupCmd struct {
	File    string `arg:"" type:"file-name" help:"File to write, or - for standard output."`
	DataDir string `name:"data-dir" env:"DOUBLEDUTCH_BACKUP_DATA_DIR" type:"file-name" placeholder:"DIR" help:"Back up the data directory of a stopped server instead of a running server."`
	Force   bool   `help:"Overwrite the file if it exists."`
	cmdutil.ClientFlags
}

func (*BackupCmd) Help() string {
	return `The backup contains every write that was acknowledged before it started. The server
keeps running, and any node of a cluster can provide the backup. The file is verified, has mode
0600, and appears only when it is complete.

A BACKUP CONTAINS ALL LOCK KEYS: it is enough to release any lock. Protect it like the data
directory. A server without an API key provides backups only to clients on the same host.

With --data-dir, the backup is read from the disk of a stopped node, which is not modified. Use this
when a cluster has permanently lost its quorum. If several nodes survive, choose the one with the
highest term, and among those the highest log entry. Both numbers are printed.

Examples:

    doubledutch backup locks.backup
    doubledutch backup --server https://host2:7333 "locks-$(date +%F).backup"
    doubledutch backup - | age -r age1... > locks.backup.age
    doubledutch backup --data-dir /var/lib/doubledutch last.backup

"doubledutch restore --check FILE" shows what a backup contains, and "doubledutch restore FILE"
creates a new cluster from it.`
}

// AfterApply ignores a data-dir from the configuration file. That setting is meant for serve, and
// does not imply that the server is stopped. For the same reason, the flag has its own environment
// variable.
func (b *BackupCmd) AfterApply(ctx *kong.Context) error {
	if cmdutil.NewSources(ctx).From["data-dir"] == cmdutil.FromFile {
		b.DataDir = ""
	}
	return nil
}

// backupReport is the output of "backup --json".
type backupReport struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	backup.Header
}

func (b *BackupCmd) Run(console *cmdutil.Console) error {
	cmdutil.SecureProcess(cmdutil.NewLogger(console.Err, "warn", "auto")) // the backup contains lock keys
	output, err := newOutputFile(console, b.File, b.Force)
	if err != nil {
		return err
	}
	defer output.discard()

	report := backupReport{File: b.File}
	if b.DataDir != "" {
		report.Header, report.Bytes, err = b.fromDir(console, output)
	} else {
		report.Header, report.Bytes, err = b.fromServer(console, output)
	}
	if err != nil {
		return err
	}

	if err := output.commit(); err != nil {
		return err
	}
	return b.printResult(output.messages, &report)
}

// fromDir backs up the data directory of a stopped server. A signal aborts it at the next write.
func (b *BackupCmd) fromDir(console *cmdutil.Console, to io.Writer) (backup.Header, int64, error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	image, err := node.ReadDir(b.DataDir, cmdutil.NewLogger(console.Err, "warn", "auto"), cmdutil.Version())
	if err != nil {
		return backup.Header{}, 0, exitcode.With(cmdutil.StorageExitCode(err),
			fmt.Errorf("back up %s: %w", b.DataDir, err))
	}
	n, err := image.WriteTo(&interruptible{ctx, to})
	return image.Header(), n, err
}

// interruptible is a writer that fails once its context is cancelled.
type interruptible struct {
	ctx context.Context // the context of the one call that writes
	w   io.Writer
}

func (i *interruptible) Write(p []byte) (int, error) {
	if i.ctx.Err() != nil {
		return 0, cmdutil.ErrInterrupted
	}
	return i.w.Write(p)
}

// fromServer downloads a backup and verifies it on the way.
func (b *BackupCmd) fromServer(console *cmdutil.Console, to io.Writer) (header backup.Header, size int64, err error) {
	err = b.Connect(console, func(ctx context.Context, server *cmdutil.Client) error {
		body, err := server.Stream(ctx, cmdutil.Request{Path: "/v1/cluster/backup"})
		if err != nil {
			return cmdutil.Explain(err)
		}
		defer func() { _ = body.Close() }()

		var n uint64
		header, n, err = backup.Verify(io.TeeReader(body, to))
		size = int64(n)
		switch {
		case ctx.Err() != nil:
			return cmdutil.ErrInterrupted
		case errors.Is(err, backup.ErrDamaged), errors.Is(err, dd.ErrUnavailable):
			return exitcode.With(exitcode.Unavailable,
				fmt.Errorf("the backup from %s is incomplete and was discarded: %w", b.Server, err))
		}
		return err
	})
	return header, size, err
}

func (b *BackupCmd) printResult(w io.Writer, report *backupReport) error {
	if b.JSON {
		return cmdutil.PrintJSON(w, report)
	}
	_, err := fmt.Fprintf(w, "backed up %s: %d bytes, %s\n",
		contents(&report.Header), report.Bytes, origin(&report.Header))
	return err
}

// contents summarizes the state in a backup.
func contents(header *backup.Header) string {
	return fmt.Sprintf("%d locks (%d leases, %d waiting), %d sessions",
		header.Locks, header.Holds, header.Waiters, header.Sessions)
}

// origin describes where and when a backup was taken.
func origin(header *backup.Header) string {
	entry := fmt.Sprintf("log entry %d", header.Index)
	if header.Term > 0 {
		entry = fmt.Sprintf("log entry %d of term %d", header.Index, header.Term)
	}
	return fmt.Sprintf("%s, fencing token epoch %d, cluster %s, by %s at %s",
		entry, header.Epoch, header.ClusterID, cmdutil.Cell(header.Node), header.Made)
}
