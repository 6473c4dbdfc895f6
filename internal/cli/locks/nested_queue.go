package locks

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// If an enclosing run holds one item and a tree above it is then requested, a nested run for a
// second item would wait for the tree, which waits for the enclosing run. The server solves that
// for a session by giving it a head start, but it does not know that two runs belong together. So
// the nested run asks for the same head start itself, and fails if it ends up behind the tree all
// the same.

// headStartMargin covers the time between reading a queue and joining it.
const headStartMargin = time.Second

// outerItem is a lock of an enclosing run that lies below a possible tree, together with a lock
// that this request needs.
type outerItem struct {
	tree, name string
	shared     bool
}

// outerItems returns the ways in which a tree could come between the enclosing runs and r.
func (r *Request) outerItems(ctx context.Context, keys []string) (items []outerItem) {
	if !slices.ContainsFunc(r.Options.names, func(name string) bool { return strings.Contains(name, "/") }) {
		return nil
	}
	for _, key := range keys {
		for _, name := range locksOfKey(ctx, r.Server, key) {
			trees := r.commonTrees(name)
			if trees == nil {
				continue
			}
			if l, err := getLock(ctx, r.Server, name, key); err == nil && l.Hold != nil {
				for _, tree := range trees {
					items = append(items, outerItem{tree, name, l.heldShared()})
				}
			}
		}
	}
	return items
}

// commonTrees returns the prefixes of outer that, as trees, would keep r from being granted.
func (r *Request) commonTrees(outer string) (trees []string) {
	for i := range len(outer) {
		if outer[i] != '/' {
			continue
		}
		tree := outer[:i+1]
		outside := slices.DeleteFunc(slices.Clone(r.Options.names), func(name string) bool { return covers(tree, name) })
		if len(outside) < r.Options.needed() {
			trees = append(trees, tree)
		}
	}
	return trees
}

// firstHeldUp returns the first waiter for the tree that conflicts with the item, or nil.
func (item outerItem) firstHeldUp(ctx context.Context, server *cmdutil.Client) *waiterResponse {
	l, err := getLock(ctx, server, item.tree, "")
	if err != nil || !l.Tree { // if the server cannot be reached, the acquire will report it
		return nil
	}
	for i := range l.Queue {
		if w := &l.Queue[i]; !item.shared || w.Mode != "shared" {
			return w
		}
	}
	return nil
}

// sendPastTrees is like send, but passes the waiters that one of items holds up, and fails if it
// has to wait for one of them.
func (r *Request) sendPastTrees(ctx context.Context, items []outerItem, options []dd.LockOption) (*dd.Lease, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	options = append(options, dd.OnPlace(func(p dd.Place) {
		r.position.Store(&p)
		go func() { // OnPlace must not block
			if err := r.checkBlocker(ctx, items, p.BlockedBy); err != nil {
				cancel(err)
			}
		}()
	}))
	headStart := max(r.headStartPast(ctx, items), r.Options.HeadStart.Value())
	lease, err := r.send(ctx, append(slices.Clone(options), dd.HeadStart(headStart)))
	if headStart > r.Options.HeadStart.Value() && mayRejectHeadStart(err) {
		lease, err = r.send(ctx, options)
	}
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, dd.ErrDeadlock) {
		return nil, cause
	}
	return lease, err
}

// mayRejectHeadStart reports whether err is how a server rejects a head start that is too long,
// either for the access token or for any client.
func mayRejectHeadStart(err error) bool {
	var p *dd.Problem
	return errors.As(err, &p) && (p.Code == "forbidden" || p.Code == "invalid_request")
}

// headStartPast returns the head start that passes the waiters that items hold up, or 0.
func (r *Request) headStartPast(ctx context.Context, items []outerItem) (d time.Duration) {
	for _, item := range items {
		if w := item.firstHeldUp(ctx, r.Server); w != nil {
			d = max(d, time.Duration((w.Waited+w.HeadStart)*float64(time.Second))+headStartMargin)
		}
	}
	return d
}

// checkBlocker returns an error if b, which may be nil, is a waiter that one of items holds up.
func (r *Request) checkBlocker(ctx context.Context, items []outerItem, b *dd.Blocker) error {
	for _, item := range items {
		if b == nil || !b.Queued || b.Name != item.tree {
			continue
		}
		// A shared request is blocked only by an exclusive waiter, and an exclusive request by the
		// first waiter.
		w := item.firstHeldUp(ctx, r.Server)
		if w != nil && (w.Position == 1 || !slices.ContainsFunc(r.Options.names, func(name string) bool { return !r.Options.isShared(name) })) {
			text := fmt.Sprintf("the request would cause a deadlock: it is blocked by %s, which waits for %q, held by the run that started this command; "+
				"acquire both locks with one run", blockerText(b), item.name)
			return &dd.Problem{Status: http.StatusConflict, Code: "deadlock", Detail: text} // as for a session
		}
	}
	return nil
}
