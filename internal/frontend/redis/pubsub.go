package redis

import (
	"io"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/auth/acl"
)

// Some libraries wait for a pub/sub message that announces an unlock. The server has no real
// channels. It generates these messages whenever a lease ends, on any node and through any
// protocol.

// topic is a channel or pattern that a client has subscribed to.
type topic struct {
	pattern bool
	name    string
}

// message is a pub/sub message. pattern is empty unless the client used PSUBSCRIBE.
type message struct{ pattern, channel, text string }

const (
	// Redisson uses one channel per lock: this prefix followed by {name}, or by the bare name if it
	// contains a brace.
	redissonChannel = "redisson_lock__channel:"
	// A Spring Integration registry named R subscribes to R-channel:*, and the names of its locks
	// start with R:.
	springPattern = "-channel:*"
)

// listen sends the topic's messages to the client until stop is called, omitting locks that the
// client may not read.
func (c *client) listen(subscribed topic) (stop func(), err error) {
	// The client may log in again while it is subscribed.
	canRead := func(lock string) bool { return c.svc.Allows(c.conn.Caller(), acl.Read, lock) }

	if registry, ok := strings.CutSuffix(subscribed.name, springPattern); ok && subscribed.pattern {
		return c.frontend.watchReleases(c.svc, watch{name: registry + ":", prefix: true, wake: func(lock string) {
			if canRead(lock) {
				c.publish(message{subscribed.name, registry + "-channel:" + lock, lock})
			}
		}}), nil
	}

	lock, ok := strings.CutPrefix(subscribed.name, redissonChannel)
	if !ok || subscribed.pattern {
		// Redisson looks for the command's name in the error to find the caller that it must fail.
		return nil, errorReply("ERR " + map[bool]string{false: "SUBSCRIBE", true: "PSUBSCRIBE"}[subscribed.pattern] +
			" refused: this is DoubleDutch, a lock server. " +
			"It supports only the channels of Redisson's RLock and Spring Integration's RedisLockRegistry")
	}

	wake := func(lock string) {
		if canRead(lock) {
			c.publish(message{"", subscribed.name, "0"})
		}
	}
	stop = c.frontend.watchReleases(c.svc, watch{name: lock, wake: wake})
	if inner, ok := unbrace(lock); ok {
		stopLiteral := stop
		stopInner := c.frontend.watchReleases(c.svc, watch{name: inner, wake: wake})
		stop = func() {
			stopLiteral()
			stopInner()
		}
	}
	return stop, nil
}

// publishCommand implements PUBLISH for the scripts that release a lock. It sends nothing: the
// release itself notifies the subscribers of the supported channels, and others have none.
func publishCommand(tx *tx, _ []string) (any, error) {
	if !tx.scripted {
		return nil, errDataCommand("PUBLISH")
	}
	return int64(0), nil
}

func subscription(pattern bool) spec {
	replyKind := map[bool]string{false: "subscribe", true: "psubscribe"}[pattern]
	return spec{1, -1, func(tx *tx, args []string) (any, error) {
		c := tx.c
		for _, name := range args {
			subscribed := topic{pattern, name}
			if c.topics[subscribed] == nil {
				if len(c.topics) >= maxChannels {
					return nil, errorReply("ERR a connection can subscribe to at most " +
						strconv.Itoa(maxChannels) + " channels")
				}
				stop, err := c.listen(subscribed)
				if err != nil {
					c.subscribeRejected = true
					return nil, err
				}
				c.topics[subscribed] = stop
			}
			c.reply(push{replyKind, name, int64(len(c.topics))})
		}
		return noReply, nil
	}, standalone}
}

func unsubscription(pattern bool) spec {
	replyKind := map[bool]string{false: "unsubscribe", true: "punsubscribe"}[pattern]
	return spec{0, -1, func(tx *tx, args []string) (any, error) {
		c := tx.c
		if len(args) == 0 {
			for subscribed := range c.topics {
				if subscribed.pattern == pattern {
					args = append(args, subscribed.name)
				}
			}
		}

		if len(args) == 0 {
			c.reply(push{replyKind, nil, int64(len(c.topics))})
		}
		for _, name := range args {
			c.unsubscribe(topic{pattern, name})
			c.reply(push{replyKind, name, int64(len(c.topics))})
		}

		if c.subscribeRejected && len(c.topics) == 0 {
			// Redisson reports a rejected subscription only after 3 seconds, or when the connection
			// closes.
			return nil, io.EOF
		}
		return noReply, nil
	}, standalone}
}

func (c *client) unsubscribeAll() {
	for subscribed := range c.topics {
		c.unsubscribe(subscribed)
	}
}

func (c *client) unsubscribe(subscribed topic) {
	if stop := c.topics[subscribed]; stop != nil {
		stop()
		delete(c.topics, subscribed)
	}
}

// publish queues a message for the client without blocking. Duplicates of an unsent message are
// dropped. As in Redis, a subscriber that falls too far behind is disconnected.
func (c *client) publish(msg message) {
	c.messagesMu.Lock()
	defer c.messagesMu.Unlock()
	if c.messages == nil {
		c.messages = make(map[message]struct{})
		go c.writeMessages()
	}
	c.messages[msg] = struct{}{}
	if len(c.messages) > maxPendingMessages {
		c.conn.Abort()
	}
}

// writeMessages sends queued messages until none are left.
func (c *client) writeMessages() {
	for {
		c.messagesMu.Lock()
		messages := c.messages
		c.messages = make(map[message]struct{})
		if len(messages) == 0 {
			c.messages = nil
			c.messagesMu.Unlock()
			return
		}
		c.messagesMu.Unlock()

		for msg := range messages {
			if msg.pattern != "" {
				c.write(push{"pmessage", msg.pattern, msg.channel, msg.text})
			} else {
				c.write(push{"message", msg.channel, msg.text})
			}
		}
		_ = c.send()
	}
}
