package locks

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// LsCmd lists locks.
type LsCmd struct {
	Prefix string `arg:"" optional:"" predictor:"lock" help:"List only locks whose names start with this prefix."`
	Limit  uint32 `placeholder:"N" help:"List at most N locks (default: all)."`
	cmdutil.ClientFlags
}

func (*LsCmd) Help() string {
	return `Examples:

    doubledutch ls
    doubledutch ls jobs/ --json`
}

func (l *LsCmd) Run(c *cmdutil.Console) error {
	t := cmdutil.NewTable(c.Out, 0, 1)
	t.Row("LOCK", "HOLDER", "MODE", "TOKEN", "HELD FOR", "EXPIRES IN", "WAITING")
	return list(&l.ClientFlags, c, "locks", prefixQuery(l.Prefix), int(l.Limit), t, (*lockResponse).cells)
}

// prefixQuery returns the query of a listing that is restricted to prefix, if that is not empty.
func prefixQuery(prefix string) url.Values {
	if prefix == "" {
		return url.Values{}
	}
	return url.Values{"prefix": {prefix}}
}

// maxPage is the page size of listings.
const maxPage = 1000

// list prints a collection such as "locks", with cells making a row of t from each item. It prints
// each page as it arrives, because there can be millions of items. If limit is positive, it stops
// after that many.
func list[T any](f *cmdutil.ClientFlags, c *cmdutil.Console, collection string, q url.Values, limit int, t *cmdutil.Table, cells func(*T) []string) error {
	return f.Connect(c, func(ctx context.Context, server *cmdutil.Client) error {
		if f.JSON {
			_, err := listJSON(ctx, server, c.Out, collection, q, limit)
			return err
		}
		err := eachItem(ctx, server, collection, q, limit, func(item *T) error {
			t.Row(cells(item)...)
			return t.FlushIfLarge()
		})
		if err != nil {
			return err
		}
		return t.Done()
	})
}

// listJSON prints a collection as JSON, and returns the number of items.
func listJSON(ctx context.Context, server *cmdutil.Client, w io.Writer, collection string, q url.Values, limit int) (n int, err error) {
	array := jsonArray{out: bufio.NewWriter(w), name: collection}
	err = eachPage(ctx, server, collection, q, limit, func(items []json.RawMessage) error {
		n += len(items)
		return array.add(items)
	})
	if err != nil {
		return n, err
	}
	return n, array.end()
}

// eachItem is like eachPage, but calls do with each decoded item.
func eachItem[T any](ctx context.Context, server *cmdutil.Client, collection string, q url.Values, limit int, do func(*T) error) error {
	return eachPage(ctx, server, collection, q, limit, func(items []json.RawMessage) error {
		for _, raw := range items {
			var item T
			if err := cmdutil.Decode(raw, &item); err != nil {
				return err
			}
			if err := do(&item); err != nil {
				return err
			}
		}
		return nil
	})
}

// eachPage calls do with each page of a collection, up to limit items if limit is positive.
func eachPage(ctx context.Context, server *cmdutil.Client, collection string, q url.Values, limit int, do func(items []json.RawMessage) error) error {
	for left := limit; ; {
		q.Set("limit", strconv.Itoa(maxPage))
		if limit > 0 {
			q.Set("limit", strconv.Itoa(min(left, maxPage)))
		}
		var page map[string]json.RawMessage
		if err := server.Get(ctx, "/v1/"+collection+"?"+q.Encode(), &page); err != nil {
			return err
		}
		var items []json.RawMessage
		cursor := ""
		if err := errors.Join(decodeField(page, collection, &items), decodeField(page, "cursor", &cursor)); err != nil {
			return err
		}
		if limit > 0 {
			items = items[:min(left, len(items))]
			left -= len(items)
		}
		if err := do(items); err != nil {
			return err
		}
		if cursor == "" || cursor == q.Get("cursor") || limit > 0 && left == 0 {
			return nil
		}
		q.Set("cursor", cursor)
	}
}

func decodeField(object map[string]json.RawMessage, name string, into any) error {
	if object[name] == nil {
		return nil
	}
	return cmdutil.Decode(object[name], into)
}

// jsonArray prints {"NAME": […]} like cmdutil.PrintJSON, but incrementally.
type jsonArray struct {
	out     *bufio.Writer
	name    string
	started bool
}

func (a *jsonArray) add(items []json.RawMessage) error {
	for _, raw := range items {
		before := ",\n    "
		if !a.started {
			a.started, before = true, fmt.Sprintf("{\n  %q: [\n    ", a.name)
		}
		var text bytes.Buffer
		if err := json.Indent(&text, raw, "    ", "  "); err != nil {
			return err
		}
		_, _ = a.out.WriteString(before) // Flush returns the error
		_, _ = a.out.WriteString(cmdutil.PrintableJSON(text.String()))
	}
	return a.out.Flush()
}

func (a *jsonArray) end() error {
	if !a.started {
		_, _ = fmt.Fprintf(a.out, "{\n  %q: []\n}\n", a.name)
		return a.out.Flush()
	}
	_, _ = a.out.WriteString("\n  ]\n}\n")
	return a.out.Flush()
}

// cells returns the lock's row in "ls".
func (l *lockResponse) cells() []string {
	waiting := strconv.Itoa(l.QueueLength)
	if l.Blocking > 0 {
		waiting += fmt.Sprintf(" (+%d blocked)", l.Blocking)
	}
	mode := "-"
	if l.hasPermits() {
		mode = fmt.Sprintf("%d of %d%s", l.taken(), l.Slots, windowText(l.Per))
	} else if len(l.Holders) > 0 {
		mode = cmdutil.Cell(l.Holders[0].Mode)
	}
	if l.Tree {
		mode = strings.TrimPrefix(mode+" tree", "- ")
	}
	if len(l.Holders) == 0 {
		return []string{cmdutil.Cell(l.Name), "-", mode, "-", "-", "-", waiting}
	}
	first := &l.Holders[0]
	owner := cmdutil.Cell(first.Label())
	if l.HolderCount > 1 {
		owner += fmt.Sprintf(" (+%d)", l.HolderCount-1)
	}
	token := strconv.FormatUint(first.Token, 10)
	return []string{cmdutil.Cell(l.Name), owner, mode, token, cmdutil.FormatSeconds(first.HeldFor), cmdutil.FormatSeconds(first.ExpiresIn), waiting}
}
