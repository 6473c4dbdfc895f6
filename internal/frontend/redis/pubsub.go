package redis

import (
	"io"
	"strings"
)

// Some libraries wait for a message that tells of an unlock. The server has no channels: it sends these messages when a hold ends, on
// whatever node and through whatever protocol.

// topic is what a client has subscribed to.
type topic struct {
	pattern bool
	name    string
}

// message is a message to a client.
type message struct{ pattern, channel, text string }

const (
	// Redisson's RLock has a channel for each lock: this and {name}, or only the name if there is a brace in it.
	redissonChannel = "redisson_lock__channel:"
	// Spring Integration's registry R subscribes to R-channel:* for its locks, whose names begin with R:.
	springPattern = "-channel:*"
)

// listen sends the client the messages of a topic, for locks at which it may look, until stop is called.
func (c *client) listen(t topic) (stop func(), err error) {
	canRead := c.svc.CanRead(c.conn.Caller())
	if registry, ok := strings.CutSuffix(t.name, springPattern); ok && t.pattern {
		return c.frontend.watchReleases(c.svc, watch{name: registry + ":", prefix: true, wake: func(lock string) {
			if canRead(lock) {
				c.publish(message{t.name, registry + "-channel:" + lock, lock})
			}
		}}), nil
	}
	lock, ok := strings.CutPrefix(t.name, redissonChannel)
	if !ok || t.pattern {
		// Redisson finds the caller to inform by the name of the command.
		return nil, errorReply("ERR " + map[bool]string{false: "SUBSCRIBE", true: "PSUBSCRIBE"}[t.pattern] + " refused: this is DoubleDutch, a lock server, and no Redis. " +
			"It has no publish/subscribe, but for the channels of Redisson's RLock and of Spring Integration's RedisLockRegistry")
	}
	wake := func(lock string) {
		if canRead(lock) {
			c.publish(message{"", t.name, "0"})
		}
	}
	stop = c.frontend.watchReleases(c.svc, watch{name: lock, wake: wake})
	if inner := strings.TrimSuffix(strings.TrimPrefix(lock, "{"), "}"); "{"+inner+"}" == lock {
		stopAsItIs := stop
		stopInner := c.frontend.watchReleases(c.svc, watch{name: inner, wake: wake})
		stop = func() { stopAsItIs(); stopInner() }
	}
	return stop, nil
}

func subscription(pattern bool) spec {
	word := map[bool]string{false: "subscribe", true: "psubscribe"}[pattern]
	return spec{1, -1, func(t *tx, args []string) (any, error) {
		c := t.c
		for _, name := range args {
			t := topic{pattern, name}
			if c.topics[t] == nil {
				if len(c.topics) >= maxChannels {
					return nil, errorReply("ERR too many channels")
				}
				stop, err := c.listen(t)
				if err != nil {
					c.subscribeRejected = true
					return nil, err
				}
				c.topics[t] = stop
			}
			c.reply(push{word, name, int64(len(c.topics))})
		}
		return noReply, nil
	}, standalone}
}

func unsubscription(pattern bool) spec {
	word := map[bool]string{false: "unsubscribe", true: "punsubscribe"}[pattern]
	return spec{0, -1, func(t *tx, args []string) (any, error) {
		c := t.c
		if len(args) == 0 {
			for t := range c.topics {
				if t.pattern == pattern {
					args = append(args, t.name)
				}
			}
		}
		if len(args) == 0 {
			c.reply(push{word, nil, int64(len(c.topics))})
		}
		for _, name := range args {
			c.unsubscribe(topic{pattern, name})
			c.reply(push{word, name, int64(len(c.topics))})
		}
		if c.subscribeRejected && len(c.topics) == 0 {
			return nil, io.EOF // before Redisson tells its program of the refusal, it waits for 3 seconds, or until the connection ends
		}
		return noReply, nil
	}, standalone}
}

func (c *client) unsubscribe(t topic) {
	if stop := c.topics[t]; stop != nil {
		stop()
		delete(c.topics, t)
	}
}

// publish passes on news. A message that the client has not read yet is not sent twice. A client that reads nothing is cut off, as Redis does.
func (c *client) publish(n message) {
	c.messagesMu.Lock()
	defer c.messagesMu.Unlock()
	if c.messages == nil {
		c.messages = make(map[message]struct{})
		go c.writeMessages()
	}
	if c.messages[n] = struct{}{}; len(c.messages) > maxPendingMessages {
		c.conn.Abort()
	}
}

// writeMessages writes all messages for the client.
func (c *client) writeMessages() {
	for {
		c.messagesMu.Lock()
		messages := c.messages
		if c.messages = make(map[message]struct{}); len(messages) == 0 {
			c.messages = nil
			c.messagesMu.Unlock()
			return
		}
		c.messagesMu.Unlock()
		for n := range messages {
			if n.pattern != "" {
				c.write(push{"pmessage", n.pattern, n.channel, n.text})
			} else {
				c.write(push{"message", n.channel, n.text})
			}
		}
		_ = c.flush(false)
	}
}
