//go:build linux

package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// lead runs the op "lead" of the driver protocol with the Go client.
func (d *goDriver) lead(ctx context.Context, r request) error {
	options := append(popLockOptions(r), d.recordStatus(r["job"]))
	ctx, cancel := d.untilStopped(ctx, pop(r, "job"))
	defer cancel()

	value, handle, ends := pop(r, "value").(string), pop(r, "lease"), pop(r, "ends")
	journal, hold := pop(r, "journal").(string), pop(r, "hold").(string)
	note := func(event string) { appendLine(journal, value+" "+event) }

	work := func(ctx context.Context, lease *client.Lease) error {
		d.handles.Store(handle, lease)
		note("begin")
		if ends == nil {
			<-ctx.Done()
			note("stop")
		}

		for exists(hold) {
			time.Sleep(pollInterval)
		}
		note("end")

		if ends == "fail" {
			return errors.New("broker is down")
		}
		return nil
	}
	return lookUp[*client.Client](d, pop(r, "client")).Lead(ctx, pop(r, "name").(string), value, work, options...)
}

func appendLine(path, line string) {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = fmt.Fprintln(file, line)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		panic(err)
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
